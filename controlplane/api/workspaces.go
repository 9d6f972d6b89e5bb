package api

import (
	"cmp"
	"context"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/token"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/placement"
)

// ListWorkspaces implements ControlService.
func (a *Server) ListWorkspaces(ctx context.Context, r *controlv1.ListWorkspacesRequest) (*controlv1.ListWorkspacesResponse, error) {
	after, size, err := parsePage(r.GetPage())
	if err == nil {
		err = a.readBarrier(ctx)
	}
	if err != nil {
		return nil, err
	}
	busy := map[topology.WorkspaceID]placement.Load{}
	for _, l := range a.lead.Loads() {
		for _, t := range l.Top {
			busy[t.Workspace] = busy[t.Workspace].Plus(leader.LoadOfWorkspace(t))
		}
	}
	var rows []state.Workspace
	out := &controlv1.ListWorkspacesResponse{}
	if r.GetOrderBy() == "" {
		a.n.FSM.Read(func(s *state.State) { rows = state.Sorted(filterWorkspaces(s.Workspaces, r), after, size+1) })
		rows, out.NextPageToken = trimPage(rows, size, func(w state.Workspace) string { return w.ID })
	} else if rows, out.NextPageToken, err = a.orderedWorkspaces(r, busy, after, size); err != nil {
		return nil, err
	}
	health := a.lead.CellHealth()
	for _, row := range rows {
		w := workspaceProto(row)
		a.addReplication(w, a.replication(row.ID), health)
		b := busy[topology.WorkspaceID(row.ID)]
		w.Connections, w.DeliveriesPerS, w.BytesStored = int64(b.Connections), b.DeliveriesPerS, b.BytesStored
		out.Workspaces = append(out.Workspaces, w)
	}
	return out, nil
}

// filterWorkspaces returns the workspaces that match the request's filters.
func filterWorkspaces(all map[string]state.Workspace, r *controlv1.ListWorkspacesRequest) map[string]state.Workspace {
	text := strings.ToLower(strings.TrimSpace(r.GetSearch()))
	if text == "" && r.GetCell() == "" && r.GetHomeRegion() == "" {
		return all
	}
	out := map[string]state.Workspace{}
	for id, w := range all {
		if (r.GetCell() == "" || w.Cell == r.GetCell()) && (r.GetHomeRegion() == "" || w.HomeRegion == r.GetHomeRegion()) &&
			(strings.Contains(w.Slug, text) || strings.Contains(strings.ToLower(w.Name), text) || strings.Contains(strings.ToLower(id), text)) {
			out[id] = w
		}
	}
	return out
}

func workspaceProto(w state.Workspace) *controlv1.Workspace {
	return &controlv1.Workspace{
		Id: w.ID, Slug: w.Slug, Name: w.Name, HomeRegion: w.HomeRegion, Residency: w.Residency, Pin: w.Pin,
		AntiAffinity: w.AntiAffinity, State: w.State, Cell: w.Cell, Epoch: w.Epoch, Generation: w.Generation,
		Version: w.Version, CreatedUs: w.Created, Protected: w.Protected,
		Weight: int32(max(w.Limits.Weight, 1)), MaxPostsPerS: w.Limits.PostsPerS, MaxRequestsPerS: w.Limits.RequestsPerS, //nolint:gosec // a weight is at most 100
	}
}

func (a *Server) workspace(name string) (row state.Workspace, err error) {
	a.n.FSM.Read(func(s *state.State) { row, err = s.Workspace(name) })
	return row, err
}

// GetWorkspace implements ControlService.
func (a *Server) GetWorkspace(ctx context.Context, r *controlv1.GetWorkspaceRequest) (*controlv1.GetWorkspaceResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	row, err := a.workspace(r.GetWorkspace())
	if err != nil {
		return nil, err
	}
	return &controlv1.GetWorkspaceResponse{Workspace: a.describeWorkspace(row)}, nil
}

// placementAttempts limits how often placement runs for one workspace when it conflicts with
// concurrent placements.
const placementAttempts = 5

