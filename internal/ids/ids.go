// Package ids generates Parley's IDs. An ID is a letter for the object type followed by a ULID, so
// IDs sort by creation time.
package ids

import (
	"time"

	"github.com/oklog/ulid/v2"
)

// Kind is the first letter of an ID, which identifies the object type.
type Kind byte

// ID prefixes.
const (
	Workspace  Kind = 'W'
	Channel    Kind = 'C'
	User       Kind = 'U'
	Audit      Kind = 'A'
	Operator   Kind = 'O'
	SignIn     Kind = 'S'
	File       Kind = 'F'
	Invitation Kind = 'I'
	JoinToken  Kind = 'J'
	UserGroup  Kind = 'G'
)

// Len is the length of an id: the letter and 26 characters.
const Len = 1 + ulid.EncodedSize

// New generates an ID of kind k.
func New(k Kind) string { return string(rune(k)) + ulid.Make().String() }

// Valid reports whether s is a well-formed ID of kind k.
func Valid(k Kind, s string) bool {
	if len(s) != Len || s[0] != byte(k) {
		return false
	}
	_, err := ulid.ParseStrict(s[1:])
	return err == nil
}

// CreatedAt returns the creation time of an ID, with millisecond precision. It returns false if s is not
// a valid ID of kind k.
func CreatedAt(k Kind, s string) (time.Time, bool) {
	if !Valid(k, s) {
		return time.Time{}, false
	}
	return ulid.MustParse(s[1:]).Timestamp(), true
}
