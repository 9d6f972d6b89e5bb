// Package redact removes secrets and users' input from diagnostic text that leaves a cluster. Parley logs neither on purpose,
// but an error can quote a request or another server's response.
package redact

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
)

// Mark replaces what was removed.
const Mark = "[redacted]"

// minSecretBytes keeps a short value, such as the user name parley, from matching ordinary words.
const minSecretBytes = 8

// rule replaces the matches of a pattern with a template of regexp.Expand.
type rule struct {
	pattern  *regexp.Regexp
	template string
}

// Redactor removes quoted text, email addresses, everything of a URL but its scheme and host, credentials in Parley's formats,
// and the secrets that it was given. It is safe for concurrent use.
type Redactor struct {
	secrets *strings.Replacer
	quoted  *regexp.Regexp
	rules   []rule
}

// Secrets returns a Replacer that removes only the given secrets.
func Secrets(secrets ...string) *strings.Replacer {
	var pairs []string
	longestFirst := func(a, b string) int { return cmp.Compare(len(b), len(a)) } // one may start with another
	for _, s := range slices.SortedFunc(slices.Values(secrets), longestFirst) {
		if s = strings.TrimSpace(s); len(s) >= minSecretBytes {
			pairs = append(pairs, s, Mark)
		}
	}
	return strings.NewReplacer(pairs...)
}

// New returns a Redactor that also removes the given secrets.
func New(secrets ...string) *Redactor {
	r := &Redactor{secrets: Secrets(secrets...), quoted: regexp.MustCompile(`(?s)(desc = )?"(?:[^"\\]|\\.?)*"?`)}
	for _, p := range [][2]string{
		{`(?s)-----BEGIN .*`, Mark},
		// Databases quote values like this without escaping them, so the match extends to the last quotation mark.
		{`(?s)(^|[^\pL\pN])'(?:.*'|.*)`, "${1}'" + Mark + "'"},
		{`(://)[^\s"/]*@`, "${1}"},
		{`(://[^\s"/?#]*)[/?#][^\s"]*[^\s".,:;)]`, "${1}/" + Mark},
		{`([?#])[\w.-]+=[^\s"]*`, "${1}" + Mark},
		{`[\pL\pN._%+-]+@[\pL\pN-]+(?:\.[\pL\pN-]+)+`, Mark},
		{`(?i)\b(bearer +|(?:password|secret|token|key)=)[^\s"]{8,}`, "${1}" + Mark},
		{`\b(?:p[oj]t_|pop_|xoxb-|xapp-|parley-key-|eyJ|AGE-SECRET-KEY-)[\w.~+/=-]{16,}`, Mark},
		{`[A-Z2-7]{26,}`, Mark}, // from crypto/rand.Text; the second character of an ID is 0
	} {
		r.rules = append(r.rules, rule{regexp.MustCompile(p[0]), p[1]})
	}
	return r
}

// Text returns a redacted copy of s.
func (r *Redactor) Text(s string) string {
	s = r.quoted.ReplaceAllStringFunc(r.secrets.Replace(s), quotation)
	for _, rule := range r.rules {
		s = rule.pattern.ReplaceAllString(s, rule.template)
	}
	return s
}

// quotation removes quoted text, except the URL in an error of net/http and the cause in a connection error of gRPC. The rules
// still apply to those.
func quotation(s string) string {
	isURL := (strings.HasPrefix(s, `"http://`) || strings.HasPrefix(s, `"https://`)) && !strings.ContainsAny(s, ` \`)
	if isURL || s == `""` || strings.HasPrefix(s, `desc = "transport: `) {
		return s
	}
	before, _, _ := strings.Cut(s, `"`)
	return before + `"` + Mark + `"`
}

// JSON applies Text to every name and string in a sequence of JSON values. It ends each value with a newline.
func (r *Redactor) JSON(in []byte, options ...jsontext.Options) ([]byte, error) {
	var out bytes.Buffer
	lenient := []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}
	from, to := jsontext.NewDecoder(bytes.NewReader(in), lenient...), jsontext.NewEncoder(&out, append(lenient, options...)...)
	done := map[string]string{} // most strings of a log repeat
	for {
		token, err := from.ReadToken()
		if errors.Is(err, io.EOF) {
			return out.Bytes(), nil
		}
		if err != nil {
			return nil, err
		}
		if token.Kind() == '"' {
			s := token.String()
			if _, ok := done[s]; !ok {
				done[s] = r.Text(s)
			}
			token = jsontext.String(done[s])
		}
		if err := to.WriteToken(token); err != nil {
			return nil, err
		}
	}
}
