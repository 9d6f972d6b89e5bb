// Package jsontext checks JSON text before it is decoded. It detects input that encoding/json would
// silently replace with U+FFFD (invalid UTF-8 and unpaired surrogate escapes such as \ud800), and input
// with too many items.
package jsontext

import (
	"bytes"
	"errors"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// Errors returned by Check.
var (
	ErrUTF8   = errors.New("is not valid UTF-8")
	ErrHalved = errors.New("contains an unpaired UTF-16 surrogate")
)

// Check validates the character encoding of the JSON text b. On error it also returns the byte
// offset.
func Check(b []byte) (offset int, err error) {
	if !utf8.Valid(b) {
		return invalidUTF8Offset(b), ErrUTF8
	}
	if at, ok := findUnpairedSurrogate(b); ok {
		return at, ErrHalved
	}
	return 0, nil
}

func invalidUTF8Offset(b []byte) int {
	at := 0
	for at < len(b) {
		r, n := utf8.DecodeRune(b[at:])
		if r == utf8.RuneError && n == 1 {
			break
		}
		at += n
	}
	return at
}

// findUnpairedSurrogate returns the offset of the first \uXXXX escape that is an unpaired
// surrogate.
func findUnpairedSurrogate(b []byte) (at int, found bool) {
	for i := 0; i < len(b); i++ {
		next := bytes.IndexByte(b[i:], '\\')
		if next < 0 {
			return 0, false
		}
		i += next
		r, ok := parseEscape(b[i:])
		if !ok {
			i++ // skip the escaped character, which may be a backslash
			continue
		}
		at = i
		i += escapeLen - 1
		if !utf16.IsSurrogate(r) {
			continue
		}
		low, ok := parseEscape(b[i+1:])
		if !ok || utf16.DecodeRune(r, low) == utf8.RuneError {
			return at, true
		}
		i += escapeLen
	}
	return 0, false
}

// escapeLen is the length of \uXXXX.
const escapeLen = 6

func parseEscape(b []byte) (rune, bool) {
	if len(b) < escapeLen || b[0] != '\\' || b[1] != 'u' {
		return 0, false
	}
	n, err := strconv.ParseUint(string(b[2:escapeLen]), 16, 16)
	return rune(n), err == nil
}
