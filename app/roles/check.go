package roles

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"parley/internal/pki"
	"parley/internal/problem"
	"parley/regions"
)

// Check verifies the files needed at startup without modifying anything.
func (c Control) Check(context.Context) error {
	if err := c.Validate(); err != nil {
		return err
	}
	_, identity := c.identity(pki.RoleControl)
	_, token := c.bootstrapToken()
	return errors.Join(identity, token, checkDir(c.Dir, c.dirOwner()))
}

// Check verifies the files needed at startup and the region's etcd without modifying anything.
func (c Edge) Check(ctx context.Context) error {
	if err := c.Validate(); err != nil {
		return err
	}
	identity, err := c.identity(pki.RoleEdge)
	if err == nil {
		err = checkEtcd(ctx, c.Etcd, identity)
	}
	if !c.PlainHTTP && c.PublicCerts != "" {
		_, public := pki.LoadPublicCert(c.PublicCerts)
		err = errors.Join(err, withSection("public_cert_dir", public))
	}
	return errors.Join(err, checkDir(c.Dir, c.dirOwner()))
}

// Check verifies all configured files and servers without modifying any data. It reports every
// error, including unavailable nodes that would not prevent startup.
func (c Cell) Check(ctx context.Context) error {
	if err := c.Validate(); err != nil {
		return err
	}
	identity, err := c.loadIdentity()
	if err == nil {
		err = checkEtcd(ctx, c.Etcd, identity)
	}
	if _, keyErr := c.Secrets.load(); keyErr != nil {
		err = errors.Join(err, keyErr)
	}
	return errors.Join(err, checkDir(c.Dir, c.dirOwner()), c.checkFiles(ctx), c.checkBackup(ctx), c.probeEngines(ctx, slog.New(slog.DiscardHandler), func(g engine) func(context.Context) error { return g.check }))
}

func checkEtcd(ctx context.Context, etcd []string, identity *pki.Bundle) error {
	unavailable, errs := regions.Check(ctx, etcd, identity.Client(pki.RoleEtcd))
	return withSection("etcd", errors.Join(append(unavailable, errs...)...))
}

// identity loads the process's certificate and verifies its role.
func (p Process) identity(want pki.Role) (*pki.Bundle, error) {
	b, err := pki.LoadBundle(p.CertDir)
	if err != nil {
		return nil, withSection("cert_dir", err)
	}
	if got := b.Identity().Role; got != want {
		return nil, problem.Field("cert_dir", "certificate has role %s; this process requires one issued with --role %s", got, want)
	}
	return b, nil
}

// bootstrapToken reads the initial operator token. Only the cluster's first start needs it, so the
// file may be missing once a Raft log exists.
func (c Control) bootstrapToken() (string, error) {
	if c.BootstrapTokenFile == "" {
		return "", nil
	}
	b, err := os.ReadFile(c.BootstrapTokenFile)
	if errors.Is(err, fs.ErrNotExist) && c.initialized() {
		return "", nil
	}
	if err != nil {
		return "", problem.Wrap(err, problem.Invalid, "bootstrap_token_file: cannot read %s: %v", c.BootstrapTokenFile, unwrapPathError(err))
	}
	token := strings.TrimSpace(string(b))
	if token == "" {
		return "", problem.Field("bootstrap_token_file", "%s is empty; write a secret to it, using the same value on all nodes", c.BootstrapTokenFile)
	}
	return token, nil
}

// initialized reports whether the data directory contains a Raft log.
func (c Control) initialized() bool {
	_, err := os.Stat(filepath.Join(c.Dir, raftLog))
	return err == nil
}

// raftLog is the name of the Raft log, which a control node creates in its data directory on first
// start.
const raftLog = "log"

// unwrapPathError strips the path from err, for messages that already include it.
func unwrapPathError(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}

// checkDir returns an error if node cannot use dir as its data directory.
func checkDir(dir, node string) error {
	at := filepath.Clean(dir)
	for {
		info, err := os.Stat(at)
		if errors.Is(err, fs.ErrNotExist) && at != filepath.Dir(at) { // created at startup; check the parent
			at = filepath.Dir(at)
			continue
		}
		if err != nil {
			return problem.Wrap(err, problem.Invalid, "dir: cannot read %s: %v", at, unwrapPathError(err))
		}
		if !info.IsDir() {
			return problem.Field("dir", "%s is not a directory", at)
		}
		break
	}
	if err := unix.Access(at, unix.W_OK|unix.X_OK); err != nil {
		return problem.Wrap(err, problem.Invalid, "dir: %s is not writable by the current user: %v", at, err)
	}
	was, err := os.ReadFile(filepath.Join(dir, ownerFile))
	if owner := ownerName(was); err == nil && owner != "" && owner != node {
		return wrongOwnerError(dir, owner, node)
	}
	return nil
}
