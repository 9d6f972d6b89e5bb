package credential_test

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"parley/internal/credential"
	"parley/internal/credential/credentialtest"
	"parley/internal/problem"
)

func write(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// wantFault asserts that err names the field and the file and does not leak the secret.
func wantFault(t *testing.T, err error, field, file string) {
	t.Helper()
	if !problem.Is(err, problem.Invalid) || !strings.Contains(err.Error(), field+": ") || !strings.Contains(err.Error(), file) || strings.Contains(err.Error(), "sesame") {
		t.Errorf("got %v; want a validation error for %s that names %s", err, field, file)
	}
}

func TestSecret(t *testing.T) {
	for text, want := range map[string]string{"sesame\n": "sesame", "sesame": "sesame", " se same \r\n": " se same "} {
		if got, err := credential.Secret("password_file", write(t, text)); got != want || err != nil {
			t.Errorf("%q is read as %q, %v", text, got, err)
		}
	}
	if got, err := credential.Secret("password_file", ""); got != "" || err != nil {
		t.Errorf("empty path: got %q, %v", got, err)
	}
	for name, file := range map[string]string{
		"missing": "/nowhere", "a directory": t.TempDir(), "empty": write(t, "\n"),
		"two lines": write(t, "open\nsesame\n"), "another file": write(t, strings.Repeat("sesame", 1000)),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := credential.Secret("password_file", file)
			wantFault(t, err, "password_file", file)
		})
	}
}

func TestTLS_Faults(t *testing.T) {
	ca, other := credentialtest.New(t), credentialtest.New(t)
	empty := write(t, "")
	mine, theirs := ca.Files("parley"), other.Files("parley")
	_, err := credential.Files{CA: empty, Cert: empty, Key: empty}.TLS()
	wantFault(t, err, "ca_file", empty)
	wantFault(t, err, "cert_file", empty)
	_, err = credential.Files{CA: "/nowhere", Cert: mine.Cert, Key: "/nowhere"}.TLS()
	wantFault(t, err, "ca_file", "/nowhere")
	wantFault(t, err, "key_file", "/nowhere")
	_, err = credential.Files{Cert: mine.Cert, Key: theirs.Key}.TLS()
	wantFault(t, err, "cert_file", theirs.Key)
}

// handshake performs a TLS handshake with a server that requires a client certificate from its own
// CA, and returns any error.
func handshake(t *testing.T, server *tls.Config, files credential.Files, name string) error {
	t.Helper()
	conf, err := files.TLS()
	if err != nil {
		t.Fatal(err)
	}
	return shake(t, server, conf, name)
}

func shake(t *testing.T, server, conf *tls.Config, name string) error {
	t.Helper()
	conf.ServerName = name
	a, b := net.Pipe()
	served := make(chan error, 1)
	go func() {
		s := tls.Server(a, server)
		err := s.HandshakeContext(context.WithoutCancel(t.Context()))
		if err == nil {
			_, err = s.Write([]byte("k"))
		}
		served <- err
		_ = a.Close() // also unblocks the client
	}()
	c := tls.Client(b, conf)
	_, err := c.Read(make([]byte, 1)) // the server verifies the client certificate after the client finishes its handshake
	_ = b.Close()
	if served := <-served; err == nil {
		err = served
	}
	return err
}

// New connections present a certificate that was renewed on disk. A partially written renewal is
// ignored.
func TestTLS_ShowsARenewedCertificate(t *testing.T) {
	ca, other := credentialtest.New(t), credentialtest.New(t)
	server, mine, next := ca.Server("engine.test"), other.Files("parley"), ca.Files("parley")
	conf, err := credential.Files{CA: ca.File(), Cert: mine.Cert, Key: mine.Key}.TLS()
	if err != nil {
		t.Fatal(err)
	}
	if shake(t, server, conf, "engine.test") == nil {
		t.Fatal("the server accepted an untrusted certificate")
	}
	renew := func(from, to string) {
		t.Helper()
		b, err := os.ReadFile(from)
		if err == nil {
			err = os.WriteFile(to, b, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	renew(next.Cert, mine.Cert)
	renew(next.Key, mine.Key)
	if err := shake(t, server, conf, "engine.test"); err != nil {
		t.Errorf("handshake with the renewed certificate: %v", err)
	}
	renew(other.Files("parley").Cert, mine.Cert)
	if err := shake(t, server, conf, "engine.test"); err != nil {
		t.Errorf("handshake during a partial renewal: %v", err)
	}
}

func TestTLS_TrustsWhomItShould(t *testing.T) {
	ca, other := credentialtest.New(t), credentialtest.New(t)
	server := ca.Server("engine.test")
	if err := handshake(t, server, ca.Files("parley"), "engine.test"); err != nil {
		t.Errorf("handshake with valid credentials: %v", err)
	}
	for name, c := range map[string]struct {
		files credential.Files
		host  string
	}{
		"another authority": {other.Files("parley"), "engine.test"},
		"another name":      {ca.Files("parley"), "other.test"},
		"no certificate":    {credential.Files{CA: ca.File()}, "engine.test"},
		"the system's":      {credential.Files{}, "engine.test"},
	} {
		t.Run(name, func(t *testing.T) {
			if err := handshake(t, server, c.files, c.host); err == nil {
				t.Error("handshake succeeded, want an error")
			}
		})
	}
}
