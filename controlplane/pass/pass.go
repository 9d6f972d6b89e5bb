// Package pass signs and verifies the credentials that browsers use for the operator console. A
// pass is a few claims and an HMAC under a key that only control nodes have, so any node can
// verify it. The caller must check that the pass's operator token is still valid, and that its
// session has not ended.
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

// Use is the purpose of a pass. A pass is never accepted for another purpose.
type Use string

// Purposes of a pass.
const (
	Link    Use = "link"    // single-use sign-in link
	Session Use = "session" // session cookie
	Key     Use = "key"     // short-lived bearer credential for nodes that do not receive the cookie
)

// Pass holds the signed claims of a console credential.
type Pass struct {
	Use   Use
	Token string // ID of the operator token that grants its permissions
	Ends  int64  // expiry in Unix µs
	ID    string // audit record ID of the original sign-in link
	KID   string // ID of the signing key that the HMAC key is derived from
	Until int64  // for a Key: the session's expiry in Unix µs
}

// payload encodes the claims. IDs are alphanumeric, so they need no escaping.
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

const prefix = "pop_" // distinguishes a pass from an operator token, which starts with pot_

// Is reports whether a secret has the form of a pass.
func Is(secret string) bool { return strings.HasPrefix(secret, prefix) }

// Sign encodes and signs p. seed must be the seed of signing key p.KID.
func Sign(p Pass, seed []byte) (string, error) {
	payload := p.payload()
	mac, err := computeMAC(payload, seed)
	if err != nil {
		return "", err
	}
	return prefix + payload + "." + base64.RawURLEncoding.EncodeToString(mac), nil
}

// secretMax limits the input length. A valid pass is much shorter.
const secretMax = 1 << 10

// Read verifies a pass for the given use. seed returns a signing key's seed, or nil if the key is
// unknown. All errors are of kind Unauthentic and reveal nothing about why a forged pass was
// rejected.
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
		return Pass{}, problem.New(problem.Unauthentic, "this %s has expired; run parley console to create a new link", use)
	}
	return p, nil
}

func errInvalid(use Use) error {
	return problem.New(problem.Unauthentic, "this %s is not valid; run parley console to create a new link", use)
}

// computeMAC returns the HMAC of payload. It uses a derived key, so that the key for user tokens
// signs nothing else.
func computeMAC(payload string, seed []byte) ([]byte, error) {
	key, err := hkdf.Key(sha256.New, seed, nil, "parley operators' console", sha256.Size)
	if err != nil {
		return nil, err
	}
	h := hmac.New(sha256.New, key)
	_, _ = h.Write([]byte(payload)) // a hash's Write never fails
	return h.Sum(nil), nil
}
