package mailaddr_test

import (
	"testing"

	"parley/internal/mailaddr"
)

func TestParse(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		text, want string // want is empty for a refusal
		exact      bool
	}{
		{"Ann@Example.COM", "ann@example.com", true},
		{"kay@xn--mller-kva.example", "kay@müller.example", true},
		{"kay@müller.example", "kay@müller.example", true},
		{"kay@MU\u0308LLER.example", "kay@müller.example", false},
		{" o’brien\u200b@a‑b.example\u00a0", "o'brien@a-b.example", false},
		{"ａｎｎ＠example。com", "ann@example.com", false},
		{"\u212aay@example.com", "kay@example.com", false},
		{"ann@localhost", "", false},
		{"ann. lee@example.com", "", false},
		{"Ann <ann@example.com>", "", false},
		{"", "", false},
	} {
		if got, ok := mailaddr.Parse(c.text); ok != (c.want != "") || ok && got != c.want {
			t.Errorf("Parse(%q) = %q, %t; want %q", c.text, got, ok, c.want)
		}
		if _, ok := mailaddr.ParseExact(c.text); ok != c.exact {
			t.Errorf("ParseExact(%q) accepts it: %t", c.text, ok)
		}
	}
	if got := mailaddr.ForSMTP("kay@müller.example"); got != "kay@xn--mller-kva.example" {
		t.Errorf("ForSMTP returned %q", got)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("Kay@xn--mller-kva.example")
	f.Fuzz(func(t *testing.T, text string) {
		address, ok := mailaddr.Parse(text)
		if again, valid := mailaddr.Parse(mailaddr.ForSMTP(address)); ok && (!valid || again != address) {
			t.Errorf("%q came back as %q", address, again)
		}
	})
}
