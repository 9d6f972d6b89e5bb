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
	"parley/internal/wire/cellapi"
	"parley/migration"
)

// Region is a location with its own etcd cluster.
type Region struct {
	ID      string   `json:"id"`
	Etcd    []string `json:"etcd"` // host:port of the members
	Version uint64   `json:"version"`
	Created int64    `json:"created"` // µs

	OnMachines bool `json:"on_machines,omitempty"` // Etcd lists separate clusters; see Registry
}

// Capacity is the load that a cell is provisioned for. Zero means no limit.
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

// Cell is the control plane's record of a cell.
type Cell struct {
	ID       string   `json:"id"`
	Region   string   `json:"region"`
	State    string   `json:"state"`
	Capacity Capacity `json:"capacity"`
	Version  uint64   `json:"version"`
	Created  int64    `json:"created"`

	Labels    map[string]string `json:"labels,omitempty"`
	Protected bool              `json:"protected,omitempty"` // deletion protection
	Store     string            `json:"store,omitempty"`     // ID of the cell's data store; empty until the cell reports it
	Embedded  bool              `json:"embedded,omitempty"`  // the cell has reported that all its data is in its data directory
	Rollback  int64             `json:"rollback,omitempty"`  // ID of the store's latest rollback that has been handled
	Discard   string            `json:"discard,omitempty"`   // a damaged store that the cell must replace with an empty one

	Replicas             int    `json:"replicas,omitempty"`               // how many processes should run it; 0 if unknown
	StoresVersion        uint64 `json:"stores_version,omitempty"`         // see Declared
	AppliedStoresVersion uint64 `json:"applied_stores_version,omitempty"` // the latest that all replicas have run
}

// RetiredCell lists the stores of the lost cells that were removed under one name. They must never
// serve again.
type RetiredCell struct {
	Region string   `json:"region"`
	Stores []string `json:"stores"`
}

// States of a workspace.
const (
	WorkspaceCreating = "creating" // placed; its cell has not opened it yet
	WorkspaceActive   = "active"
	WorkspaceDeleting = "deleting" // access is blocked; the cell has not acknowledged the deletion yet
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

	Protected bool `json:"protected,omitempty"` // deletion protection
	Renamed   bool `json:"renamed,omitempty"`   // the cell has not applied the new name yet
	// NoStandby records that an operator chose the policy none. Older builds drop it.
	NoStandby bool `json:"no_standby,omitempty"`

	Limits Limits `json:"limits,omitzero"`
}

// Deleted is the tombstone of a workspace. It lets the leader deliver the deletion however long the
// cell is unavailable. It also lets edges distinguish a deleted workspace from one whose route has
// not arrived yet, for as long as any of its tokens can be valid.
type Deleted struct {
	ID         string `json:"id"`
	Slug       string `json:"slug"`
	Name       string `json:"name"`
	Cell       string `json:"cell"`
	Epoch      uint64 `json:"epoch"` // higher than the epoch of any open command
	Generation uint64 `json:"generation"`
	At         int64  `json:"at"`
	Told       bool   `json:"told"` // the cell has acknowledged the deletion
	Timeline   uint64 `json:"timeline,omitempty"`
	Limits     Limits `json:"limits,omitzero"` // for a restore from a backup
}

// OperatorToken authenticates an operator. Only a hash of the secret is stored.
type OperatorToken struct {
	ID      string `json:"id"`
	Name    string `json:"name"`
	Hash    string `json:"hash"` // see HashSecret
	Version uint64 `json:"version"`
	Created int64  `json:"created"`

	Scopes []Scope `json:"scopes,omitempty"` // empty = all, for tokens that predate scopes
	Ends   int64   `json:"ends,omitempty"`   // expiry in Unix µs; 0 = never
	Used   int64   `json:"used,omitempty"`   // approximate last use in Unix µs
}

