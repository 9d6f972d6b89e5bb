// Package jointoken encodes the token with which a machine joins a cluster. The token says where the
// cluster is, identifies its certificate authority (CA), and carries a single-use secret.
package jointoken

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base32"
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"net/netip"
	"strings"

	"parley/internal/problem"
)

const (
	prefix    = "pjt_"
	secretLen = 16
	pinLen    = 20
	// MaxAddrs is the most addresses that a token holds.
	MaxAddrs = 5
	// MaxAddrLen is the length of the longest address that a token holds.
	MaxAddrLen = textFlag - 1
	// textFlag is set in the length of an address that has a DNS name.
	textFlag = 0x80
	maxLen   = 1200
)

// Token is a decoded join token.
type Token struct {
	secret [secretLen]byte
	pin    [pinLen]byte
	Addrs  []string // host:port of the control nodes' API
}

// New returns a token with a random secret. It keeps the first MaxAddrs addresses.
func New(ca *x509.Certificate, addrs []string) Token {
	t := Token{pin: pinOf(ca), Addrs: addrs[:min(len(addrs), MaxAddrs)]}
	_, _ = rand.Read(t.secret[:]) // crypto/rand's Read never fails
	return t
}

// pinOf hashes the CA's public key, which a renewal of its certificate keeps.
func pinOf(ca *x509.Certificate) [pinLen]byte {
	sum := sha256.Sum256(ca.RawSubjectPublicKeyInfo)
	return [pinLen]byte(sum[:])
}

// Pin identifies a CA as a token does.
func Pin(ca *x509.Certificate) string {
	pin := pinOf(ca)
	return hex.EncodeToString(pin[:])
}

// Pins reports whether the token belongs to the cluster with the given CA.
func (t Token) Pins(ca *x509.Certificate) bool { return t.pin == pinOf(ca) }

// Secret returns the part of the token that the cluster verifies.
func (t Token) Secret() string { return hex.EncodeToString(t.secret[:]) }

func encoding() *base32.Encoding {
	return base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)
}

// Encode returns the token as one word that needs no quoting in a shell or in YAML.
func (t Token) Encode() string {
	b := append(t.secret[:], t.pin[:]...)
	for _, a := range t.Addrs {
		raw, flag := []byte(a), textFlag
		if ip, err := netip.ParseAddrPort(a); err == nil {
			raw, _ = ip.MarshalBinary() // never fails
			flag = 0
		}
		b = append(append(b, byte(flag|len(raw))), raw...) //nolint:gosec // see MaxAddrLen
	}
	return prefix + encoding().EncodeToString(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

// Parse decodes a token. It ignores white space and quotes, which copying a token may add. Its errors
// never repeat the text.
func Parse(text string) (t Token, err error) {
	text = strings.ToLower(strings.Trim(strings.Join(strings.Fields(text), ""), `"'`))
	body, ok := strings.CutPrefix(text, prefix)
	if !ok {
		return t, problem.Field("join", "this is not a join token, which starts with %s; run `parley node token` on a machine of the cluster to get one", prefix)
	}
	mistyped := problem.Field("join", "the token is mistyped or incomplete; copy the whole line that `parley node token` printed")
	if len(body) > maxLen {
		return t, mistyped
	}
	b, err := encoding().DecodeString(body)
	if err != nil || len(b) <= secretLen+pinLen+crc32.Size {
		return t, mistyped
	}
	t.secret, t.pin = [secretLen]byte(b), [pinLen]byte(b[secretLen:])
	for rest := b[secretLen+pinLen : len(b)-crc32.Size]; len(rest) > 0; {
		end := 1 + int(rest[0]&^textFlag)
		if end > len(rest) {
			return Token{}, mistyped
		}
		addr := string(rest[1:end])
		if ip := new(netip.AddrPort); rest[0]&textFlag == 0 && ip.UnmarshalBinary(rest[1:end]) == nil {
			addr = ip.String()
		}
		t.Addrs, rest = append(t.Addrs, addr), rest[end:]
	}
	if t.Encode() != text { // compares the checksum, and the unused bits of the last character
		return Token{}, mistyped
	}
	return t, nil
}
