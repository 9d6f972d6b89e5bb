package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"parley/internal/problem"
	"parley/migration"
)

// Region is a place with an etcd of its own.
type Region struct {
	ID      string   `json:"id"`
	Etcd    []string `json:"etcd"` // host:port of the members
	Version uint64   `json:"version"`
	Created int64    `json:"created"` // µs
}

// Capacity is what a cell was built for; 0 = no limit.
type Capacity struct {
	Workspaces  int64   `json:"workspaces"`
	Connections int64   `json:"connections"`
	PostsPerS   float64 `json:"posts_per_s"`
}

// States of a cell.
const (
	CellActive   = "active"
	CellCordoned = "cordoned"
)

// Cell is a cell's record.
type Cell struct {
	ID       string   `json:"id"`
	Region   string   `json:"region"`
	State    string   `json:"state"`
	Capacity Capacity `json:"capacity"`
	Version  uint64   `json:"version"`
	Created  int64    `json:"created"`

	Labels    map[string]string `json:"labels,omitempty"`
	Protected bool              `json:"protected,omitempty"` // it can't be deleted
}

// States of a workspace.
const (
	WorkspaceCreating = "creating" // placed; its cell has not opened it yet
	WorkspaceActive   = "active"
	WorkspaceDeleting = "deleting" // nobody is let in; its cell has not said yet that it knows
)

// Workspace is a workspace with its placement.
type Workspace struct {
	ID           string   `json:"id"`
	Slug         string   `json:"slug"`
	Name         string   `json:"name"`
	HomeRegion   string   `json:"home_region"`
	Residency    []string `json:"residency,omitempty"`
	Pin          string   `json:"pin,omitempty"`
	AntiAffinity string   `json:"anti_affinity,omitempty"`
	State        string   `json:"state"`
	Cell         string   `json:"cell"`
	Epoch        uint64   `json:"epoch"`
	Generation   uint64   `json:"generation"`
	Version      uint64   `json:"version"`
	Created      int64    `json:"created"`

	Protected bool `json:"protected,omitempty"` // it can't be deleted
	Renamed   bool `json:"renamed,omitempty"`   // its cell has not heard its name yet
}

// Deleted is what is kept of a workspace that is being deleted, or was. Its cell has
// to hear of it, however late it comes back, and edges have to know it from one that
// they have not heard of yet, as long as a token of it can be good.
type Deleted struct {
	ID         string `json:"id"`
	Slug       string `json:"slug"`
	Name       string `json:"name"`
	Cell       string `json:"cell"`
	Epoch      uint64 `json:"epoch"` // above that of any order to open it
	Generation uint64 `json:"generation"`
	At         int64  `json:"at"`
	Told       bool   `json:"told"` // the cell has answered
}

// OperatorToken lets an operator in. The secret itself is nowhere.
type OperatorToken struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Hash    string `json:"hash"` // HashSecret of it
	Version uint64 `json:"version"`
	Created int64  `json:"created"`

	Scopes []Scope `json:"scopes,omitempty"` // none = all, as tokens had that were made before there were scopes
	Ends   int64   `json:"ends,omitempty"`   // µs; 0 = never
	Used   int64   `json:"used,omitempty"`   // µs: about when it was last
}

// HashSecret is what is kept of a token's secret. Secrets are random, so that a
// plain hash is enough.
func HashSecret(secret string) string {
	h := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(h[:])
}

// SigningKey signs users' tokens from NotBefore to NotAfter (µs).
type SigningKey struct {
	KID       string `json:"kid"`
	Seed      []byte `json:"seed"`             // private half of the Ed25519 key; none: it signs nothing here …
	Public    []byte `json:"public,omitempty"` // … but what it has signed counts. Empty if there is a seed, which yields it
	NotBefore int64  `json:"not_before"`
	NotAfter  int64  `json:"not_after"`
}

// Signs reports whether it may sign at a time.
func (k SigningKey) Signs(at int64) bool {
	return k.NotBefore <= at && at < k.NotAfter && len(k.Seed) > 0
}

// Audit is one record of the audit log.
type Audit struct {
	ID     string `json:"id"`
	At     int64  `json:"at"`
	Actor  string `json:"actor"`
	From   string `json:"from"`
	Action string `json:"action"`
	Object string `json:"object"`
	Index  uint64 `json:"index"`
}

