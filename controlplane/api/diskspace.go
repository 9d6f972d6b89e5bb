package api

import (
	"context"
	"net/http"

	"parley/controlplane/node"
	"parley/internal/problem"
)

// admit rejects a change if the disk is nearly full. If another node has free space, it transfers
// leadership to that node.
func (a *Server) admit(ctx context.Context) error {
	full := a.n.CheckDiskSpace()
	if full == nil {
		return nil
	}
	for _, p := range a.n.Members().Voters() {
		if p.ID == a.n.Config.ID || !a.peerHasDiskSpace(ctx, p.Peer) {
			continue
		}
		_, err := a.n.TransferLeadership(ctx, p)
		if err == nil || problem.Is(node.RaftError(err), problem.Unavailable) { // Unavailable: a concurrent request started the transfer
			a.n.Log.Warn("disk is nearly full; transferred leadership", "leader", a.awaitNewLeader(ctx))
			return problem.New(problem.Unavailable, "the leader's disk is nearly full and another node is taking over; try again")
		}
	}
	return full
}

const pathDiskSpace = "/roomz" // reports to peers whether this node has free disk space

func (a *Server) handleDiskSpace(w http.ResponseWriter, _ *http.Request) {
	if err := a.n.CheckDiskSpace(); err != nil {
		problem.Write(w, err)
		return
	}
	w.WriteHeader(http.StatusOK)
}

func (a *Server) peerHasDiskSpace(ctx context.Context, p node.Peer) bool {
	status, err := a.n.ProbePeer(ctx, p, pathDiskSpace)
	return err == nil && status == http.StatusOK
}
