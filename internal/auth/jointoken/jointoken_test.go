package jointoken_test

import (
	"crypto/x509"
	"slices"
	"strings"
	"testing"

	"parley/internal/auth/jointoken"
)

func example() (jointoken.Token, *x509.Certificate) {
	ca := &x509.Certificate{RawSubjectPublicKeyInfo: []byte("key")}
	return jointoken.New(ca, []string{"10.0.0.1:8413", "[fd00::2]:9003", "chat-3.example.com:8413"}), ca
}

func TestParse_AcceptsATokenAsItIsCopied(t *testing.T) {
	want, ca := example()
	text := want.Encode()
	for _, copied := range []string{text, text + "\r\n", `"` + text + `"`, text[:40] + "\n  " + text[40:], strings.ToUpper(text)} {
		got, err := jointoken.Parse(copied)
		if err != nil || got.Secret() != want.Secret() || !slices.Equal(got.Addrs, want.Addrs) || !got.Pins(ca) {
			t.Errorf("%q: got %v, %v", copied, got, err)
		}
	}
	if want.Pins(&x509.Certificate{RawSubjectPublicKeyInfo: []byte("another key")}) {
		t.Error("the token pins another CA")
	}
}

func TestParse_RefusesEveryTypoAndTruncation(t *testing.T) {
	token, _ := example()
	text := token.Encode()
	for i := len("pjt_"); i < len(text); i++ {
		wrong := []string{text[:i], text[:i] + text[i+1:]}
		for _, c := range "a7_1" {
			wrong = append(wrong, text[:i]+string(c)+text[i+1:])
		}
		for _, w := range wrong {
			if _, err := jointoken.Parse(w); w != text && (err == nil || !strings.Contains(err.Error(), "mistyped or incomplete")) {
				t.Fatalf("%q: got %v", w, err)
			}
		}
	}
	if _, err := jointoken.Parse("pot_SECRET"); err == nil || !strings.Contains(err.Error(), "not a join token") || strings.Contains(strings.ToUpper(err.Error()), "SECRET") {
		t.Errorf("an operator token: got %v", err)
	}
}

func FuzzParse(f *testing.F) {
	token, _ := example()
	f.Add(token.Encode())
	f.Fuzz(func(t *testing.T, text string) {
		got, err := jointoken.Parse(text)
		if err != nil {
			return
		}
		if again, err := jointoken.Parse(got.Encode()); err != nil || len(got.Addrs) == 0 || again.Secret() != got.Secret() {
			t.Errorf("%q became %v, which parses as %v, %v", text, got, again, err)
		}
	})
}