// AuditMax is how many audit records are kept at least: months of an operators'
// team. They are cut a tenth at a time, so that an entry need not move them all.
const AuditMax = 100_000

// State is everything. It is not safe for concurrent use; what its methods return
// must not be changed.
type State struct {
	Index      uint64                    `json:"index"` // of the last entry applied
	Regions    map[string]Region         `json:"regions"`
	Cells      map[string]Cell           `json:"cells"`
	Workspaces map[string]Workspace      `json:"workspaces"`
	Deleted    map[string]Deleted        `json:"deleted,omitempty"`
	Tokens     map[string]OperatorToken  `json:"tokens"`
	Keys       map[string]SigningKey     `json:"keys"`
	Audits     []Audit                   `json:"audits"`          // oldest first
	Moves      map[uint64]migration.Move `json:"moves,omitempty"` // by number
	Policy     *Policy                   `json:"policy,omitempty"`

	// Derived from the rest by index, kept up by the appliers.
	slugs          map[string]string   // slug → workspace id
	hashes         map[string]string   // hash → token id
	creating       map[string]string   // workspace id → cell, of those that it has still to open, or to hear the name of
	pendingDeletes map[string]string   // workspace id → cell, of those in Deleted whose cell was not told
	placed         map[string]int      // cell → how many workspaces
	groups         map[string][]string // cell → anti-affinity groups; never changed in place
	latestMove     map[string]uint64   // workspace id → its newest move
}

// New is the state before the first entry.
func New() *State {
	s := &State{
		Regions: map[string]Region{}, Cells: map[string]Cell{}, Workspaces: map[string]Workspace{}, Deleted: map[string]Deleted{},
		Tokens: map[string]OperatorToken{}, Keys: map[string]SigningKey{}, Moves: map[uint64]migration.Move{},
	}
	s.buildIndexes()
	return s
}

// buildIndexes makes what is derived from the rest.
func (s *State) buildIndexes() {
	s.slugs = make(map[string]string, len(s.Workspaces))
	s.creating, s.placed, s.groups = map[string]string{}, map[string]int{}, map[string][]string{}
	for _, w := range s.Workspaces {
		s.indexWorkspace(w)
	}
	s.latestMove = map[string]uint64{}
	for n, m := range s.Moves {
		s.latestMove[m.Workspace] = max(s.latestMove[m.Workspace], n)
		if m.Undecided() { // its place in the new cell is taken already
			s.reserveSlot(m.To, s.Workspaces[m.Workspace].AntiAffinity)
		}
	}
	s.pendingDeletes = map[string]string{}
	for _, d := range s.Deleted {
		if !d.Told {
			s.pendingDeletes[d.ID] = d.Cell
		}
	}
	s.hashes = make(map[string]string, len(s.Tokens))
	for id, t := range s.Tokens {
		s.hashes[t.Hash] = id
	}
}

// indexWorkspace notes where a new workspace is.
func (s *State) indexWorkspace(w Workspace) {
	s.slugs[w.Slug] = w.ID
	if w.State == WorkspaceCreating || w.Renamed {
		s.creating[w.ID] = w.Cell
	}
	s.reserveSlot(w.Cell, w.AntiAffinity)
}

// reserveSlot takes a place in a cell, for a workspace of a group or of none.
func (s *State) reserveSlot(cell, group string) {
	s.placed[cell]++
	if group != "" {
		s.groups[cell] = append(slices.Clip(s.groups[cell]), group)
	}
}

// releaseSlot gives a place back.
func (s *State) releaseSlot(cell, group string) {
	if s.placed[cell]--; s.placed[cell] == 0 {
		delete(s.placed, cell)
	}
	if i := slices.Index(s.groups[cell], group); group != "" && i >= 0 {
		s.groups[cell] = slices.Delete(slices.Clone(s.groups[cell]), i, i+1)
		if len(s.groups[cell]) == 0 {
			delete(s.groups, cell)
		}
	}
}

// removeWorkspace forgets a workspace and where it was.
func (s *State) removeWorkspace(w Workspace) {
	delete(s.Workspaces, w.ID)
	delete(s.slugs, w.Slug)
	delete(s.creating, w.ID)
	s.releaseSlot(w.Cell, w.AntiAffinity)
}

