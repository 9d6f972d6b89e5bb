package workday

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

	"parley/bench/internal/launch"
	"parley/internal/problem"
	"parley/internal/testkit/testcluster"
)

// Prepared is a company's data on disk. Creating it takes minutes, so it is kept for later benchmarks. Each run
// starts from a copy.
type Prepared struct {
	manifest

	dir            string
	slugs          []string
	machines       int
	freezableDisks bool
	zones          bool
	lock           *os.File
	say            func(string)
}

// manifest is written when the data of the first machine is complete.
type manifest struct {
	Company Company   `json:"company"`
	Subnet  string    `json:"subnet"` // the machines store each other's addresses
	Expires time.Time `json:"expires"`
}

// PrepareConfig describes the data that Prepare returns.
type PrepareConfig struct {
	Population

	Binary   string // creates the data, so it must be the oldest build that will open it
	Dir      string // the data is in a subdirectory that is named after the population
	Machines int    // 1 or 3
	Say      func(progress string)
	// FreezableDisks puts the machines of each run on disks that Site.Stall can freeze. It needs root.
	FreezableDisks bool
	// Zones gives each machine of a run a zone of its own.
	Zones bool
}

// Prepare returns a company's data, and first creates what does not exist. The caller must call Close.
func Prepare(ctx context.Context, cfg PrepareConfig) (_ *Prepared, err error) {
	p := &Prepared{slugs: cfg.slugs(), machines: cfg.Machines, say: cfg.Say}
	if p.dir, p.lock, err = launch.LockDir(filepath.Join(cfg.Dir, cfg.name())); err != nil {
		return nil, err
	}
	text, err := os.ReadFile(p.manifestFile())
	if err != nil || json.Unmarshal(text, &p.manifest) != nil || time.Now().After(p.Expires) {
		err = p.create(ctx, cfg)
	}
	if err == nil && !exists(p.snapshot(p.machines)) {
		err = p.addMachines(ctx, cfg.Binary)
	}
	if err != nil {
		return nil, errors.Join(err, p.lock.Close()) // the logs stay in the working copy
	}
	p.freezableDisks = cfg.FreezableDisks // not before, because a snapshot must contain the data itself
	p.zones = cfg.Zones
	return p, nil
}

// Dir returns the directory of the data.
func (p *Prepared) Dir() string { return p.dir }

// Close deletes the working copy.
func (p *Prepared) Close() error { return errors.Join(os.RemoveAll(p.workingCopy()), p.lock.Close()) }

func (p *Prepared) manifestFile() string { return filepath.Join(p.dir, "company.json") }

// workingCopy is where machines run. It is always the same path, because their settings contain it.
func (p *Prepared) workingCopy() string { return filepath.Join(p.dir, "run") }

func (p *Prepared) snapshot(machines int) string {
	return filepath.Join(p.dir, fmt.Sprint("machines-", machines))
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// create replaces the data with that of a new company on one machine.
func (p *Prepared) create(ctx context.Context, cfg PrepareConfig) (err error) {
	for _, old := range []string{p.manifestFile(), p.workingCopy(), p.snapshot(1), p.snapshot(3)} {
		if err := os.RemoveAll(old); err != nil {
			return launch.Unavailable(err)
		}
	}
	p.Expires = time.Now().Add(tokenLifetime - 24*time.Hour)
	if p.Subnet, err = testcluster.LoopbackSubnet(ctx); err != nil {
		return err
	}
	s, err := newSite(cfg.Binary, p.workingCopy(), p.Subnet, 1, p.slugs)
	if err != nil {
		return err
	}
	defer s.Close()
	if err := s.nodes[0].Start(ctx); err != nil {
		return launch.Unavailable(err)
	}
	var parts []Company
	for _, slug := range p.slugs {
		part, err := s.addWorkspace(ctx, slug, cfg.perWorkspace(), p.say)
		if err != nil {
			return err
		}
		parts = append(parts, part)
	}
	p.Company = merge(parts, cfg.perWorkspace().Sockets)
	if err := s.settle(ctx, p.say); err != nil {
		return err
	}
	text, err := json.Marshal(p.manifest)
	if err = errors.Join(err, s.nodes[0].Stop(), os.Rename(p.workingCopy(), p.snapshot(1))); err != nil {
		return launch.Unavailable(err)
	}
	return launch.Unavailable(os.WriteFile(p.manifestFile(), text, 0o600))
}

// addMachines creates the data of several machines from that of one.
func (p *Prepared) addMachines(ctx context.Context, binary string) error {
	s, err := p.start(ctx, binary, 1)
	if err != nil {
		return err
	}
	defer s.Close()
	if _, err := s.SeedStandby(ctx, p.say); err != nil {
		return err
	}
	if err := s.settle(ctx, p.say); err != nil {
		return err
	}
	s.Close() // in a graceful shutdown, the machines would hand the workspace to each other
	return launch.Unavailable(os.Rename(p.workingCopy(), p.snapshot(p.machines)))
}

// Start runs a build on a new copy of the data. The caller must close the site before it calls Start again.
func (p *Prepared) Start(ctx context.Context, binary string) (*Site, error) {
	return p.start(ctx, binary, p.machines)
}

func (p *Prepared) start(ctx context.Context, binary string, machines int) (*Site, error) {
	p.say("copying the prepared data")
	if err := os.RemoveAll(p.workingCopy()); err != nil {
		return nil, launch.Unavailable(err)
	}
	if out, err := exec.CommandContext(ctx, "cp", "-a", p.snapshot(machines), p.workingCopy()).CombinedOutput(); err != nil { //nolint:gosec // both paths are absolute
		return nil, problem.Wrap(err, problem.Unavailable, "cannot copy the prepared data: %s", out)
	}
	s, err := newSite(binary, p.workingCopy(), p.Subnet, machines, p.slugs)
	if err != nil {
		return nil, err
	}
	for i := 0; p.zones && i < machines; i++ {
		s.nodes[i].Config["zone"] = zoneOf(i)
	}
	if p.freezableDisks {
		err = s.mountDisks(ctx)
	}
	if err == nil { // the copy's writeback would otherwise delay the server's syncs
		err = launch.Unavailable(unix.Syncfs(int(p.lock.Fd())))
	}
	if err == nil {
		err = s.start(ctx, p.say)
	}
	if err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}
