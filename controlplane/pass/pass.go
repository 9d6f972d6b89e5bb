// Package pass makes and reads what a browser shows to come into the operators' console, and to stay in: a few facts
// and a code over them by a key that only control nodes have. So nothing of a session is stored, and every node can
// tell whether one is genuine; whether its operator token still counts is the caller's to look up.
package pass

import (
	"crypto/hkdf"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"strconv"
	"strings"
	"time"

	"parley/internal/problem"
)

// Use is what a pass is good for. One of one use is never taken for another.
type Use string

// The uses.
const (
	Link    Use = "link"    // opens a session, once
	Session Use = "session" // in a cookie
	Key     Use = "key"     // for a while in place of the cookie, at nodes that the browser sends it not
)

// Pass is what is signed.
type Pass struct {
	Use   Use
	Token string // id of the operator token whose rights it has
	Ends  int64  // µs
	ID    string // the audit record of the link that it began with
	KID   string // the signing key of which its own key is made
	Until int64  // of a key: when its session ends, µs
}

// payload is a pass without its code. Ids have letters and digits only.
func (p Pass) payload() string {
	return strings.Join([]string{string(p.Use), p.Token, p.ID, p.KID, strconv.FormatInt(p.Ends, 36), strconv.FormatInt(p.Until, 36)}, ".")
}

func parse(payload string) (p Pass, ok bool) {
	f := strings.Split(payload, ".")
	if len(f) != 6 {
		return p, false
	}
	ends, err := strconv.ParseInt(f[4], 36, 64)
	until, err2 := strconv.ParseInt(f[5], 36, 64)
	return Pass{Use: Use(f[0]), Token: f[1], ID: f[2], KID: f[3], Ends: ends, Until: until}, err == nil && err2 == nil
}

const prefix = "pop_" // tells it from an operator token, which begins with pot_

// Is reports whether a secret has the form of a pass.
func Is(secret string) bool { return strings.HasPrefix(secret, prefix) }

// Sign is a pass as it is shown. Seed is that of the signing key p.KID.
func Sign(p Pass, seed []byte) (string, error) {
	payload := p.payload()
	mac, err := computeMAC(payload, seed)
	if err != nil {
		return "", err
	}
	return prefix + payload + "." + base64.RawURLEncoding.EncodeToString(mac), nil
}

// secretMax is far more than a pass has.
const secretMax = 1 << 10

// Read checks a pass for a use. seed gives a signing key's, or none. Whatever is wrong, the error is of kind
// Unauthentic and tells a stranger nothing.
func Read(secret string, use Use, now time.Time, seed func(kid string) []byte) (Pass, error) {
	text, ok := strings.CutPrefix(secret, prefix)
	at := strings.LastIndexByte(text, '.')
	if !ok || at < 0 || len(secret) > secretMax {
		return Pass{}, errInvalid(use)
	}
	p, ok := parse(text[:at])
	mac, err := base64.RawURLEncoding.Strict().DecodeString(text[at+1:])
	key := seed(p.KID)
	if !ok || err != nil || len(key) == 0 {
		return Pass{}, errInvalid(use)
	}
	if want, err := computeMAC(text[:at], key); err != nil || !hmac.Equal(mac, want) || p.Use != use {
		return Pass{}, errInvalid(use)
	}
	if now.UnixMicro() >= p.Ends {
		return Pass{}, problem.New(problem.Unauthentic, "this %s has ended: parley console makes a new link", use)
	}
	return p, nil
}

func errInvalid(use Use) error {
	return problem.New(problem.Unauthentic, "this %s is not good here: parley console makes a new link", use)
}

// computeMAC is by a key of its own, so that what signs people's tokens signs nothing else.
func computeMAC(payload string, seed []byte) ([]byte, error) {
	key, err := hkdf.Key(sha256.New, seed, nil, "parley operators' console", sha256.Size)
	if err != nil {
		return nil, err
	}
	h := hmac.New(sha256.New, key)
	_, _ = h.Write([]byte(payload)) // a hash's Write never fails
	return h.Sum(nil), nil
}