// Clone is a copy that later entries don't change. Values are never changed in
// place, so that copying the maps is enough.
func (s *State) Clone() *State {
	return &State{
		Index: s.Index, Regions: maps.Clone(s.Regions), Cells: maps.Clone(s.Cells), Workspaces: maps.Clone(s.Workspaces), Deleted: maps.Clone(s.Deleted),
		Tokens: maps.Clone(s.Tokens), Keys: maps.Clone(s.Keys), Audits: slices.Clone(s.Audits),
		slugs: maps.Clone(s.slugs), hashes: maps.Clone(s.hashes), creating: maps.Clone(s.creating), pendingDeletes: maps.Clone(s.pendingDeletes),
		placed: maps.Clone(s.placed), groups: maps.Clone(s.groups), Moves: maps.Clone(s.Moves), latestMove: maps.Clone(s.latestMove), Policy: s.Policy,
	}
}

// Initialised reports whether the first entry is in.
func (s *State) Initialised() bool { return len(s.Keys) > 0 }

// Workspace finds a workspace by id or slug.
func (s *State) Workspace(name string) (Workspace, error) {
	if w, ok := s.Workspaces[name]; ok {
		return w, nil
	}
	if w, ok := s.Workspaces[s.slugs[name]]; ok {
		return w, nil
	}
	return Workspace{}, problem.New(problem.NotFound, "there is no workspace %q", name)
}

// Operator is the token that a secret belongs to.
func (s *State) Operator(secret string) (OperatorToken, bool) {
	t, ok := s.Tokens[s.hashes[HashSecret(secret)]]
	return t, ok && secret != ""
}

// Key is the key that signs at a time: of several, the one begun last.
func (s *State) Key(at int64) (SigningKey, bool) {
	var best SigningKey
	for _, k := range s.Keys {
		if k.Signs(at) && (best.KID == "" || k.NotBefore > best.NotBefore) {
			best = k
		}
	}
	return best, best.KID != ""
}

// PlacedIn counts a cell's workspaces and names their anti-affinity groups.
func (s *State) PlacedIn(cell string) (n int, groups []string) {
	return s.placed[cell], slices.Sorted(slices.Values(s.groups[cell]))
}

// Creating is the workspaces that a cell has still to open, or to hear the name of, by id.
func (s *State) Creating(cell string) []Workspace {
	var out []Workspace
	for id, in := range s.creating {
		if in == cell {
			out = append(out, s.Workspaces[id])
		}
	}
	slices.SortFunc(out, func(a, b Workspace) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// Owed is the deleted workspaces that a cell has still to hear of, by id; none for a
// cell that is not here, since nobody knows where it is.
func (s *State) Owed(cell string) []Deleted {
	if _, ok := s.Cells[cell]; !ok {
		return nil
	}
	var out []Deleted
	for id, in := range s.pendingDeletes {
		if in == cell {
			out = append(out, s.Deleted[id])
		}
	}
	slices.SortFunc(out, func(a, b Deleted) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// Sorted is a map's values after a key, by key, at most limit. Of a large map and
// a small limit it keeps no more keys than twice the limit.
func Sorted[K cmp.Ordered, V any](m map[K]V, after K, limit int) []V {
	if limit <= 0 {
		return nil
	}
	keys := make([]K, 0, min(2*limit, len(m)))
	for k := range m {
		if k <= after {
			continue
		}
		if len(keys) == 2*limit {
			slices.Sort(keys)
			keys = keys[:limit]
		}
		keys = append(keys, k)
	}
	slices.Sort(keys)
	keys = keys[:min(limit, len(keys))]
	out := make([]V, len(keys))
	for i, k := range keys {
		out[i] = m[k]
	}
	return out
}

// validName is the form of ids and slugs that people give.
func validName(field, s string) error {
	const maxLen = 40
	if l := len(s); l < 1 || l > maxLen || strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" || s[0] == '-' {
		return problem.Field(field, "%q must have 1 to %d lower-case letters, digits and -", s, maxLen)
	}
	return nil
}

// validText is the form of names that people read: a control character would
// break a table, or a terminal.
func validText(field, s string, minLen int) error {
	if n := utf8.RuneCountInString(s); n < minLen || n > nameRunesMax || !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) {
		return problem.Field(field, "must have %d to %d characters, none of them a control character", minLen, nameRunesMax)
	}
	return nil
}
