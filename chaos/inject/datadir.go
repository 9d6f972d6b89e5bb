package inject

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"parley/chaos/scenario"
	"parley/internal/disk"
	"parley/internal/problem"
	"parley/internal/server/settings"
	"parley/internal/textfile"
)

const (
	// spareBytes must remain free after a copy. Below that, a cell refuses uploads by default.
	spareBytes = 512 << 20
	// lockFile is open in the process that uses a data directory.
	lockFile = "owner"
)

// RollbackTarget returns the process of a cell and its data directory. It refuses a cell that a rollback
// cannot copy and replace as a whole.
func (s Step) RollbackTarget(h Host, cell Node) (_ Process, dir string, _ error) {
	found, err := s.Processes(h, cell)
	if err != nil {
		return Process{}, "", err
	}
	if dir, err = found[0].dataDir(); err == nil && s.Do == scenario.RollbackMachine {
		if dir = filepath.Dir(dir); !found[0].isMachine() {
			err = errors.New("it does not run in `parley serve`; use --machines")
		}
	}
	if err == nil {
		err = checkCopyFits(dir)
	}
	if err != nil {
		return Process{}, "", problem.New(problem.Precond, "cannot %s %s: %v", map[bool]string{true: "roll back", false: "damage"}[s.Do.RollsBack()], cell, err)
	}
	return found[0], dir, nil
}

// cellConfig holds the keys of a cell's config file that say where its data is.
type cellConfig struct {
	Dir    string
	Stores struct {
		Cassandra     struct{ Hosts []string }
		Kafka         struct{ Brokers []string }
		Redis         struct{ Addrs []string }
		Postgres      struct{ URL, Host string }
		Elasticsearch struct{ Addresses []string }
	}
}

func (c cellConfig) usesEngines() bool {
	s := c.Stores
	return s.Postgres.URL+s.Postgres.Host != "" || len(slices.Concat(s.Cassandra.Hosts, s.Kafka.Brokers, s.Redis.Addrs, s.Elasticsearch.Addresses)) > 0
}

// dataDir returns the data directory of a cell on embedded stores, which has only one process.
func (p Process) dataDir() (string, error) {
	if p.isMachine() {
		return p.machineCellDir()
	}
	var config cellConfig
	b, err := textfile.Read(p.Config)
	if err != nil {
		return "", err
	}
	if settings.Unmarshal("config", string(b), &config) != nil { // the error would quote the file, which may hold secrets
		return "", fmt.Errorf("%s is not a valid config file", p.Config)
	}
	if config.usesEngines() {
		return "", errors.New("it uses engines, and a rollback needs embedded stores; use a command that restores their snapshots")
	}
	if p.PID == 0 { // the runner has started it
		return filepath.Abs(config.Dir)
	}
	dir := cmp.Or(flagValue(p.Args, "--dir"), flagValue(procList(p.PID, "environ"), "PARLEY_DIR"), config.Dir)
	if !filepath.IsAbs(dir) {
		dir = procFile(p.PID, "cwd") + "/" + dir // Join would resolve ".." before the link
	}
	if dir, err = filepath.EvalSymlinks(dir); err != nil {
		return "", fmt.Errorf("find its data directory: %w", err)
	}
	if !p.hasOpen(filepath.Join(dir, lockFile)) {
		return "", fmt.Errorf("%s does not use %s, which its settings name as dir", p, dir)
	}
	return dir, nil
}

// hasOpen reports whether the process has a file open.
func (p Process) hasOpen(file string) bool {
	want, err := os.Stat(file)
	descriptors, _ := filepath.Glob(procFile(p.PID, "fd/*")) // the pattern is valid
	return err == nil && slices.ContainsFunc(descriptors, func(fd string) bool {
		got, err := os.Stat(fd)
		return err == nil && os.SameFile(got, want)
	})
}

// checkCopyFits verifies that a copy can be created beside dir, and exchanged with it.
func checkCopyFits(dir string) error {
	parent := filepath.Dir(dir)
	if err := unix.Access(parent, unix.W_OK); err != nil {
		return fmt.Errorf("create a copy in %s: %w", parent, err)
	}
	var home unix.Stat_t
	if err := unix.Stat(parent, &home); err != nil {
		return err
	}
	size := int64(spareBytes)
	if err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var info unix.Stat_t
		switch err = cmp.Or(err, unix.Lstat(path, &info)); {
		case errors.Is(err, fs.ErrNotExist) && path != dir: // the cell has just deleted it
			return nil
		case err != nil:
			return err
		case entry.IsDir() && info.Dev != home.Dev:
			return fmt.Errorf("%s is a mount point; use a command that restores a snapshot of the volume", path)
		case entry.Type() == fs.ModeSymlink:
			return fmt.Errorf("%s is a symbolic link, so a copy would lack its data", path)
		}
		size += info.Size
		return nil
	}); err != nil {
		return err
	}
	free, err := disk.Free(parent)
	if err == nil && free < uint64(size) {
		return fmt.Errorf("a copy of %s needs %d MiB of free space, and its disk has %d MiB", dir, size>>20, free>>20)
	}
	return err
}
