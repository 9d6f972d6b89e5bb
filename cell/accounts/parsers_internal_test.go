package accounts

import (
	"slices"
	"strings"
	"testing"

	"parley/internal/problem"
)

var pastedAddresses = map[string]string{ // text → addresses, or ! and the text that the error names
	"Ann@Example.com ann@example.com,bob@example.com;\r\n\r\ncid@example.com.":  "ann@example.com bob@example.com cid@example.com",
	`"Doe, Jo (jo@old.example)" <jo@example.com>, Ann B. Lee <ann@example.com>`: "jo@example.com ann@example.com",
	"Doe, Jo <jo@example.com>; Müller, Zoë <zoe@example.com>;":                  "jo@example.com zoe@example.com",
	"\ufeffJo Doe\tjo@example.com\tSales\nAnn,Lee,\"ann+chat@example.com\"":     "jo@example.com ann+chat@example.com",
	"- mailto:o'neil@example.com\n2. 'jörg@bücher.example'":                     "o'neil@example.com jörg@bücher.example",
	"ann@example.com，bob@example.com\u00a0cid@example.com":                      "ann@example.com bob@example.com cid@example.com",
	"ann@example.com, bob.example.com":                                          "!bob.example.com",
	"ann@example.com bob.example.com":                                           "!bob.example.com",
	"ann@example.com\nbob":                                                      "!bob",
	"ann@example.com, bob, cid@example.com":                                     "!bob",
	"ann@example,com":                                                           "!ann@example",
	"ann@@example.com":                                                          "!ann@@example.com",
}

func TestParseEmails(t *testing.T) {
	for text, want := range pastedAddresses {
		got, err := parseEmails(text)
		if named, fails := strings.CutPrefix(want, "!"); fails && !strings.Contains(problem.Show(err), `"`+named+`"`) || !fails && strings.Join(got, " ") != want {
			t.Errorf("parseEmails(%q) = %q, %v; want %s", text, got, err, want)
		}
	}
}

// FuzzParseEmails checks that every result is safe in a mail header, and parses as itself.
func FuzzParseEmails(f *testing.F) {
	for text := range pastedAddresses {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		found, _ := parseEmails(text)
		for _, address := range found {
			if again, err := parseEmails(address); strings.ContainsAny(address, "\r\n\x00 <>,") || !slices.Equal(again, []string{address}) {
				t.Errorf("%q parses as %q, %v", address, again, err)
			}
		}
	})
}

func TestCheckPassword(t *testing.T) {
	for password, ok := range map[string]bool{
		"seven maples by the harbour": true, "my password is a teapot": true, "Xk3!vQ9_pL2#mZ7": true, "839201746501928": true,
		"吾輩は猫である名前はまだ無いのだ": true, "correct horse battery": true, "correct-horse-battery-staple": true,
		strings.Repeat("seven maples ", 19): true, strings.Repeat("seven maples ", 20): false,
		"fourteen chars": false, "aaaaaaaaaaaaaaaa": false, "1234567890123456": false, "qwertyuiop123456": false, "abcabcabcabcabcabc": false,
		"PasswordPassword1": false, "correct horse battery staple": false, "ann.lee@example.com": false, "Initech-Initech-1": false,
		strings.Repeat(" ", 20): false,
	} {
		if err := checkPassword(password, "ann.lee@example.com", "Initech"); (err == nil) != ok {
			t.Errorf("checkPassword(%q) = %v", password, err)
		}
	}
}
