package state

import (
	"bytes"
	"cmp"
	"crypto/ed25519"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"parley/internal/auth/token"
	"parley/internal/ids"
	"parley/internal/problem"
)

// applier applies one entry to the state, or rejects it and leaves the state unchanged. It returns
// the object field of the audit record: the object's ID, plus the outcome if the entry type does
// not imply it.
//
// That text is part of the replicated state. Rewording it makes nodes on different versions store
// different audit records for the same entry.
type applier func(s *State, index uint64, e Entry) (object string, err error)

func appliers() map[Type]applier {
	all := map[Type]applier{
		Initialise: withBody(initialise), CreateRegion: withBody(createRegion), UpdateRegion: withBody(updateRegion), DeleteRegion: withBody(deleteRegion),
		CreateCell: withBody(createCell), DefineCell: withBody(createCell), UpdateCell: withBody(updateCell), SetCellState: withBody(setCellState), DeleteCell: withBody(deleteCell),
		CreateWorkspace: withBody(createWorkspace), GuardWorkspace: withBody(createWorkspace), UpdateWorkspace: withBody(updateWorkspace), Activate: withBody(activate),
		UpdateLimits: withBody(updateWorkspace), DeleteWorkspace: withBody(deleteWorkspace), WorkspaceGone: withBody(workspaceGone),
		BeginMove: withBody(beginMove), AheadMove: withBody(beginMove), AdvanceMove: withBody(advanceMove), DropMove: withBody(dropMove), TuneMove: withBody(tuneMove),
		SetPolicy: withBody(setPolicy), HaltPolicy: withBody(haltPolicy),
		CreateToken: withBody(createToken), LimitToken: withBody(createToken), TokensUsed: withBody(tokensUsed), RevokeToken: withBody(revokeToken), AddKey: withBody(addKey), DropKey: withBody(dropKey),
		Note: withBody(note), RetireKeys: withBody(retireKeys), PauseEvacuation: withBody(pauseEvacuation),
	}
	maps.Copy(all, restoreAppliers())
	maps.Copy(all, storeAppliers())
	maps.Copy(all, standbyAppliers())
	maps.Copy(all, concurrentAppliers())
	maps.Copy(all, machineAppliers())
	maps.Copy(all, drainAppliers())
	maps.Copy(all, workspaceRestoreAppliers())
	all[ChangeStandby] = recordingStandbyMoves(all[ChangeStandby])
	return all
}

func withBody[B any](do func(s *State, index uint64, at int64, body B) (string, error)) applier {
	return func(s *State, index uint64, e Entry) (string, error) {
		var body B
		d := json.NewDecoder(bytes.NewReader(e.Body))
		if err := d.Decode(&body); err != nil {
			return "", problem.Wrap(err, problem.Invalid, "cannot decode entry body")
		}
		return do(s, index, e.At, body)
	}
}

// Apply applies the entry at the given Raft index. A rejected entry only advances the index, and
// every node rejects the same entries.
func (s *State) Apply(index uint64, e Entry) error {
	do, ok := appliers()[e.Type]
	if !ok {
		return ErrUnknownEntry
	}
	s.Index = index
	object, err := do(s, index, e)
	if err != nil {
		return err
	}
	s.deleteOrphanedDrains()
	if e.Audit != "" {
		action := string(e.Type)
		if e.Type == Note {
			action, object, _ = strings.Cut(object, " ")
		}
		s.Audits = append(s.Audits, Audit{ID: e.Audit, At: e.At, Actor: e.Actor, From: e.From, Action: action, Object: object, Index: index})
		if over := len(s.Audits) - AuditMax; over >= AuditMax/10 {
			s.Audits = slices.Delete(s.Audits, 0, over)
		}
	}
	return nil
}

func initialise(s *State, index uint64, at int64, b InitBody) (string, error) {
	if s.Initialised() {
		return "", problem.New(problem.Conflict, "the control plane is already initialized")
	}
	if err := validKey(b.Key); err != nil { // validate before adding the token, so that the entry is atomic
		return "", err
	}
	if _, err := createToken(s, index, at, b.Token); err != nil {
		return "", err
	}
	return addKey(s, index, at, b.Key)
}

