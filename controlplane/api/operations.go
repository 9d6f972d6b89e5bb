package api

import (
	"context"
	"slices"

	"connectrpc.com/connect"

	"parley/controlplane/leader"
	"parley/controlplane/node"
	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// GetStatus implements ControlService.
func (a *Server) GetStatus(context.Context, *controlv1.GetStatusRequest) (*controlv1.GetStatusResponse, error) {
	_, leader := a.n.Raft.LeaderWithID()
	var applied uint64 // Raft's applied index can be ahead of the state, so a watch from it could miss changes
	var clusterID string
	a.n.FSM.Read(func(s *state.State) { applied, clusterID = s.Index, s.ClusterID() })
	return &controlv1.GetStatusResponse{
		Node: a.n.Config.ID, Leader: string(leader), Role: a.n.Raft.State().String(), AppliedIndex: applied,
		Published: a.lead.PublishedIndexes(), ClusterId: clusterID,
	}, nil
}

// ListOperatorTokens implements ControlService.
func (a *Server) ListOperatorTokens(ctx context.Context, r *controlv1.ListOperatorTokensRequest) (*controlv1.ListOperatorTokensResponse, error) {
	after, size, err := parsePage(r.GetPage())
	if err == nil {
		err = a.readBarrier(ctx)
	}
	if err != nil {
		return nil, err
	}
	var rows []state.OperatorToken
	a.n.FSM.Read(func(s *state.State) { rows = state.Sorted(s.Tokens, after, size+1) })
	rows, next := trimPage(rows, size, func(t state.OperatorToken) string { return t.ID })
	out := &controlv1.ListOperatorTokensResponse{NextPageToken: next}
	for _, t := range rows {
		t.Used = max(t.Used, a.lead.UsedAt(t.ID))
		out.Tokens = append(out.Tokens, tokenProto(t))
	}
	return out, nil
}

func tokenProto(t state.OperatorToken) *controlv1.OperatorToken {
	scopes := []string{string(state.ScopeAll)}
	if len(t.Scopes) > 0 {
		scopes = nil
		for _, s := range t.Scopes {
			scopes = append(scopes, string(s))
		}
	}
	return &controlv1.OperatorToken{Id: t.ID, Name: t.Name, Version: t.Version, CreatedUs: t.Created, Scopes: scopes, EndsUs: t.Ends, UsedUs: t.Used}
}

// CreateOperatorToken implements ControlService.
func (a *Server) CreateOperatorToken(ctx context.Context, r *controlv1.CreateOperatorTokenRequest) (*controlv1.CreateOperatorTokenResponse, error) {
	secret := leader.NewSecret()
	t := state.OperatorToken{ID: ids.New(ids.Operator), Name: r.GetName(), Hash: state.HashSecret(secret), Ends: r.GetEndsUs()}
	for _, s := range r.GetScopes() {
		t.Scopes = append(t.Scopes, state.Scope(s))
	}
	if len(t.Scopes) == 0 { // a stored token without scopes has all of them
		t.Scopes = []state.Scope{state.ScopeRead}
	}
	if slices.Contains(t.Scopes, state.ScopeChaos) { // 0.3.0 would reject the entry; it also lacks drains
		if err := a.n.CheckEntrySupport(ctx, state.BeginDrain); err != nil {
			return nil, err
		}
	}
	done, err := a.create(ctx, r.GetMutation(), state.LimitToken, t)
	if err != nil {
		return nil, err
	}
	a.n.FSM.Read(func(s *state.State) {
		if stored, ok := s.Tokens[t.ID]; ok {
			t = stored
		}
	})
	if r.GetMutation().GetDryRun() {
		secret = ""
	}
	return &controlv1.CreateOperatorTokenResponse{OperatorToken: tokenProto(t), Secret: secret, Done: done}, nil
}

// RevokeOperatorToken implements ControlService.
func (a *Server) RevokeOperatorToken(ctx context.Context, r *controlv1.RevokeOperatorTokenRequest) (*controlv1.RevokeOperatorTokenResponse, error) {
	m := r.GetMutation()
	body := state.RevokeTokenBody{ID: r.GetId(), Expected: m.GetExpectedVersion(), KeepIssued: r.GetKeepIssued()}
	done, err := a.mutate(ctx, m, state.RevokeToken, body)
	if err != nil {
		return nil, err
	}
	return &controlv1.RevokeOperatorTokenResponse{Done: done}, nil
}

// TransferLeader implements ControlService.
func (a *Server) TransferLeader(ctx context.Context, r *controlv1.TransferLeaderRequest) (*controlv1.TransferLeaderResponse, error) {
	to := r.GetTo()
	if to == a.n.Config.ID {
		return nil, problem.New(problem.Conflict, "node %s is already the leader", to)
	}
	p, ok := a.n.Members().Find(to)
	switch {
	case to != "" && !ok:
		return nil, problem.New(problem.NotFound, "node %.80q not found", to)
	case ok && !p.Voter:
		return nil, problem.New(problem.Conflict, "node %s is not a voter yet", to)
	}
	if _, _, err := a.n.Propose(state.Note, callerOf(ctx), state.NoteBody{Action: "raft.transfer_leader", Object: to}); err != nil {
		return nil, err
	}
	if to == "" {
		if err := a.n.TransferToHealthyVoter(ctx, a.n.Members().Voters().Without(a.n.Config.ID)); err != nil {
			return nil, err
		}
	} else if _, err := a.n.TransferLeadership(ctx, p); err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "leadership transfer failed: %v", err)
	}
	return &controlv1.TransferLeaderResponse{Leader: a.awaitNewLeader(ctx)}, nil
}

// awaitNewLeader waits briefly for another node to be elected and returns the leader's ID.
func (a *Server) awaitNewLeader(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, 2*a.n.Config.Election)
	defer cancel()
	for {
		_, id := a.n.Raft.LeaderWithID()
		if (id != "" && string(id) != a.n.Config.ID) || sleep.For(ctx, a.n.Config.Election/20) != nil {
			return string(id)
		}
	}
}

// Watch implements ControlService.
func (a *Server) Watch(ctx context.Context, r *controlv1.WatchRequest, to *connect.ServerStream[controlv1.WatchResponse]) error {
	if err := to.Send(nil); err != nil { // flush the headers: clients block on them, and the first change may take a long time
		return err
	}
	at, token := r.GetAfterIndex(), callerOf(ctx).Token
	for {
		known := false
		a.n.FSM.Read(func(s *state.State) { _, known = s.Tokens[token] })
		if !known {
			return problem.New(problem.Unauthentic, "the operator token was revoked")
		}
		changes, stateChanged, ok := a.n.FSM.ChangesAfter(at)
		if !ok {
			return problem.New(problem.Precond, "changes after index %d are no longer available; list again, then watch", at)
		}
		for _, c := range changes {
			at = c.Index
			if c.Kind == "init" || c.Kind == "signing_key" || c.Kind == node.KindCluster || c.Kind == node.KindRevocation {
				continue
			}
			err := to.Send(&controlv1.WatchResponse{Index: c.Index, Kind: c.Kind, Id: c.ID, Action: c.Action})
			if err != nil {
				return err
			}
		}
		select {
		case <-stateChanged:
		case <-a.stopping:
			return problem.New(problem.Unavailable, "this node is shutting down; resume the watch on another node from index %d", at)
		case <-ctx.Done():
			return nil
		}
	}
}
