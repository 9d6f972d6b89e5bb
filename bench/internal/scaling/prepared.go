// Package scaling times operations in a small and in a large, skewed workspace of one `parley serve`.
package scaling

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"parley/bench/backlog"
	"parley/bench/internal/launch"
	"parley/bench/skewed"
	"parley/internal/problem"
	"parley/internal/testkit/testcluster"
)

// Prepared is the data of both workspaces on disk. Creating it takes minutes, so it is kept for later benchmarks. Each
// run starts from a copy.
type Prepared struct {
	manifest

	dir  string
	lock *os.File
	say  func(string)
}

// manifest is written when the data is complete.
type manifest struct {
	URL        string                       `json:"url"` // the data directory records it
	Expires    time.Time                    `json:"expires"`
	Workspaces map[string]*skewed.Workspace `json:"workspaces"` // by slug
}

// The slugs of the workspaces.
const small, large = "small", "large"

// Prepare returns the data for skewed.Large(factor), which it keeps in a subdirectory of dir. If there is none, binary creates
// it, so that must be the oldest build that will open it. The caller must call Close.
func Prepare(ctx context.Context, binary, dir string, factor float64, say func(string)) (_ *Prepared, err error) {
	p := &Prepared{say: say}
	if p.dir, p.lock, err = launch.LockDir(filepath.Join(dir, fmt.Sprint("scaling-", factor))); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(p.manifestFile())
	if err != nil || json.Unmarshal(text, &p.manifest) != nil || time.Now().After(p.Expires) {
		err = p.create(ctx, binary, factor)
	}
	if err != nil {
		return nil, errors.Join(launch.Unavailable(err), p.lock.Close()) // the log stays in the working directory
	}
	return p, nil
}

// Close deletes the working directory.
func (p *Prepared) Close() error { return errors.Join(os.RemoveAll(p.workDir()), p.lock.Close()) }

func (p *Prepared) manifestFile() string { return filepath.Join(p.dir, "workspaces.json") }

func (p *Prepared) snapshot() string { return filepath.Join(p.dir, "data") }

// workDir holds the data directory, the log and the backups of a run.
func (p *Prepared) workDir() string { return filepath.Join(p.dir, "run") }

func (p *Prepared) clearWorkDir() error {
	return errors.Join(os.RemoveAll(p.workDir()), os.Mkdir(p.workDir(), 0o700))
}

func (p *Prepared) create(ctx context.Context, binary string, factor float64) error {
	addr, err := testcluster.FreeAddr(ctx)
	if err = errors.Join(err, os.RemoveAll(p.manifestFile()), os.RemoveAll(p.snapshot()), p.clearWorkDir()); err != nil {
		return err
	}
	p.manifest = manifest{
		URL: "http://" + addr, Expires: time.Now().Add(skewed.TokenLifetime - 24*time.Hour), Workspaces: map[string]*skewed.Workspace{},
	}
	s, err := p.startServer(ctx, binary)
	if err != nil {
		return err
	}
	defer s.close()
	for slug, size := range map[string]skewed.Size{small: skewed.Small(), large: skewed.Large(factor)} {
		say := func(progress string) { p.say(slug + " workspace: " + progress) }
		if p.Workspaces[slug], err = skewed.Create(ctx, s.cli, p.URL, slug, size, say); err != nil {
			return err
		}
	}
	if err := backlog.Settle(ctx, 0, s.backlog, nil); err != nil {
		return err
	}
	text, err := json.Marshal(p.manifest)
	if err = errors.Join(err, s.process.Stop(), os.Rename(s.data, p.snapshot())); err != nil {
		return err
	}
	return os.WriteFile(p.manifestFile(), text, 0o600)
}

// start runs a build on a new copy of the data.
func (p *Prepared) start(ctx context.Context, binary string) (*server, error) {
	p.say("copying the prepared data")
	if err := p.clearWorkDir(); err != nil {
		return nil, err
	}
	cp := exec.CommandContext(ctx, "cp", "-a", p.snapshot(), p.workDir()) //nolint:gosec // both paths are absolute
	if out, err := cp.CombinedOutput(); err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "cannot copy the prepared data: %s", out)
	}
	if err := unix.Syncfs(int(p.lock.Fd())); err != nil { // the copy's writeback would otherwise delay the server's syncs
		return nil, err
	}
	p.say("starting the server")
	return p.startServer(ctx, binary)
}
