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

// SnapshotVersion is the highest format version that Read accepts. A snapshot is one line of JSON
// followed by a line with its hex SHA-256. Write uses the version of 0.3.0 unless the state has retired
// keys, a drain, a paused evacuation or a replacement during a move, so that 0.3.0 rejects a snapshot only if it would misread it.
// What Note entries record does not count, because the leader records it again after an upgrade.
const (
	SnapshotVersion        = 11
	snapshotWithoutRetired = 10
	oldestSnapshotVersion  = 1
)

type snapshot struct {
	V     int    `json:"v"`
	State *State `json:"state"`
}

// Write writes a snapshot of the state to w.
func (s *State) Write(w io.Writer) error {
	h := sha256.New()
	v := snapshotWithoutRetired
	if s != nil && (s.hasRetiredKeys() || s.Health.Pause != nil || s.Health.HasPlannedDrains() || s.replacesDuringMove()) {
		v = SnapshotVersion
	}
	if err := json.NewEncoder(io.MultiWriter(w, h)).Encode(snapshot{V: v, State: s}); err != nil {
		return err
	}
	_, err := io.WriteString(w, hex.EncodeToString(h.Sum(nil))+"\n")
	return err
}

// Read parses a snapshot produced by Write. It rejects a corrupt or inconsistent snapshot, because
// a state that violates an invariant would stop every node that applies the next entry.
func Read(r io.Reader) (*State, error) {
	br := bufio.NewReader(r)
	h := sha256.New()
	line := io.TeeReader(&firstLine{r: br}, h)
	snap := snapshot{State: New()}
	d := json.NewDecoder(line)
	if err := d.Decode(&snap); err != nil {
		return nil, invalidSnapshot(err, "not a control plane snapshot")
	}
	if snap.V < oldestSnapshotVersion || snap.V > SnapshotVersion {
		return nil, problem.New(problem.Unsupported, "unsupported snapshot version %d; this build supports %d to %d", snap.V, oldestSnapshotVersion, SnapshotVersion)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, invalidSnapshot(err, "the snapshot has unexpected data after the state")
	}
	const checksumLen = int64(2*sha256.Size + len("\n"))
	sum, err := io.ReadAll(io.LimitReader(br, checksumLen+1))
	if err != nil {
		return nil, invalidSnapshot(err, "cannot read the snapshot checksum")
	}
	if string(sum) != hex.EncodeToString(h.Sum(nil))+"\n" {
		return nil, invalidSnapshot(nil, "the snapshot is corrupt or truncated: checksum mismatch")
	}
	if snap.State == nil {
		return nil, invalidSnapshot(nil, "the snapshot contains no state")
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

// firstLine reads up to and including the first newline.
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
	b, _ := l.r.Peek(min(l.r.Buffered(), len(p))) // cannot fail for buffered bytes
	n := copy(p, b)
	for i, c := range p[:n] {
		if c == '\n' {
			n, l.ended = i+1, true
			break
		}
	}
	return l.r.Discard(n)
}

// initMaps allocates the maps that a snapshot may omit.
func (s *State) initMaps() {
	initMap(&s.Regions)
	initMap(&s.Cells)
	initMap(&s.Workspaces)
	initMap(&s.Deleted)
	initMap(&s.Tokens)
	initMap(&s.Keys)
	initMap(&s.Moves)
	initMap(&s.Replication)
	initMap(&s.Restores)
	initMap(&s.Machines)
	initMap(&s.JoinTokens)
	initMap(&s.Shared)
	initMap(&s.Checkpoints)
	initMap(&s.Scrubs)
	initMap(&s.Verifications)
}

func initMap[K comparable, V any](m *map[K]V) {
	if *m == nil {
		*m = map[K]V{}
	}
}

// check verifies the invariants that the appliers maintain.
func (s *State) check() error {
	hashes := map[string]bool{}
	for id, r := range s.Regions {
		if r.ID != id || len(r.Etcd) == 0 && !r.OnMachines {
			return problem.Field("regions", "invalid record for region %.80q", id)
		}
	}
	for id, c := range s.Cells {
		if _, ok := s.Regions[c.Region]; !ok || c.ID != id {
			return problem.Field("cells", "invalid record for cell %.80q", id)
		}
	}
	if err := errors.Join(s.checkWorkspaces(), s.checkMoves(), s.checkReplication()); err != nil {
		return err
	}
	for id, t := range s.Tokens {
		if t.ID != id || t.Hash == "" || hashes[t.Hash] {
			return problem.Field("tokens", "invalid record for operator token %.80q", id)
		}
		hashes[t.Hash] = true
	}
	for id, k := range s.Keys {
		if k.KID != id || validKey(k) != nil {
			return problem.Field("keys", "invalid record for signing key %.80q", id)
		}
	}
	return nil
}

func (s *State) checkWorkspaces() error {
	slugs := map[string]bool{}
	for id, w := range s.Workspaces {
		d, deleted := s.Deleted[id]
		if _, ok := s.Cells[w.Cell]; !ok || w.ID != id || slugs[w.Slug] || deleted != (w.State == WorkspaceDeleting) || d.Told {
			return problem.Field("workspaces", "invalid record for workspace %.80q", id)
		}
		slugs[w.Slug] = true
	}
	for id, d := range s.Deleted {
		if d.ID != id || d.Cell == "" || d.Epoch == 0 {
			return problem.Field("deleted", "invalid record for deleted workspace %.80q", id)
		}
	}
	return nil
}

func (s *State) checkMoves() error {
	for n, m := range s.Moves {
		_, from := s.Cells[m.From]
		_, to := s.Cells[m.To]
		if m.Number != n || m.Phase == "" || m.Active() && (!from || !to) || m.Undecided() && s.Workspaces[m.Workspace].Cell != m.From {
			return problem.Field("moves", "invalid record for move %d", n)
		}
	}
	return nil
}
