package emoji

import "strings"

// CustomNameMax is the maximum length of a custom emoji's name.
const CustomNameMax = 80

// Name is like Canonical, but also accepts any name that a custom emoji can have: ASCII letters,
// digits, "_", "-" and "+". It does not know whether a workspace has that emoji.
func Name(s string) (string, bool) {
	if name, ok := Canonical(s); ok {
		return name, true
	}
	if len(s) > 2 && s[0] == ':' && s[len(s)-1] == ':' {
		s = s[1 : len(s)-1]
	}
	s = strings.Map(normalize, s)
	if s == "" || len(s) > CustomNameMax || strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789_-+") != "" {
		return "", false
	}
	return s, true
}

// IsStandard reports whether s is a name or the character of a standard emoji.
func IsStandard(s string) bool {
	_, ok := Canonical(s)
	return ok
}
