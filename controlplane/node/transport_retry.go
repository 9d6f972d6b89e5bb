package node

import (
	"time"

	"github.com/hashicorp/raft"
)

// replicationRetryDelay is the delay before entries are sent again to a node that is down.
const replicationRetryDelay = 200 * time.Millisecond

// retryingTransport resends log entries until their recipient responds. Raft itself would back off for
// up to 10 s, in which a node that has restarted receives no entries and cannot help to commit any.
type retryingTransport struct {
	confirmingTransport

	n *Node
}

// AppendEntries implements raft.Transport. A heartbeat is sent once, because Raft counts its failures.
func (t retryingTransport) AppendEntries(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest, res *raft.AppendEntriesResponse) error {
	isHeartbeat := req.PrevLogEntry == 0 && len(req.Entries) == 0 && req.LeaderCommitIndex == 0
	for transfers := t.n.transfers.Load(); ; {
		err := t.confirmingTransport.AppendEntries(id, addr, req, res)
		// A transfer of the leadership may be waiting for this call, and blocks all writes meanwhile.
		if err == nil || isHeartbeat || t.n.transfers.Load() != transfers || !t.replicatesTo(id, addr, req.Term) {
			return err
		}
		if <-time.After(replicationRetryDelay); !t.replicatesTo(id, addr, req.Term) {
			return err
		}
	}
}

// replicatesTo reports whether this node is the leader of a term, and has a member at an address.
func (t retryingTransport) replicatesTo(id raft.ServerID, addr raft.ServerAddress, term uint64) bool {
	if !t.n.up.Load() || t.n.Raft.State() != raft.Leader || t.n.Raft.CurrentTerm() != term {
		return false
	}
	for _, s := range t.n.Raft.GetConfiguration().Configuration().Servers {
		if s.ID == id {
			return s.Address == addr
		}
	}
	return false
}
