package controlplane

import (
	"cmp"
	"errors"
	"hash/fnv"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"parley/controlplane/state"
)

// member is a node of the Raft configuration.
type member struct {
	Peer
	voter bool
}

// memberList holds members, sorted by ID.
type memberList []member

// members returns the latest Raft configuration with the nodes' API URLs. The URLs come from the
// replicated state, or from the config file until the leader has recorded them. The caller must not
// hold the state's lock.
func (n *Node) members() memberList {
	return membersOf(n.raft.GetConfiguration().Configuration(), n.cluster(), n.cfg) // the future is complete and cannot fail
}

func membersOf(conf raft.Configuration, c state.Cluster, cfg Config) memberList {
	var out memberList
	for _, s := range conf.Servers {
		id := string(s.ID)
		configured, _ := cfg.peer(id)
		out = append(out, member{Peer{ID: id, RaftAddr: string(s.Address), APIURL: cmp.Or(cfg.moved(id).APIURL, c.APIURLs[id], configured.APIURL)}, s.Suffrage == raft.Voter})
	}
	slices.SortFunc(out, func(a, b member) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// moved returns the addresses that an operator has given for another machine, or the zero value.
func (c Config) moved(id string) (p Peer) {
	if c.Machine != nil && c.Machine.Moved != nil {
		p, _ = c.Machine.Moved(id)
	}
	return p
}

// addressProvider lets Raft reach the machines that have moved, which it needs in order to record that.
type addressProvider struct{ n *Node }

// ServerAddr implements raft.ServerAddressProvider. Raft uses the recorded address after an error.
func (p addressProvider) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if addr := p.n.cfg.moved(string(id)).RaftAddr; addr != "" {
		return raft.ServerAddress(addr), nil
	}
	return "", errNotMoved
}

var errNotMoved = errors.New("the node has its recorded address")

// cluster returns the cluster record of this node's state.
func (n *Node) cluster() (c state.Cluster) {
	n.fsm.read(func(s *state.State) { c = s.Cluster })
	return c
}

func (l memberList) find(id string) (member, bool) {
	if i := slices.IndexFunc(l, func(m member) bool { return m.ID == id }); i >= 0 {
		return l[i], true
	}
	return member{}, false
}

func (l memberList) without(id string) memberList {
	return slices.DeleteFunc(slices.Clone(l), func(m member) bool { return m.ID == id })
}

func (l memberList) voters() memberList {
	return slices.DeleteFunc(slices.Clone(l), func(m member) bool { return !m.voter })
}

// quorum returns the number of voters that form a majority.
func (l memberList) quorum() int { return len(l.voters())/2 + 1 }

func (l memberList) ids() (out []string) {
	for _, m := range l {
		out = append(out, m.ID)
	}
	return out
}

func (l memberList) peers() (out []Peer) {
	for _, m := range l {
		out = append(out, m.Peer)
	}
	return out
}

// version returns a hash of the list, for use as a precondition.
func (l memberList) version() uint64 {
	h := fnv.New32a()
	for _, m := range l {
		_, _ = h.Write([]byte(m.ID + " " + m.RaftAddr + " " + strconv.FormatBool(m.voter) + "\n")) // a hash never fails
	}
	return uint64(h.Sum32()) + 1 // 0 means any version
}

// difference describes how a peers list differs from the members. It returns "" if they match.
func (l memberList) difference(peers []Peer) string {
	var out []string
	for _, m := range l {
		switch p, ok := (Config{Peers: peers}).peer(m.ID); {
		case !ok:
			out = append(out, "omits "+m.ID)
		case p.RaftAddr != m.RaftAddr:
			out = append(out, "has "+m.ID+" at "+p.RaftAddr)
		case p.APIURL != m.APIURL:
			out = append(out, "has "+m.ID+" at "+p.APIURL)
		}
	}
	for _, p := range peers {
		if _, ok := l.find(p.ID); !ok {
			out = append(out, "lists non-member "+p.ID)
		}
	}
	return strings.Join(out, ", ")
}

// APIURLs returns the API URLs of the members, or of the configured peers until the node knows the
// members.
func (n *Node) APIURLs() (out []string) {
	var peers []Peer
	if n.up.Load() {
		peers = n.members().peers()
	}
	if len(peers) == 0 {
		peers = n.cfg.Peers
	}
	for _, p := range peers {
		if p.APIURL != "" {
			out = append(out, p.APIURL)
		}
	}
	return out
}
