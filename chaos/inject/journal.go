package inject

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"parley/chaos/canary"
	"parley/chaos/scenario"
	"parley/internal/disk"
	"parley/internal/problem"
)

// Undo says how to revert one change. Exactly one of End, Resume, Restart, Remove, Command, Refill and Canary is set.
// Reverting is idempotent, because the change may not have happened.
type Undo struct {
	ID      int           `json:"id"`
	Broken  string        `json:"broken"` // what is wrong until the change is reverted
	Timeout time.Duration `json:"timeout"`

	Resume  *Process         `json:"resume,omitempty"`
	Restart *Process         `json:"restart,omitempty"`
	End     *MachineFault    `json:"end,omitempty"`
	Remove  string           `json:"remove,omitempty"` // a directory that the drill has created
	Command scenario.Command `json:"command,omitempty"`
	Verify  scenario.Command `json:"verify,omitempty"` // must fail after Command
	Dir     string           `json:"dir,omitempty"`    // of Command and Verify
	// Injecting is the process group of the inject command, while that runs.
	Injecting int              `json:"injecting,omitempty"`
	Refill    *Refill          `json:"refill,omitempty"`
	Canary    *canary.Identity `json:"canary,omitempty"`

	delay   time.Duration // before the revert
	failure error         // of the last attempt in this process
}

// needsAPI reports whether the revert needs the control plane.
func (u Undo) needsAPI() bool { return u.Refill != nil || u.Canary != nil }

const (
	journalFile   = "journal.json"
	journalFormat = 1
)

// Header identifies the run that a journal belongs to.
type Header struct {
	Drill   string `json:"drill"`
	Cluster string `json:"cluster"`
	Edges   []Node `json:"edges"` // those registered before the drill
	// Throwaway means that the cluster ends with the runner, so only commands are written to disk.
	Throwaway bool `json:"throwaway"`
}

type journalContent struct {
	Header

	Format  int    `json:"format"`
	Pending []Undo `json:"pending"`
}

// Journal lists the changes that are not yet reverted. Each is on disk before it is made. One process at a
// time holds a directory's journal.
type Journal struct {
	Header

	dir *os.File // holds the lock

	mu      sync.Mutex
	pending []Undo
	lastID  int
}

// ErrLocked means that a runner or its watchdog holds the journal.
var ErrLocked = problem.New(problem.Conflict, "a drill is still running in this directory, or its watchdog is reverting it")

// OpenJournal locks a run's directory and reads its journal. If create is not nil, it starts a new journal
// instead, unless the old one has changes left to revert.
func OpenJournal(dir string, create *Header) (_ *Journal, err error) {
	j := &Journal{}
	if j.dir, err = os.Open(dir); err != nil {
		return nil, problem.New(problem.NotFound, "cannot open the drill's directory: %v", err)
	}
	defer func() {
		if err != nil {
			j.Close()
		}
	}()
	if err := syscall.Flock(int(j.dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return nil, ErrLocked
	} else if err != nil {
		return nil, err
	}
	switch err := j.read(); {
	case errors.Is(err, fs.ErrNotExist) && create == nil:
		return nil, problem.New(problem.NotFound, "%s has no %s, so no drill has run there", dir, journalFile)
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, err
	case create == nil:
		return j, nil
	case len(j.pending) > 0:
		return nil, problem.New(problem.Conflict, "an earlier drill in %[1]s is not fully reverted; run `parley chaos revert %[1]s`", dir)
	}
	j.Header = *create
	return j, j.write()
}

// Dir returns the run's directory.
func (j *Journal) Dir() string { return j.dir.Name() }

func (j *Journal) read() error {
	file := filepath.Join(j.Dir(), journalFile)
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	// The journal names programs to run, so it must be this user's own.
	var owner syscall.Stat_t
	if err := syscall.Stat(file, &owner); err != nil || int(owner.Uid) != os.Geteuid() {
		return problem.New(problem.Denied, "%s belongs to another user; run the command as that user", file)
	}
	var content journalContent
	if err := json.Unmarshal(b, &content); err != nil || content.Format != journalFormat {
		return problem.New(problem.Invalid, "%s is damaged, or comes from a newer release", file)
	}
	j.Header, j.pending = content.Header, content.Pending
	return nil
}

// write replaces the file atomically. The caller must hold mu, or be the only user.
func (j *Journal) write() error {
	durable := slices.DeleteFunc(slices.Clone(j.pending), func(u Undo) bool { return j.Throwaway && u.Command == nil })
	b, err := json.MarshalIndent(journalContent{j.Header, journalFormat, durable}, "", "  ")
	if err != nil {
		return err
	}
	// The file is private, because a process's environment may hold secrets.
	if err := disk.Replace(filepath.Join(j.Dir(), journalFile), b, 0o600); err != nil {
		return fmt.Errorf("write the drill's journal: %w", err)
	}
	return nil
}

// Add records a change. If it fails, the caller must not make the change.
func (j *Journal) Add(u Undo) (id int, _ error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.lastID++
	u.ID = j.lastID
	j.pending = append(j.pending, u)
	err := j.write()
	if err != nil {
		j.pending = j.pending[:len(j.pending)-1]
	}
	return u.ID, err
}

// setInjecting sets Undo.Injecting.
func (j *Journal) setInjecting(id, group int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.pending[slices.IndexFunc(j.pending, func(u Undo) bool { return u.ID == id })].Injecting = group
	_ = j.write() // the revert itself is on disk
}

// KillInjections kills what is left of the inject commands of a runner that has just died, so that they cannot
// apply a fault after its revert. Later, their process groups may belong to other programs.
func (j *Journal) KillInjections() {
	for _, u := range j.Pending() {
		if u.Injecting > 1 {
			_ = syscall.Kill(-u.Injecting, syscall.SIGKILL) // usually the group is empty
		}
	}
}

// settle records the outcome of a revert.
func (j *Journal) settle(id int, failure error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	i := slices.IndexFunc(j.pending, func(u Undo) bool { return u.ID == id })
	if j.pending[i].failure = failure; failure == nil {
		j.pending = slices.Delete(j.pending, i, i+1)
		_ = j.write() // a stale entry only repeats an idempotent revert
	}
}

// Pending returns the changes that are not yet reverted, oldest first.
func (j *Journal) Pending() []Undo {
	j.mu.Lock()
	defer j.mu.Unlock()
	return slices.Clone(j.pending)
}

// Broken describes each change that is not reverted, with the reason.
func (j *Journal) Broken() (out []string) {
	for _, u := range j.Pending() {
		if u.failure != nil {
			u.Broken += ": " + u.failure.Error()
		}
		out = append(out, u.Broken)
	}
	return out
}

// Close releases the lock.
func (j *Journal) Close() { _ = j.dir.Close() } // nothing was written through it