// HashSecret returns the stored hash of a token's secret. Secrets are random, so an unsalted hash
// is sufficient.
func HashSecret(secret string) string {
	h := sha256.Sum256([]byte(secret))
	return hex.EncodeToString(h[:])
}

// SigningKey signs users' tokens from NotBefore to NotAfter (µs).
type SigningKey struct {
	KID       string `json:"kid"`
	Seed      []byte `json:"seed"`             // Ed25519 private key seed; if empty, the key can only verify
	Public    []byte `json:"public,omitempty"` // empty if Seed is set, because it is derived from the seed
	NotBefore int64  `json:"not_before"`
	NotAfter  int64  `json:"not_after"`
	// Retired means that others may have the private key, so that only the tokens in Issued are valid.
	Retired bool `json:"retired,omitempty"`
	// Issued lacks the tokens that older builds have signed, and may lack those that have expired.
	Issued []IssuedToken `json:"issued,omitempty"`
}

// Signs reports whether the key can sign at the given time.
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

// AuditMax is the minimum number of audit records retained, enough for months of operator activity.
// Records are trimmed in batches of one tenth to avoid shifting the slice on every entry.
const AuditMax = 100_000

// State is the complete replicated state. It is not safe for concurrent use, and callers must not
// modify the values that its methods return.
type State struct {
	Index      uint64                    `json:"index"` // Raft index of the last applied entry
	Regions    map[string]Region         `json:"regions"`
	Cells      map[string]Cell           `json:"cells"`
	Workspaces map[string]Workspace      `json:"workspaces"`
	Deleted    map[string]Deleted        `json:"deleted,omitempty"`
	Tokens     map[string]OperatorToken  `json:"tokens"`
	Keys       map[string]SigningKey     `json:"keys"`
	Audits     []Audit                   `json:"audits"`          // oldest first
	Moves      map[uint64]migration.Move `json:"moves,omitempty"` // by number
	Policy     *Policy                   `json:"policy,omitempty"`
	Restore    *Restore                  `json:"restore,omitempty"`
	Cluster    Cluster                   `json:"cluster,omitzero"`
	Retired    map[string]RetiredCell    `json:"retired,omitempty"` // by cell; replaced, never modified in place

	Replication map[string]Replication `json:"replication,omitempty"` // by workspace ID

	StandbyMoves []StandbyMove `json:"standby_moves,omitempty"` // oldest first

	Restores map[uint64]WorkspaceRestore `json:"restores,omitempty"` // restores from backups, by number

	Machines        map[string]Machine     `json:"machines,omitempty"`         // by name
	RemovedMachines []string               `json:"removed_machines,omitempty"` // names and control node IDs; replaced, never modified in place
	RemovedEdges    []string               `json:"removed_edges,omitempty"`    // edge IDs of those with a control node; likewise
	MayRejoin       []string               `json:"may_rejoin,omitempty"`       // those that were absent from a scaling group; likewise
	JoinTokens      map[string]JoinToken   `json:"join_tokens,omitempty"`
	Shared          map[string]SharedValue `json:"shared,omitempty"`

	RevokedTokens map[string]RevokedToken `json:"revoked_tokens,omitempty"` // by ID; replaced, never modified in place
	RevokedAt     int64                   `json:"revoked_at,omitempty"`     // time of the last entry that changed RevokedTokens

	// The leader records these in Note entries; see IntegrityBody.
	Checkpoints   map[string]cellapi.Checkpoint `json:"checkpoints,omitempty"`   // by cell
	Scrubs        map[string]Scrub              `json:"scrubs,omitempty"`        // by cell
	Verifications map[string]Verifications      `json:"verifications,omitempty"` // by workspace ID

	Health Health `json:"health,omitzero"`
	Zones  Zones  `json:"zones,omitzero"`

	// Secondary indexes, built by buildIndexes and maintained by the appliers.
	slugs          map[string]string   // slug → workspace id
	hashes         map[string]string   // hash → token id
	creating       map[string]string   // workspace ID → cell that has yet to open or rename it
	pendingDeletes map[string]string   // workspace ID → cell that has yet to acknowledge its deletion
	placed         map[string]int      // cell → number of primaries, standbys and move targets
	groups         map[string][]string // cell → anti-affinity groups; never changed in place
	latestMove     map[string]uint64   // workspace ID → number of its most recent move
	activeMoves    map[string][]uint64 // workspace ID → numbers of its active moves, ascending; never changed in place
}

