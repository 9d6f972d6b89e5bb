package controlplane

import (
	"context"
	"net/http"
	"time"

	"github.com/hashicorp/raft"

	"parley/internal/problem"
)

// minFreeBytes is what the disk must have left for an operator's change: the next segment of
// the Raft log takes 64 MiB at once, and a snapshot is written beside the older ones.
// What the control plane itself notes, and what operators only leave a trace of, goes
// on: it is little, and the present segment has its room already.
const minFreeBytes = 128 << 20

// checkDiskSpace refuses with kind Full when the disk is nearly full. One that can't tell is
// taken to have room.
func (n *Node) checkDiskSpace() error {
	if free, err := n.deps.Free(n.cfg.Dir); err == nil && free < minFreeBytes {
		return problem.New(problem.Full, "the control plane's disk is nearly full: free space, or add some")
	}
	return nil
}

// admit refuses a change when the disk is nearly full. If another node's is not, that
// one leads from then on.
func (a *api) admit(ctx context.Context) error {
	full := a.n.checkDiskSpace()
	if full == nil {
		return nil
	}
	for _, p := range a.n.cfg.Peers {
		if p.ID == a.n.cfg.ID || !a.peerHasDiskSpace(ctx, p) {
			continue
		}
		err := a.n.await(a.n.raft.LeadershipTransferToServer(raft.ServerID(p.ID), raft.ServerAddress(p.RaftAddr)))
		if err == nil || problem.Is(raftError(err), problem.Unavailable) { // or another call did it
			a.n.log.Warn("the disk is nearly full: another node leads", "leader", a.awaitNewLeader(ctx))
			return problem.New(problem.Unavailable, "the leader's disk is nearly full, and another node takes over; try again")
		}
	}
	return full
}

const (
	pathDiskSpace = "/roomz" // where nodes ask each other whether they have room
	probeTimeout  = time.Second
)

func (a *api) handleDiskSpace(w http.ResponseWriter, _ *http.Request) {
	if err := a.n.checkDiskSpace(); err != nil {
		problem.Write(w, err)
		return
	}
	w.WriteHeader(http.StatusOK)
}

func (a *api) peerHasDiskSpace(ctx context.Context, p Peer) bool {
	status, err := a.probePeer(ctx, p, pathDiskSpace)
	return err == nil && status == http.StatusOK
}

// probePeer asks another node something that it answers by a status.
func (a *api) probePeer(ctx context.Context, p Peer, path string) (status int, err error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, p.APIURL+path, nil)
	if err != nil {
		return 0, err
	}
	res, err := a.proxy.RoundTrip(r)
	if err != nil {
		return 0, err
	}
	_ = res.Body.Close() // its status says all
	return res.StatusCode, nil
}
