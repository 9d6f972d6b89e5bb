// Package textfile decodes the files that operators supply, in the encodings in which editors, shells
// and spreadsheets save them: UTF-8 or UTF-16 with or without a byte order mark, and Windows-1252.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// ErrBinary is the error for a file such as a workbook or an archive.
var ErrBinary = errors.New("not a text file; save it as plain text or CSV, in UTF-8")

const utf8Mark = "\ufeff"

// Read returns the content of a file after Decode. Its errors are of type *fs.PathError.
func Read(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if data, err = Decode(data); err != nil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return data, nil
}

// Decode returns text as UTF-8 with "\n" line endings. It reads a line that is not valid Unicode as
// Windows-1252, so such a line does not affect the rest of a UTF-8 file. Its only error is ErrBinary.
func Decode(data []byte) ([]byte, error) {
	data = DecodeCredential(data)
	if bytes.IndexByte(data, 0) >= 0 {
		return nil, ErrBinary
	}
	data = bytes.ReplaceAll(bytes.ReplaceAll(data, []byte("\r\n"), []byte("\n")), []byte("\r"), []byte("\n"))
	out := make([]byte, 0, len(data))
	for line := range bytes.Lines(data) {
		if utf8.Valid(line) {
			out = append(out, line...)
			continue
		}
		for _, b := range line {
			out = utf8.AppendRune(out, charmap.Windows1252.DecodeByte(b))
		}
	}
	return out, nil
}

// ReadCredential returns the content of a file after DecodeCredential.
func ReadCredential(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	return DecodeCredential(data), err
}

// DecodeCredential removes the byte order mark from a password, token, key or certificate, and converts
// UTF-16 to UTF-8. It keeps all other bytes, because a server compares them exactly.
func DecodeCredential(data []byte) []byte {
	if utf16 := utf16Decoder(data); utf16 != nil {
		if text, err := utf16.Bytes(data); err == nil {
			return text
		}
	}
	return bytes.TrimPrefix(data, []byte(utf8Mark))
}

// NewReader is like DecodeCredential for a stream. It blocks until it has read the first three bytes.
func NewReader(src io.Reader, bufferBytes int) (*bufio.Reader, error) {
	r := bufio.NewReaderSize(src, bufferBytes)
	start, err := r.Peek(len(utf8Mark))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if string(start) == utf8Mark {
		_, err := r.Discard(len(start))
		return r, err
	}
	if utf16 := utf16Decoder(start); utf16 != nil {
		return bufio.NewReaderSize(utf16.Reader(r), bufferBytes), nil
	}
	return r, nil
}

// utf16Decoder returns nil unless text starts with a UTF-16 byte order mark or Latin character.
func utf16Decoder(text []byte) *encoding.Decoder {
	switch {
	case len(text) < 2:
		return nil
	case text[0] == 0xfe && text[1] == 0xff, text[0] == 0:
		return unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewDecoder()
	case text[0] == 0xff && text[1] == 0xfe, text[1] == 0:
		return unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewDecoder()
	default:
		return nil
	}
}
