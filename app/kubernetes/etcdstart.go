package kubernetes

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// etcdMember is an element of the list that etcd serves at /members on its peer port.
type etcdMember struct {
	ID         uint64   `json:"id"`
	Name       string   `json:"name"` // empty for an added member that has not started
	PeerURLs   []string `json:"peerURLs"`
	ClientURLs []string `json:"clientURLs"` // empty for any member that has not started
}

// etcdPeer is the response of one other pod. The zero value means that it did not respond.
type etcdPeer struct {
	empty   bool // it has no data and is waiting to start
	members []etcdMember
}

// etcdPod holds what a pod knows about itself before etcd starts.
type etcdPod struct {
	name, peerURL string
	configured    map[string]string // names of the deployment's members, by peer URL
	hasData       bool
	joinedAs      uint64 // member ID under which the data was created; 0 for a founding member
}

// etcdStart says how etcd may start, or why it must wait.
type etcdStart struct {
	wait    string
	state   string // initial-cluster-state
	cluster string // initial-cluster
	joinAs  uint64 // if not 0, etcd starts without data as this added member
}

// decide returns how the pod may start, given the other pods' responses by peer URL. An empty pod
// creates a cluster only if every other pod confirms that it is empty too, because a pod that does
// not respond may hold the existing cluster.
func (p etcdPod) decide(peers map[string]etcdPeer) etcdStart {
	running, silent := false, []string{}
	for _, url := range slices.Sorted(maps.Keys(peers)) {
		peer := peers[url]
		if i := slices.IndexFunc(peer.members, func(m etcdMember) bool { return slices.Contains(m.PeerURLs, p.peerURL) }); i >= 0 {
			return p.asMember(peer.members[i], peer.members)
		}
		if len(peer.members) > 0 {
			running = true
		} else if !peer.empty {
			silent = append(silent, p.configured[url])
		}
	}
	_, listed := p.configured[p.peerURL]
	switch {
	case running || !listed && !p.hasData:
		return etcdStart{wait: "this pod is not a member yet; the deployment adds it, or run `parley region etcd add-member`"}
	case p.hasData: // the whole cluster is restarting
		return p.restart()
	case len(silent) > 0:
		return etcdStart{wait: "this pod has no data, and an existing cluster may be on " + strings.Join(silent, ", ") + ", which did not respond"}
	}
	return etcdStart{state: "new", cluster: initialCluster(p.configured)}
}

// asMember returns how the pod may start if the running cluster lists it as self.
func (p etcdPod) asMember(self etcdMember, all []etcdMember) etcdStart {
	names := map[string]string{}
	for _, m := range all {
		for _, url := range m.PeerURLs {
			names[url] = cmp.Or(m.Name, p.configured[url], strconv.FormatUint(m.ID, 16))
		}
	}
	names[p.peerURL] = p.name
	switch {
	case self.Name == "" && (!p.hasData || p.joinedAs != self.ID): // any data is from a removed member
		return etcdStart{state: "existing", cluster: initialCluster(names), joinAs: self.ID}
	case p.hasData:
		return p.restart()
	case len(self.ClientURLs) == 0: // a founding member that starts after the others
		return etcdStart{state: "new", cluster: initialCluster(names)}
	}
	return etcdStart{wait: "this member has lost its data; run `parley region etcd remove-member` and then `add-member` for it"}
}

// restart returns the settings for a member with data. etcd ignores them unless the data has
// disappeared, and then it must not create a cluster.
func (p etcdPod) restart() etcdStart {
	return etcdStart{state: "existing", cluster: p.name + "=" + p.peerURL}
}

func initialCluster(names map[string]string) string {
	var out []string
	for _, url := range slices.Sorted(maps.Keys(names)) {
		out = append(out, names[url]+"="+url)
	}
	return strings.Join(out, ",")
}