// Limits on a region's etcd endpoints: the largest practical cluster and the longest host:port.
const (
	etcdMembersMax = 9
	addrBytesMax   = 253 + len(":65535")
)

func createRegion(s *State, index uint64, at int64, r Region) (string, error) {
	if err := validName("region.id", r.ID); err != nil {
		return "", err
	}
	if _, ok := s.Regions[r.ID]; ok {
		return "", problem.New(problem.Conflict, "region %s already exists", r.ID)
	}
	if err := validEtcd("region.etcd_endpoints", r.Etcd); err != nil {
		return "", err
	}
	r.Version, r.Created = index, at
	s.Regions[r.ID] = r
	return r.ID, nil
}

func validEtcd(field string, members []string) error {
	if n := len(members); n < 1 || n > etcdMembersMax {
		return problem.Field(field, "must list 1 to %d members", etcdMembersMax)
	}
	for i, member := range members {
		host, port, err := net.SplitHostPort(member)
		if _, bad := strconv.ParseUint(port, 10, 16); err != nil || bad != nil || host == "" || len(member) > addrBytesMax {
			return problem.Field(fmt.Sprintf("%s[%d]", field, i), "%.80q must be host:port", member)
		}
	}
	return nil
}

// deleteRegion deletes a region that no cell or workspace refers to.
func deleteRegion(s *State, _ uint64, _ int64, b DeleteBody) (string, error) {
	r, ok := s.Regions[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "region %q not found", b.ID)
	}
	if err := checkVersion(b.Expected, r.Version); err != nil {
		return "", err
	}
	if err := s.regionInUse(b.ID); err != nil {
		return "", err
	}
	if s.hasRolesIn(b.ID) {
		return "", problem.New(problem.Conflict, "region %s has machines; remove them first, and see: parley node list", b.ID)
	}
	delete(s.Regions, b.ID)
	return b.ID, nil
}

func createCell(s *State, index uint64, at int64, c Cell) (string, error) {
	if err := validName("cell.id", c.ID); err != nil {
		return "", err
	}
	if _, ok := s.Cells[c.ID]; ok {
		return "", problem.New(problem.Conflict, "cell %s already exists", c.ID)
	}
	if _, ok := s.Regions[c.Region]; !ok {
		return "", problem.Field("cell.region", "region %q not found", c.Region)
	}
	if err := c.Capacity.check("cell.capacity"); err != nil {
		return "", err
	}
	if err := validLabels("cell.labels", c.Labels); err != nil {
		return "", err
	}
	c.State, c.Version, c.Created = CellActive, index, at
	s.Cells[c.ID] = c
	return c.ID, nil
}

func setCellState(s *State, index uint64, _ int64, b CellStateBody) (string, error) {
	c, ok := s.Cells[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "cell %q not found", b.ID)
	}
	if err := checkVersion(b.Expected, c.Version); err != nil {
		return "", err
	}
	if b.State != CellActive && b.State != CellCordoned {
		return "", problem.Field("state", "must be %s or %s", CellActive, CellCordoned)
	}
	c.State, c.Version = b.State, index
	s.Cells[b.ID] = c
	return b.ID + " " + b.State, nil
}

// deleteCell deletes a cell that has no workspaces.
func deleteCell(s *State, index uint64, at int64, b DeleteBody) (string, error) {
	c, ok := s.Cells[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "cell %q not found", b.ID)
	}
	if err := checkVersion(b.Expected, c.Version); err != nil {
		return "", err
	}
	if c.Protected {
		return "", problem.New(problem.Conflict, "cell %s is protected from deletion; first run: parley cell update %s --protected=false", b.ID, b.ID)
	}
	if s.Machines[b.ID].HasCell() {
		return "", problem.New(problem.Conflict, "cell %s belongs to a machine; to remove both, run: parley node remove %[1]s", b.ID)
	}
	if err := s.cellInUse(b.ID); err != nil {
		return "", err
	}
	delete(s.Cells, b.ID)
	delete(s.placed, b.ID)
	delete(s.groups, b.ID)
	s.dropDeclaration(c, index, at)
	return b.ID, nil
}

