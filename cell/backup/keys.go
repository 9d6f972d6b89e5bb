package backup

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"slices"
	"strings"

	"filippo.io/age"

	"parley/internal/problem"
)

const (
	publicKeyPrefix = "age1"
	secretKeyPrefix = "AGE-SECRET-KEY-" //nolint:gosec // the prefix of every key, not a secret
	keyFileBytesMax = 64 << 10
	recipientsMax   = 16
)

// GenerateKey returns the content of a new key file, in the format of age-keygen, and its public key.
func GenerateKey() (file []byte, public string, err error) {
	id, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, "", err
	}
	public = id.Recipient().String()
	return []byte("# Parley backup key. Backups cannot be restored without it.\n# public key: " + public + "\n" + id.String() + "\n"), public, nil
}

// Keys are the private keys that decrypt backups.
type Keys struct{ identities []age.Identity }

// LoadKeys reads key files.
func LoadKeys(files ...string) (Keys, error) {
	var keys Keys
	for _, file := range files {
		if strings.HasPrefix(file, secretKeyPrefix) { // the error must not repeat it
			return Keys{}, problem.Field("key", "must be the path of a key file, not the key itself")
		}
		text, err := readKeyFile(file)
		if err != nil {
			return Keys{}, problem.Field("key", "%v", err)
		}
		ids, err := age.ParseIdentities(bytes.NewReader(text))
		if err != nil { // the parser's error may quote the file
			return Keys{}, problem.Field("key", "%s has no valid private key; use the file that `parley backup keygen` wrote", file)
		}
		keys.identities = append(keys.identities, ids...)
	}
	return keys, nil
}

func readKeyFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }() // it was only read
	return io.ReadAll(io.LimitReader(f, keyFileBytesMax))
}

// Empty reports whether there is no key.
func (k Keys) Empty() bool { return len(k.identities) == 0 }

// Public returns the public keys of the X25519 keys.
func (k Keys) Public() (out []string) {
	for _, id := range k.identities {
		if x, ok := id.(*age.X25519Identity); ok {
			out = append(out, x.Recipient().String())
		}
	}
	return out
}

func (k Keys) decrypt(sealed []byte) ([]byte, error) {
	r, err := age.Decrypt(bytes.NewReader(sealed), k.identities...)
	if err != nil {
		return nil, err
	}
	out := bytes.NewBuffer(make([]byte, 0, len(sealed)+bytes.MinRead))
	_, err = out.ReadFrom(r)
	return out.Bytes(), err
}

// Recipients are the public keys to which a backup is encrypted. Any one of their private keys
// decrypts it.
type Recipients struct {
	all         []age.Recipient
	fingerprint string
}

// ParseRecipients parses public keys. Its errors are for the field "recipients".
func ParseRecipients(keys ...string) (Recipients, error) {
	keys = slices.Compact(slices.Sorted(slices.Values(keys)))
	if len(keys) == 0 || len(keys) > recipientsMax {
		return Recipients{}, problem.Field("recipients", "must list 1 to %d public keys; create one with `parley backup keygen`", recipientsMax)
	}
	var out Recipients
	for _, key := range keys {
		if strings.Contains(strings.ToUpper(key), secretKeyPrefix) {
			return Recipients{}, problem.Field("recipients", "this is a private key; give its public key, which starts with %s", publicKeyPrefix)
		}
		r, err := age.ParseX25519Recipient(key)
		if err != nil {
			return Recipients{}, problem.Field("recipients", "%.80q is not a public key; `parley backup keygen` prints one, which starts with %s", key, publicKeyPrefix)
		}
		out.all = append(out.all, r)
	}
	out.fingerprint = checksum([]byte(strings.Join(keys, " ")))
	return out, nil
}

func (r Recipients) encrypt(plain []byte) ([]byte, error) {
	const overhead = 4 << 10 // the header and the tags of a typical segment
	out := bytes.NewBuffer(make([]byte, 0, len(plain)+overhead))
	w, err := age.Encrypt(out, r.all...)
	if err != nil {
		return nil, err
	}
	if _, err := w.Write(plain); err != nil {
		return nil, err
	}
	err = w.Close()
	return out.Bytes(), err
}

func checksum(b []byte) string {
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:])
}