// CreateWorkspace implements ControlService.
func (a *Server) CreateWorkspace(ctx context.Context, r *controlv1.CreateWorkspaceRequest) (*controlv1.CreateWorkspaceResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	in, m := r.GetWorkspace(), r.GetMutation()
	row, entryType, err := newWorkspace(in)
	if err != nil {
		return nil, err
	}
	if _, err := a.region(row.HomeRegion); err != nil {
		return nil, problem.Field("workspace.home_region", "region %q not found", row.HomeRegion)
	}
	policy := withPolicyName(state.StandbyPolicy{AllowQuorumLoss: in.GetAllowQuorumLoss()}, in.GetStandbyPolicy())
	out := &controlv1.CreateWorkspaceResponse{}
	var standby standbyPlan
	for try := 1; out.GetDone() == nil; try++ {
		decision, plan, err := a.placeNew(ctx, row, policy)
		if err != nil {
			return nil, err
		}
		placed := row
		placed.Cell, standby, out.Verdicts, out.Warnings = string(decision.Cell), plan, verdicts(decision), plan.warnings
		switch done, err := a.create(ctx, m, entryType, placed); {
		case err == nil:
			row, out.Done = placed, done
		case try == placementAttempts || !problem.Is(err, problem.Unavailable): // Unavailable means that another workspace took the slot
			return nil, err
		}
	}
	if policy.Mode != state.StandbyNone && !m.GetDryRun() {
		if err := a.setFirstStandby(ctx, row, standby); err != nil {
			return nil, err
		}
	}
	if stored, err := a.workspace(row.ID); err == nil {
		row = stored
	}
	if out.Workspace = a.describeWorkspace(row); m.GetDryRun() {
		a.addReplication(out.GetWorkspace(), state.Replication{Policy: policy, Standby: state.Standby{Cell: standby.cell, Status: cellapi.StandbyDegraded}}, nil)
	}
	return out, nil
}

// newWorkspace returns the record for a new workspace, without its cell, and the oldest entry type
// that can create it.
func newWorkspace(in *controlv1.Workspace) (row state.Workspace, t state.Type, err error) {
	row = state.Workspace{
		ID: ids.New(ids.Workspace), Slug: in.GetSlug(), Name: cmp.Or(in.GetName(), in.GetSlug()), HomeRegion: in.GetHomeRegion(),
		Residency: in.GetResidency(), Pin: in.GetPin(), AntiAffinity: in.GetAntiAffinity(),
		Protected: in.GetProtected(), NoStandby: in.GetStandbyPolicy() == leader.PolicyNone,
	}
	limits := state.LimitsUpdate{Weight: new(cmp.Or(in.GetWeight(), 1)), PostsPerS: new(in.GetMaxPostsPerS()), RequestsPerS: new(in.GetMaxRequestsPerS())}
	switch row.Limits, err = limits.Apply(state.Limits{}); {
	case err != nil:
		return row, t, err
	case row.Limits != state.Limits{}:
		t = state.CreateLimited
	case row.Protected:
		t = state.GuardWorkspace
	default:
		t = state.CreateWorkspace
	}
	return row, t, nil
}

// placeNew chooses the cell of a new workspace, and checks that it can have the standby that policy
// asks for.
func (a *Server) placeNew(ctx context.Context, w state.Workspace, policy state.StandbyPolicy) (d placement.Decision, p standbyPlan, err error) {
	in := a.lead.PlacementState(leader.LoadOf)
	for i := range in.Cells {
		if c := &in.Cells[i]; string(c.ID) == policy.Cell {
			c.State = "to hold the standby" // placement accepts only active cells
		}
	}
	if d = preferHealthy(in, leader.PlacementRequest(w, state.Replication{})); d.Cell == "" {
		return d, p, problem.New(problem.Conflict, "no cell can accept the workspace:\n%s", d.Why())
	}
	if w.Cell = string(d.Cell); policy.Mode != state.StandbyNone {
		p, err = a.planStandby(ctx, w, policy, nil)
	}
	return d, p, err
}

// decide runs placement for w, using the state and the latest load reports. expected is the load
// that w adds to another cell.
func (a *Server) decide(w state.Workspace, expected placement.Load) placement.Decision {
	in := a.lead.PlacementState(leader.LoadOf)
	for i := range in.Cells {
		if c := &in.Cells[i]; w.Cell == string(c.ID) { // do not count the workspace against itself
			c.Workspaces--
			c.Groups = without(c.Groups, w.AntiAffinity)
		}
	}
	req := leader.PlacementRequest(w, a.replication(w.ID))
	req.Expected = expected
	return preferHealthy(in, req)
}

// preferHealthy chooses an evacuated cell only if no other is eligible, as when an operator has named it.
func preferHealthy(in placement.State, req placement.Request) placement.Decision {
	if d := placement.Decide(in, req); d.Cell != "" {
		return d
	}
	return placement.Decide(leader.IncludingSlow(in), req)
}

func without(groups []string, group string) []string {
	for i, g := range groups {
		if g == group && g != "" {
			return append(groups[:i:i], groups[i+1:]...)
		}
	}
	return groups
}

func verdicts(d placement.Decision) []*controlv1.Verdict {
	out := make([]*controlv1.Verdict, 0, len(d.Verdicts))
	for _, v := range d.Verdicts {
		out = append(out, &controlv1.Verdict{
			Cell: string(v.Cell), Allowed: v.OK, Reasons: v.Reasons, Score: v.Score, Chosen: v.Cell == d.Cell,
		})
	}
	return out
}

