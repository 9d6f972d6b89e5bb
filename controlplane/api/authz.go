package api

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"time"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/pki"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/problem"
)

// requiredScopes returns the scope that each RPC requires.
func requiredScopes() map[string]state.Scope {
	out := map[string]state.Scope{}
	for scope, calls := range map[state.Scope][]string{
		state.ScopeRead: {
			"GetStatus", "ListRegions", "GetRegion", "ListCells", "GetCell", "ListWorkspaces", "GetWorkspace", "ExplainPlacement",
			"PlanRebalance", "GetPlacementPolicy",
			"ListMigrations", "GetMigration", "ListOperatorTokens", "ListSigningKeys", "ListPeers", "ListAudit", "Watch",
			"ListConvoys", "ListDrains", "ListSightings", "ListTrends", "CreateConsoleLink",
			"GetHealth", "GetCellContents", "GetCellUsage", "ListEtcdMembers", "GetBackupStatus", "ListNodes", "GetNode", "ListJoinTokens",
			"ListCopies", "GetScrubStatus", "ListEvents", "GetUpgrade",
		},
		state.ScopePlace: {
			"CreateRegion", "UpdateRegion", "DeleteRegion", "CreateCell", "UpdateCell", "SetCellState", "DeleteCell",
			"CreateWorkspace", "UpdateWorkspace", "DeleteWorkspace", "AddEtcdMember", "PromoteEtcdMember", "RemoveEtcdMember", "DiscardCopy", "StartScrub",
		},
		state.ScopeMove: {
			"Failover", "ReplaceStandby", "SetPlacementPolicy", "MoveWorkspace", "CancelMigration", "TuneMigration", "FinalizeMigration",
			"StartDrain", "StartConvoy", "StopConvoy", "Undrain", "RecordDrillEvent", "SetEvacuationPause",
		},
		state.ScopeIssue: {"IssueToken"},
		state.ScopeChaos: {"InjectFault", "EndFaults"},
		state.ScopeAll: {
			"CreateOperatorToken", "RevokeOperatorToken", "DropSigningKey", "TransferLeader", "SaveSnapshot", "RestoreSnapshot", "CompareSnapshot",
			"Reconcile", "RemoveLostCell", "AddPeer", "RemovePeer", "ClaimEtcd", "ExportLostChanges", "BeginBackup", "ReadBackup",
			"CreateJoinToken", "RevokeJoinToken", "RemoveNode", "TakeOverStores", "RevokeCertificates",
			"StartUpgrade", "CancelUpgrade",
		},
	} {
		for _, c := range calls {
			out[c] = scope
		}
	}
	return out
}

// alsoAllowed returns the scopes that permit an RPC in addition to its required scope, because
// their commands depend on it. None of them includes all of read, so a token for a script cannot
// see the audit log, operator tokens or signing keys, or open the console.
func alsoAllowed(call string) []state.Scope {
	switch call {
	case "GetWorkspace":
		return []state.Scope{state.ScopePlace, state.ScopeMove, state.ScopeIssue}
	case "ListRegions", "GetRegion", "ListCells", "GetCell", "GetCellContents", "GetCellUsage", "ListWorkspaces", "ExplainPlacement", "GetPlacementPolicy",
		"PlanRebalance", "ListMigrations", "GetMigration", "ListConvoys", "ListDrains", "ListSightings", "ListNodes", "GetNode",
		"ListCopies", "GetScrubStatus":
		return []state.Scope{state.ScopePlace, state.ScopeMove}
	case "ListEtcdMembers":
		return []state.Scope{state.ScopePlace}
	case "SetCellState": // a cordon is part of managing moves
		return []state.Scope{state.ScopeMove}
	default:
		return nil
	}
}

// issuesSecret reports whether an RPC yields a secret that would outlive a console session.
func issuesSecret(call string) bool {
	return slices.Contains([]string{"CreateJoinToken", "CreateOperatorToken", "CreateConsoleLink", "ExportLostChanges", "IssueToken", "SaveSnapshot", "RestoreSnapshot", "BeginBackup", "ReadBackup"}, call)
}

// authorize returns an error unless token t permits the request.
func (a *Server) authorize(t state.OperatorToken, who node.CallerInfo, r *http.Request) error {
	call := path.Base(r.URL.Path)
	scope, ok := a.scopes[call]
	if !ok {
		scope = state.ScopeAll
	}
	now := a.n.Deps.Now()
	switch {
	case t.Ended(now.UnixMicro()):
		return problem.New(problem.Unauthentic, "operator token %s expired on %s", t.Name, time.UnixMicro(t.Ends).UTC().Format(time.DateOnly))
	case who.Console && issuesSecret(call):
		return problem.New(problem.Denied, "this operation is not allowed in the console because its result would outlive the session; use the CLI with an operator token")
	case !t.May(scope) && !slices.ContainsFunc(alsoAllowed(call), t.May):
		return problem.New(problem.Denied, "operator token %s lacks the required scope %s", t.Name, scope)
	}
	a.lead.RecordTokenUse(t, now)
	return nil
}

// headerRemoved names the revoked certificate with which a request was sent. It is trusted only from control nodes.
const headerRemoved = "Parley-Removed"

// refuseRevoked is middleware that lets a removed machine only learn of its removal, and confirm that it has deleted its keys.
// It also verifies an agent's key.
func (a *Server) refuseRevoked(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil {
			next.ServeHTTP(w, r)
			return
		}
		id, _ := pki.PeerIdentity(*r.TLS) // zero without a certificate
		err := a.n.Deps.Identity.CheckNotRevoked(*r.TLS)
		if id.Role == pki.RoleAgent && !a.n.IsAgentKey(id.Name, pki.PeerKey(*r.TLS)) {
			err = problem.New(problem.Unauthentic, "the cluster has no machine %.80s with this key", id.Name)
			if !a.n.WasRemoved(id.Name) {
				a.writeError(w, r, err)
				return
			}
		}
		confirms := r.URL.Path == machinev1connect.MachineServiceConfirmErasureProcedure && id.Role != pki.RoleAgent &&
			a.n.Deps.Identity.CheckTrusted(*r.TLS) == nil
		_, forwarded := forwardedFor(r)
		switch {
		case err != nil && !confirms && r.URL.Path != machinev1connect.MachineServiceDescribeProcedure:
			a.writeError(w, r, err)
			return
		case err != nil, confirms && !forwarded: // a machine can learn of its removal before this node refuses it
			r.Header.Set(headerRemoved, id.Name)
		}
		next.ServeHTTP(w, r)
	})
}

// describeRevocations adds the revoked names to a response, unless the caller has them or has not asked.
func describeRevocations(out *machinev1.DescribeResponse, s *state.State, known string) {
	out.RevocationsVersion = fmt.Sprintf("%s/%d", out.GetLogId(), len(s.RemovedMachines)+len(s.RemovedEdges)+len(s.RevokedSeparately()))
	if known != "" && known != out.GetRevocationsVersion() {
		out.Revoked = s.RevokedNames()
	}
}
