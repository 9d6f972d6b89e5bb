package state

import (
	"bufio"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"

	"parley/internal/problem"
)

// SnapshotVersion is the highest format that Read takes: a line of JSON, then a line
// with its SHA-256 in hex. Write writes the lowest that has all: a build that does not
// know what was deleted, moves, or what operators note must refuse such a state, and may have every other.
const (
	SnapshotVersion         = 4
	snapshotWithoutSettings = 3
	snapshotWithoutMoves    = 2
	snapshotWithoutDeleted  = 1
)

type snapshot struct {
	V     int    `json:"v"`
	State *State `json:"state"`
}

// Write writes the whole state.
func (s *State) Write(w io.Writer) error {
	h := sha256.New()
	v := SnapshotVersion
	switch {
	case s.hasSettings():
	case s == nil || len(s.Deleted) == 0 && len(s.Moves) == 0:
		v = snapshotWithoutDeleted
	case len(s.Moves) == 0:
		v = snapshotWithoutMoves
	default:
		v = snapshotWithoutSettings
	}
	if err := json.NewEncoder(io.MultiWriter(w, h)).Encode(snapshot{V: v, State: s}); err != nil {
		return err
	}
	_, err := io.WriteString(w, hex.EncodeToString(h.Sum(nil))+"\n")
	return err
}

// hasSettings reports whether there is anything that a build without updates would drop.
func (s *State) hasSettings() bool {
	if s == nil {
		return false
	}
	for _, c := range s.Cells {
		if c.Protected || len(c.Labels) > 0 {
			return true
		}
	}
	for _, w := range s.Workspaces {
		if w.Protected || w.Renamed {
			return true
		}
	}
	return s.Policy != nil
}

// Read reads what Write has written, and refuses whatever is not whole: a state
// that breaks a rule would stop every node that applies the next entry to it.
func Read(r io.Reader) (*State, error) {
	br := bufio.NewReader(r)
	h := sha256.New()
	line := io.TeeReader(&firstLine{r: br}, h)
	snap := snapshot{State: New()}
	d := json.NewDecoder(line)
	if err := d.Decode(&snap); err != nil {
		return nil, invalidSnapshot(err, "this is no snapshot of a control plane")
	}
	if snap.V < snapshotWithoutDeleted || snap.V > SnapshotVersion {
		return nil, problem.New(problem.Unsupported, "the snapshot has version %d, this build reads %d to %d", snap.V, snapshotWithoutDeleted, SnapshotVersion)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, invalidSnapshot(err, "the snapshot has more in its first line than a state")
	}
	const checksumLen = int64(2*sha256.Size + len("\n"))
	sum, err := io.ReadAll(io.LimitReader(br, checksumLen+1))
	if err != nil {
		return nil, invalidSnapshot(err, "the snapshot can't be read to its end")
	}
	if string(sum) != hex.EncodeToString(h.Sum(nil))+"\n" {
		return nil, invalidSnapshot(nil, "the snapshot is damaged or cut off: its checksum is wrong")
	}
	if snap.State == nil {
		return nil, invalidSnapshot(nil, "the snapshot holds no state")
	}
	snap.State.initMaps()
	if err := snap.State.check(); err != nil {
		return nil, err
	}
	snap.State.buildIndexes()
	return snap.State, nil
}

func invalidSnapshot(err error, msg string) error {
	return problem.Wrap(err, problem.Invalid, "%s", msg)
}

// firstLine reads to the end of a line, that included.
type firstLine struct {
	r     *bufio.Reader
	ended bool
}

// Read implements io.Reader.
func (l *firstLine) Read(p []byte) (int, error) {
	if l.ended || len(p) == 0 {
		return 0, io.EOF
	}
	if _, err := l.r.Peek(1); err != nil {
		return 0, err
	}
	b, _ := l.r.Peek(min(l.r.Buffered(), len(p))) // what is buffered is there
	n := copy(p, b)
	for i, c := range p[:n] {
		if c == '\n' {
			n, l.ended = i+1, true
			break
		}
	}
	return l.r.Discard(n)
}

// initMaps makes the maps that a snapshot may lack.
func (s *State) initMaps() {
	initMap(&s.Regions)
	initMap(&s.Cells)
	initMap(&s.Workspaces)
	initMap(&s.Deleted)
	initMap(&s.Tokens)
	initMap(&s.Keys)
	initMap(&s.Moves)
}

func initMap[K comparable, V any](m *map[K]V) {
	if *m == nil {
		*m = map[K]V{}
	}
}

// check holds a state against the rules that the appliers keep.
func (s *State) check() error {
	hashes := map[string]bool{}
	for id, r := range s.Regions {
		if r.ID != id || len(r.Etcd) == 0 {
			return problem.Field("regions", "region %.80q is not as it can be", id)
		}
	}
	for id, c := range s.Cells {
		if _, ok := s.Regions[c.Region]; !ok || c.ID != id {
			return problem.Field("cells", "cell %.80q is not as it can be", id)
		}
	}
	if err := errors.Join(s.checkWorkspaces(), s.checkMoves()); err != nil {
		return err
	}
	for id, t := range s.Tokens {
		if t.ID != id || t.Hash == "" || hashes[t.Hash] {
			return problem.Field("tokens", "operator token %.80q is not as it can be", id)
		}
		hashes[t.Hash] = true
	}
	for id, k := range s.Keys {
		if k.KID != id || validKey(k) != nil {
			return problem.Field("keys", "signing key %.80q is not as it can be", id)
		}
	}
	return nil
}

func (s *State) checkWorkspaces() error {
	slugs := map[string]bool{}
	for id, w := range s.Workspaces {
		d, deleted := s.Deleted[id]
		if _, ok := s.Cells[w.Cell]; !ok || w.ID != id || slugs[w.Slug] || deleted != (w.State == WorkspaceDeleting) || d.Told {
			return problem.Field("workspaces", "workspace %.80q is not as it can be", id)
		}
		slugs[w.Slug] = true
	}
	for id, d := range s.Deleted {
		if d.ID != id || d.Cell == "" || d.Epoch == 0 {
			return problem.Field("deleted", "deleted workspace %.80q is not as it can be", id)
		}
	}
	return nil
}

func (s *State) checkMoves() error {
	for n, m := range s.Moves {
		_, from := s.Cells[m.From]
		_, to := s.Cells[m.To]
		if m.Number != n || m.Phase == "" || m.Active() && (!from || !to) || m.Undecided() && s.Workspaces[m.Workspace].Cell != m.From {
			return problem.Field("moves", "move %d is not as it can be", n)
		}
	}
	return nil
}