// New returns an empty state.
func New() *State {
	s := &State{
		Regions: map[string]Region{}, Cells: map[string]Cell{}, Workspaces: map[string]Workspace{}, Deleted: map[string]Deleted{},
		Tokens: map[string]OperatorToken{}, Keys: map[string]SigningKey{}, Moves: map[uint64]migration.Move{},
		Replication: map[string]Replication{}, Restores: map[uint64]WorkspaceRestore{},
		Machines: map[string]Machine{}, JoinTokens: map[string]JoinToken{}, Shared: map[string]SharedValue{},
		Checkpoints: map[string]cellapi.Checkpoint{}, Scrubs: map[string]Scrub{}, Verifications: map[string]Verifications{},
	}
	s.buildIndexes()
	return s
}

// buildIndexes rebuilds the secondary indexes.
func (s *State) buildIndexes() {
	s.slugs = make(map[string]string, len(s.Workspaces))
	s.creating, s.placed, s.groups = map[string]string{}, map[string]int{}, map[string][]string{}
	for _, w := range s.Workspaces {
		s.indexWorkspace(w)
	}
	for id, r := range s.Replication {
		for _, cell := range r.StandbyCells() {
			s.reserveSlot(cell, s.Workspaces[id].AntiAffinity)
		}
	}
	s.latestMove, s.activeMoves = map[string]uint64{}, map[string][]uint64{}
	for n, m := range s.Moves {
		s.putMove(m)
		s.latestMove[m.Workspace] = max(s.latestMove[m.Workspace], n)
		if m.Undecided() && !m.Swap { // the move holds a slot in the target cell
			s.reserveSlot(m.To, s.Workspaces[m.Workspace].AntiAffinity)
		}
	}
	s.indexRestores()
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

// indexWorkspace adds w to the secondary indexes.
func (s *State) indexWorkspace(w Workspace) {
	s.slugs[w.Slug] = w.ID
	if w.State == WorkspaceCreating || w.Renamed {
		s.creating[w.ID] = w.Cell
	}
	s.reserveSlot(w.Cell, w.AntiAffinity)
}

// reserveSlot counts a workspace and its anti-affinity group, if any, against a cell.
func (s *State) reserveSlot(cell, group string) {
	s.placed[cell]++
	if group != "" {
		s.groups[cell] = append(slices.Clip(s.groups[cell]), group)
	}
}

// releaseSlot undoes reserveSlot.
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

// removeWorkspace removes w from the state and releases its slot.
func (s *State) removeWorkspace(w Workspace) {
	delete(s.Workspaces, w.ID)
	delete(s.slugs, w.Slug)
	delete(s.creating, w.ID)
	s.releaseSlot(w.Cell, w.AntiAffinity)
}

// Clone returns a copy that later entries do not affect. Values are never modified in place, so
// shallow copies of the maps are sufficient.
func (s *State) Clone() *State {
	return &State{
		Index: s.Index, Regions: maps.Clone(s.Regions), Cells: maps.Clone(s.Cells), Workspaces: maps.Clone(s.Workspaces), Deleted: maps.Clone(s.Deleted),
		Tokens: maps.Clone(s.Tokens), Keys: maps.Clone(s.Keys), Audits: slices.Clone(s.Audits),
		slugs: maps.Clone(s.slugs), hashes: maps.Clone(s.hashes), creating: maps.Clone(s.creating), pendingDeletes: maps.Clone(s.pendingDeletes),
		placed: maps.Clone(s.placed), groups: maps.Clone(s.groups), Moves: maps.Clone(s.Moves), latestMove: maps.Clone(s.latestMove), Policy: s.Policy,
		Restore: s.Restore, Cluster: s.Cluster, Retired: s.Retired, Zones: s.Zones,
		StandbyMoves: slices.Clone(s.StandbyMoves),
		Replication:  maps.Clone(s.Replication), Restores: maps.Clone(s.Restores), activeMoves: maps.Clone(s.activeMoves),
		Machines: maps.Clone(s.Machines), RemovedMachines: s.RemovedMachines, JoinTokens: maps.Clone(s.JoinTokens), Shared: maps.Clone(s.Shared),
		RemovedEdges: s.RemovedEdges, MayRejoin: s.MayRejoin, RevokedTokens: s.RevokedTokens, RevokedAt: s.RevokedAt, Health: s.Health,
		Checkpoints: maps.Clone(s.Checkpoints), Scrubs: maps.Clone(s.Scrubs), Verifications: maps.Clone(s.Verifications),
	}
}

// Initialised reports whether the Initialise entry has been applied.
func (s *State) Initialised() bool { return len(s.Keys) > 0 }

// Workspace finds a workspace by id or slug.
func (s *State) Workspace(name string) (Workspace, error) {
	if w, ok := s.Workspaces[name]; ok {
		return w, nil
	}
	if w, ok := s.Workspaces[s.slugs[name]]; ok {
		return w, nil
	}
	return Workspace{}, problem.New(problem.NotFound, "workspace %q not found", name)
}

// Operator returns the operator token with the given secret.
func (s *State) Operator(secret string) (OperatorToken, bool) {
	t, ok := s.Tokens[s.hashes[HashSecret(secret)]]
	return t, ok && secret != ""
}

// Key returns the signing key to use at the given time. If several are valid, it returns the one
// with the latest NotBefore.
func (s *State) Key(at int64) (SigningKey, bool) {
	var best SigningKey
	for _, k := range s.Keys {
		if k.Signs(at) && (best.KID == "" || k.NotBefore > best.NotBefore) {
			best = k
		}
	}
	return best, best.KID != ""
}

// PlacedIn returns the number of workspaces in a cell, including standbys, and their anti-affinity groups.
func (s *State) PlacedIn(cell string) (n int, groups []string) {
	return s.placed[cell], slices.Sorted(slices.Values(s.groups[cell]))
}

// Creating returns the workspaces that a cell has yet to open or rename, sorted by ID.
func (s *State) Creating(cell string) []Workspace {
	var out []Workspace
	for id, in := range s.creating {
		if in == cell && !s.Replication[id].Opening() { // only the assignment may open a promoted copy
			out = append(out, s.Workspaces[id])
		}
	}
	slices.SortFunc(out, func(a, b Workspace) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// Owed returns the deletions that a cell has yet to acknowledge, sorted by ID. It returns nil for
// an unknown cell, which the leader cannot contact.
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

// Sorted returns up to limit values whose keys are greater than after, in key order. It buffers at
// most 2*limit keys, regardless of the size of the map.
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

// validName validates an operator-supplied ID or slug.
func validName(field, s string) error {
	const maxLen = 40
	if l := len(s); l < 1 || l > maxLen || strings.Trim(s, "abcdefghijklmnopqrstuvwxyz0123456789-") != "" || s[0] == '-' {
		return problem.Field(field, "%q must consist of 1 to %d lowercase letters, digits and hyphens", s, maxLen)
	}
	return nil
}

// validText validates a display name. Control characters are rejected because they would corrupt
// tables and terminals.
func validText(field, s string, minLen int) error {
	if n := utf8.RuneCountInString(s); n < minLen || n > nameRunesMax || !utf8.ValidString(s) || strings.ContainsFunc(s, unicode.IsControl) {
		return problem.Field(field, "must have %d to %d characters and no control characters", minLen, nameRunesMax)
	}
	return nil
}
