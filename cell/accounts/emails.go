package accounts

import (
	netmail "net/mail"
	"regexp"
	"strings"
	"unicode"

	"parley/internal/problem"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// emailBytesMax is the longest address that SMTP can carry.
const emailBytesMax = 254

// parseEmail returns the one address in text, in the form in which addresses are stored.
func parseEmail(text string) (string, error) {
	all, err := parseEmails(text)
	if err != nil || len(all) != 1 {
		return "", problem.Field("email", "must be one email address, such as ann@example.com")
	}
	return all[0], nil
}

// parseEmails returns the distinct addresses in text that was pasted from a mail client, a document or
// a spreadsheet. Words next to an address are taken as its name. It rejects text that may be a mistyped
// address, so that no recipient is dropped silently.
func parseEmails(text string) ([]string, error) {
	var out []string
	seen := map[string]bool{}
	// What precedes an address in angle brackets is a name, even if it has a comma or an @ in quotes.
	text = quotedName.ReplaceAllString(text, "<")
	for line := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == '\n' || r == '\r' }) {
		found, err := addressesIn(line)
		if err != nil {
			return nil, err
		}
		for _, address := range found {
			if !seen[address] {
				seen[address], out = true, append(out, address)
			}
		}
		if len(out) > chat.InvitationEmailsMax {
			return nil, problem.Field("emails", "must contain at most %d addresses; send the others in another request", chat.InvitationEmailsMax)
		}
	}
	return out, nil
}

var quotedName = regexp.MustCompile(`"[^"\n]*"[ \t]*<`)

func addressesIn(line string) (out []string, err error) {
	items := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(",;，；、", r) })
	for i, item := range items {
		found, err := addressesInItem(item)
		if err != nil {
			return nil, err
		}
		out = append(out, found...)
		if item = strings.TrimSpace(item); len(found) > 0 || item == "" {
			continue
		}
		surname := i+1 < len(items) && strings.Index(strings.TrimSpace(items[i+1]), "<") > 0 // Doe, Jo <jo@example.com>
		column := strings.Count(line, "@") == 1 && !looksLikeDomain(item)                    // Jo Doe,jo@example.com
		if !surname && !column {
			return nil, errAddress(item)
		}
	}
	return out, nil
}

func addressesInItem(item string) (out []string, err error) {
	words := strings.FieldsFunc(item, func(r rune) bool {
		return unicode.IsSpace(r) || unicode.Is(unicode.Cf, r) || strings.ContainsRune(`<>"“”()[]:`, r)
	})
	for _, word := range words {
		if !strings.Contains(word, "@") {
			if looksLikeDomain(word) && !strings.Contains(item, "<") {
				return nil, errAddress(word)
			}
			continue
		}
		address := markup.Fold(strings.TrimRight(strings.Trim(word, "'"), "."))
		parsed, err := netmail.ParseAddress(address)
		if err != nil || parsed.Address != address || len(address) > emailBytesMax || !strings.Contains(address[strings.IndexByte(address, '@'):], ".") {
			return nil, errAddress(word)
		}
		out = append(out, address)
	}
	return out, nil
}

// looksLikeDomain reports whether s ends with a dot and at least two lowercase letters.
func looksLikeDomain(s string) bool {
	i := strings.LastIndexByte(s, '.')
	return i > 0 && len(s)-i > 2 && !strings.ContainsFunc(s[i+1:], func(r rune) bool { return !unicode.IsLower(r) })
}

func errAddress(text string) error {
	return problem.Field("emails", "%.80q is not an email address; correct or remove it", text)
}