func checkVersion(expected, version uint64) error {
	if expected != 0 && expected != version {
		return problem.New(problem.Precond, "version is %d, expected %d: the object was modified; read it again and retry", version, expected)
	}
	return nil
}

// Limits on operator-supplied workspace fields.
const (
	nameRunesMax = 80
	residencyMax = 32
)

func createWorkspace(s *State, index uint64, at int64, w Workspace) (string, error) {
	if !ids.Valid(ids.Workspace, w.ID) {
		return "", problem.Field("workspace.id", "%q is not a valid ID", w.ID)
	}
	if err := cmp.Or(validName("workspace.slug", w.Slug), s.checkNotRestoring(w.Slug)); err != nil {
		return "", err
	}
	if _, ok := s.slugs[w.Slug]; ok {
		return "", problem.New(problem.Conflict, "a workspace with slug %s already exists", w.Slug)
	}
	if _, ok := s.Workspaces[w.ID]; ok {
		return "", problem.New(problem.Conflict, "workspace %s already exists", w.ID)
	}
	if _, ok := s.Deleted[w.ID]; ok {
		return "", problem.New(problem.Conflict, "workspace %s was deleted", w.ID)
	}
	if _, ok := s.Regions[w.HomeRegion]; !ok {
		return "", problem.Field("workspace.home_region", "region %.80q not found", w.HomeRegion)
	}
	if err := s.validateWorkspace(w); err != nil {
		return "", err
	}
	if err := s.checkPlacement(w); err != nil {
		return "", err
	}
	w.State, w.Epoch, w.Generation, w.Version, w.Created = WorkspaceCreating, 1, 1, index, at
	s.Workspaces[w.ID] = w
	s.indexWorkspace(w)
	if w.Limits != (Limits{}) {
		return w.ID + " " + w.Limits.auditText(), nil
	}
	return w.ID, nil
}

// validateWorkspace validates the operator-supplied fields of w.
func (s *State) validateWorkspace(w Workspace) error {
	if err := validText("workspace.name", w.Name, 1); err != nil {
		return err
	}
	if err := validText("workspace.anti_affinity", w.AntiAffinity, 0); err != nil {
		return err
	}
	if len(w.Residency) > residencyMax {
		return problem.Field("workspace.residency", "must list at most %d regions", residencyMax)
	}
	for i, r := range w.Residency {
		if _, ok := s.Regions[r]; !ok {
			return problem.Field(fmt.Sprintf("workspace.residency[%d]", i), "region %.80q not found", r)
		}
	}
	return nil
}

// checkPlacement verifies that the chosen cell can still accept w. Placement runs before the entry
// is appended to the log, so concurrent decisions can conflict. A conflict is an Unavailable error,
// which tells the caller to run placement again.
func (s *State) checkPlacement(w Workspace) error {
	c, ok := s.Cells[w.Cell]
	n, groups := s.placed[w.Cell], s.groups[w.Cell]
	switch {
	case !ok || c.State != CellActive || c.Discard != "":
		return problem.New(problem.Unavailable, "cell %q is not accepting workspaces; try again", w.Cell)
	case w.Pin != "" && w.Pin != w.Cell:
		return problem.Field("workspace.pin", "the workspace is pinned to %.80q, not to %q", w.Pin, w.Cell)
	case c.Capacity.Workspaces > 0 && int64(n) >= c.Capacity.Workspaces:
		return problem.New(problem.Unavailable, "cell %q has become full; try again", w.Cell)
	case w.AntiAffinity != "" && slices.Contains(groups, w.AntiAffinity):
		return problem.New(problem.Unavailable, "cell %q now has another workspace of anti-affinity group %q; try again", w.Cell, w.AntiAffinity)
	}
	return nil
}

