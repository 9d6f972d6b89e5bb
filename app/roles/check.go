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

// Check reads every file that a start needs, and changes nothing.
func (c Control) Check(context.Context) error {
	if err := c.Validate(); err != nil {
		return err
	}
	_, identity := c.identity(pki.RoleControl)
	_, token := c.bootstrapToken()
	return errors.Join(identity, token, checkDir(c.Dir, c.dirOwner()))
}

// Check reads every file that a start needs, asks the region's etcd, and changes nothing.
func (c Edge) Check(ctx context.Context) error {
	if err := c.Validate(); err != nil {
		return err
	}
	identity, err := c.identity(pki.RoleEdge)
	if err == nil {
		err = checkEtcd(ctx, c.Etcd, identity)
	}
	if !c.PlainHTTP && c.PublicCerts != "" {
		_, public := pki.LoadShown(c.PublicCerts)
		err = errors.Join(err, withSection("public_cert_dir", public))
	}
	return errors.Join(err, checkDir(c.Dir, c.dirOwner()))
}

// Check asks every server that the config names, changes nothing, and tells all
// that is wrong: also of a node that is away and without which a cell would start.
func (c Cell) Check(ctx context.Context) error {
	if err := c.Validate(); err != nil {
		return err
	}
	identity, err := c.loadIdentity()
	if err == nil {
		err = checkEtcd(ctx, c.Etcd, identity)
	}
	return errors.Join(err, checkDir(c.Dir, c.dirOwner()), c.probeEngines(ctx, slog.New(slog.DiscardHandler), func(g engine) func(context.Context) error { return g.check }))
}

func checkEtcd(ctx context.Context, etcd []string, identity *pki.Bundle) error {
	unavailable, errs := regions.Check(ctx, etcd, identity.Client(pki.RoleEtcd))
	return withSection("etcd", errors.Join(append(unavailable, errs...)...))
}

// identity is the certificate of a process that is of one role only.
func (p Process) identity(want pki.Role) (*pki.Bundle, error) {
	b, err := pki.LoadBundle(p.CertDir)
	if err != nil {
		return nil, withSection("cert_dir", err)
	}
	if got := b.Identity().Role; got != want {
		return nil, problem.Field("cert_dir", "the certificate is a %s's, and this takes one of --role %s", got, want)
	}
	return b, nil
}

// bootstrapToken is the first operator's, which only the very first start of the cluster needs: its
// file may be gone once there is a log.
func (c Control) bootstrapToken() (string, error) {
	if c.BootstrapTokenFile == "" {
		return "", nil
	}
	b, err := os.ReadFile(c.BootstrapTokenFile)
	if errors.Is(err, fs.ErrNotExist) && c.initialized() {
		return "", nil
	}
	if err != nil {
		return "", problem.Wrap(err, problem.Invalid, "bootstrap_token_file: %s can't be read (%v)", c.BootstrapTokenFile, unwrapPathError(err))
	}
	token := strings.TrimSpace(string(b))
	if token == "" {
		return "", problem.Field("bootstrap_token_file", "%s is empty: put a secret of your choice into it, the same on all nodes", c.BootstrapTokenFile)
	}
	return token, nil
}

// initialized reports whether the node has run in its directory.
func (c Control) initialized() bool {
	_, err := os.Stat(filepath.Join(c.Dir, raftLog))
	return err == nil
}

// raftLog is what a control-plane node makes in its directory at its first start.
const raftLog = "log"

// unwrapPathError is what the system says of a file, without the name that the message has already.
func unwrapPathError(err error) error {
	if p, ok := errors.AsType[*fs.PathError](err); ok {
		return p.Err
	}
	return err
}

// checkDir says why a start could not take a directory, or nil.
func checkDir(dir, node string) error {
	at := filepath.Clean(dir)
	for {
		info, err := os.Stat(at)
		if errors.Is(err, fs.ErrNotExist) && at != filepath.Dir(at) { // the start makes it
			at = filepath.Dir(at)
			continue
		}
		if err != nil {
			return problem.Wrap(err, problem.Invalid, "dir: %s can't be read (%v)", at, unwrapPathError(err))
		}
		if !info.IsDir() {
			return problem.Field("dir", "%s is no directory", at)
		}
		break
	}
	if err := unix.Access(at, unix.W_OK|unix.X_OK); err != nil {
		return problem.Wrap(err, problem.Invalid, "dir: this user can't write to %s (%v)", at, err)
	}
	was, err := os.ReadFile(filepath.Join(dir, ownerFile))
	if owner := strings.TrimSpace(string(was)); err == nil && owner != "" && owner != node {
		return wrongOwnerError(dir, owner, node)
	}
	return nil
}