// ExplainPlacement implements ControlService.
func (a *Server) ExplainPlacement(ctx context.Context, r *controlv1.ExplainPlacementRequest) (*controlv1.ExplainPlacementResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	row, err := a.workspace(r.GetWorkspace())
	if err != nil {
		return nil, err
	}
	out := &controlv1.ExplainPlacementResponse{Workspace: a.describeWorkspace(row), Verdicts: verdicts(a.decide(row, placement.Load{}))}
	if copies := a.replication(row.ID); copies.Policy.Mode != state.StandbyNone {
		copies.Policy.Cell = "" // show all cells
		out.StandbyVerdicts = verdicts(a.lead.DecideStandby(row, copies, nil))
	}
	return out, nil
}

// DeleteWorkspace implements ControlService.
func (a *Server) DeleteWorkspace(ctx context.Context, r *controlv1.DeleteWorkspaceRequest) (*controlv1.DeleteWorkspaceResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	row, err := a.workspace(r.GetWorkspace())
	if err != nil {
		return nil, err
	}
	m := r.GetMutation()
	done, err := a.mutate(ctx, m, state.DeleteWorkspace, state.DeleteWorkspaceBody{
		ID: row.ID, Expected: m.GetExpectedVersion(), CellIsGone: r.GetCellIsGone(),
	})
	if err != nil {
		return nil, err
	}
	if stored, err := a.workspace(row.ID); err == nil {
		row = stored
	}
	return &controlv1.DeleteWorkspaceResponse{Workspace: a.describeWorkspace(row), Done: done}, nil
}

// defaultTokenTTL is the lifetime of a user token unless the request sets one.
const defaultTokenTTL = 24 * time.Hour

const userBytesMax = 64 // Parley's user IDs are 27 bytes

// purposeRunesMax limits a token's purpose. It fits a short description and a file name.
const purposeRunesMax = 300

func checkPurpose(s string) error {
	if utf8.RuneCountInString(s) > purposeRunesMax || strings.ContainsFunc(s, unicode.IsControl) {
		return problem.Field("purpose", "must have at most %d characters and no control characters", purposeRunesMax)
	}
	return nil
}

// IssueToken implements ControlService.
func (a *Server) IssueToken(ctx context.Context, in *controlv1.IssueTokenRequest) (*controlv1.IssueTokenResponse, error) {
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	row, err := a.workspace(in.GetWorkspace())
	if err != nil {
		return nil, err
	}
	if row.State == state.WorkspaceDeleting {
		return nil, problem.New(problem.Conflict, "cannot issue a token: workspace %s is being deleted", row.Slug)
	}
	ttl := time.Duration(in.GetTtlSeconds()) * time.Second
	if ttl == 0 {
		ttl = defaultTokenTTL
	}
	if in.GetTtlSeconds() < 0 || in.GetTtlSeconds() > int64(leader.MaxTokenTTL/time.Second) {
		return nil, problem.Field("ttl_seconds", "must be 1 to %d", int64(leader.MaxTokenTTL/time.Second))
	}
	role := in.GetRole()
	if role == "" {
		role = token.RoleMember
	}
	if err := checkPurpose(in.GetPurpose()); err != nil {
		return nil, err
	}
	if len(in.GetUserId()) > userBytesMax {
		return nil, problem.Field("user_id", "must have at most %d bytes", userBytesMax)
	}
	now := a.n.Deps.Now()
	var key state.SigningKey
	ok := false
	a.n.FSM.Read(func(s *state.State) { key, ok = s.Key(now.UnixMicro()) })
	if !ok {
		return nil, problem.New(problem.Unavailable, "no signing key is currently valid; check the clocks of the control nodes")
	}
	claims := token.Claims{
		User: topology.UserID(in.GetUserId()), Workspace: topology.WorkspaceID(row.ID), Role: role, Expires: now.Add(ttl),
		Issued: now, ID: token.NewID(callerOf(ctx).Token),
	}
	signed, err := token.Sign(node.TokenKey(key), claims, now)
	if err != nil {
		return nil, err
	}
	digest := claims.Digest()
	audit, index, err := a.n.Propose(state.Note, callerOf(ctx), state.NoteBody{
		Action: "token.issue", Object: strings.TrimSpace(row.ID + " " + role + " " + in.GetUserId() + " " + in.GetPurpose()),
		Issued: &state.IssuedBody{KID: key.KID, Digest: digest[:], Expires: claims.Expires.UnixMicro()},
	})
	if err != nil {
		return nil, err
	}
	return &controlv1.IssueTokenResponse{
		Token: signed, ExpiresUs: claims.Expires.UnixMicro(), Done: &controlv1.Done{AuditId: audit, Index: index},
	}, nil
}