func activate(s *State, index uint64, _ int64, b ActivateBody) (string, error) {
	w, ok := s.Workspaces[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "workspace %q not found", b.ID)
	}
	if w.Epoch != b.Epoch {
		return "", problem.New(problem.Conflict, "epoch is %d, expected %d", w.Epoch, b.Epoch)
	}
	if w.State == WorkspaceDeleting {
		return "", problem.New(problem.Conflict, "workspace %s is being deleted", b.ID)
	}
	if w.State == WorkspaceActive && !w.Renamed {
		return b.ID, nil
	}
	w.State, w.Renamed, w.Version = WorkspaceActive, false, index
	s.Workspaces[b.ID] = w
	delete(s.creating, b.ID)
	return b.ID, nil
}

func createToken(s *State, index uint64, at int64, t OperatorToken) (string, error) {
	if err := validText("name", t.Name, 1); err != nil {
		return "", err
	}
	if err := t.validateLimits(at); err != nil {
		return "", err
	}
	if t.ID == "" || t.Hash == "" {
		return "", problem.Field("token", "must have an ID and a hash")
	}
	if _, ok := s.Tokens[t.ID]; ok {
		return "", problem.New(problem.Conflict, "operator token %s already exists", t.ID)
	}
	if _, ok := s.hashes[t.Hash]; ok {
		return "", problem.New(problem.Conflict, "an operator token with this secret already exists")
	}
	t.Version, t.Created = index, at
	s.Tokens[t.ID] = t
	s.hashes[t.Hash] = t.ID
	return t.ID, nil
}

func revokeToken(s *State, _ uint64, at int64, b RevokeTokenBody) (string, error) {
	t, ok := s.Tokens[b.ID]
	if !ok {
		return "", problem.New(problem.NotFound, "operator token %q not found", b.ID)
	}
	if err := checkVersion(b.Expected, t.Version); err != nil {
		return "", err
	}
	if t.May(ScopeAll) && !s.HasOtherAdminToken(at, b.ID) {
		return "", problem.New(problem.Conflict, "cannot revoke the last operator token that can create tokens; first create another with --scope all")
	}
	s.recordRevocations(token.Revocations{t.ID: t.May(ScopeIssue) && !b.KeepIssued}, at)
	return b.ID, nil
}

// HasOtherAdminToken reports whether any unexpired token other than except can create operator
// tokens.
func (s *State) HasOtherAdminToken(at int64, except string) bool {
	for id, t := range s.Tokens {
		if id != except && t.May(ScopeAll) && !t.Ended(at) {
			return true
		}
	}
	return false
}

const seedBytes = 32

func addKey(s *State, _ uint64, _ int64, k SigningKey) (string, error) {
	if err := validKey(k); err != nil {
		return "", err
	}
	if _, ok := s.Keys[k.KID]; ok {
		return "", problem.New(problem.Conflict, "signing key %s already exists", k.KID)
	}
	s.Keys[k.KID] = k
	return k.KID, nil
}

func validKey(k SigningKey) error {
	known := len(k.Seed) == seedBytes || len(k.Seed) == 0 && len(k.Public) == ed25519.PublicKeySize
	if k.KID == "" || !known || k.NotAfter <= k.NotBefore {
		return problem.Field("key", "must have an ID, a %d-byte seed and a validity period", seedBytes)
	}
	return nil
}

func dropKey(s *State, _ uint64, _ int64, b RevokeBody) (string, error) {
	if _, ok := s.Keys[b.ID]; !ok {
		return "", problem.New(problem.NotFound, "signing key %q not found", b.ID)
	}
	if len(s.Keys) == 1 {
		return "", problem.New(problem.Conflict, "cannot drop the last signing key")
	}
	delete(s.Keys, b.ID)
	return b.ID, nil
}

func note(s *State, index uint64, at int64, b NoteBody) (string, error) {
	if b.Issued != nil {
		if err := s.recordIssued(*b.Issued, at); err != nil {
			return "", err
		}
	}
	s.recordRevocations(b.Revoked, at)
	if b.Integrity != nil {
		s.recordIntegrity(*b.Integrity, index, at)
	}
	if b.Health != nil {
		s.recordHealth(*b.Health, index, at)
	}
	if b.Zones != nil {
		s.recordZones(*b.Zones)
	}
	if b.Cluster != nil {
		s.setCluster(*b.Cluster)
	}
	if b.Store != nil {
		s.recordStore(*b.Store)
	}
	return b.Action + " " + b.Object, nil
}
