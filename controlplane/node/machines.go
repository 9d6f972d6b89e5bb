package node

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"parley/controlplane/state"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/problem"
	"parley/regions"
)

// A machine is a `parley serve` process with an advertised address. Unless it is an agent, it runs a
// control node, so it has the cluster's state and accepts operator commands, but only the chosen ones vote.
// See docs/adr/0040-machines.md.

// Values of Node.health in the API.
const (
	MachineUp       = "up"
	MachineDown     = "down"
	MachineStopping = "stopping"
	MachineJoining  = "joining"
)

// Remedies in the errors and findings of a cluster of machines.
const (
	GrowRemedy    = "run three machines, of which one may be a witness: `parley node token`"
	RecoverRemedy = "start the other machines; if they are lost, run on this machine: parley node recover"
)

const machinePingAfter = 3 * time.Second

// MachineOf returns the machine that runs a control node, or the zero value.
func (n *Node) MachineOf(control string) (m state.Machine) {
	n.FSM.Read(func(s *state.State) { m, _ = s.MachineOf(control) })
	return m
}

// IsAgentKey reports whether an agent is a member, and has joined with a public key.
func (n *Node) IsAgentKey(name string, key []byte) (is bool) {
	n.FSM.Read(func(s *state.State) { is = s.Machines[name].HasKey(key) })
	return is
}

// WasRemoved reports whether a control node belongs to a machine that was removed.
func (n *Node) WasRemoved(control string) (removed bool) {
	n.FSM.Read(func(s *state.State) { removed = slices.Contains(s.RemovedMachines, control) })
	return removed
}

// CheckMachineHasLeader returns an error if this node runs on a machine and knows no leader. After a
// restart, it then cannot apply its log, and so may not know the operator tokens.
func (n *Node) CheckMachineHasLeader() error {
	if _, leader := n.Raft.LeaderWithID(); leader != "" || n.Config.Machine == nil {
		return nil
	}
	return problem.New(problem.Unavailable, "the cluster has no quorum, so nothing fails over automatically; %s", RecoverRemedy)
}

// MachineStatus is a machine with the response of its control node or agent.
type MachineStatus struct {
	state.Machine
	Member   Member // zero unless it is in the Raft configuration
	Status   Status
	NotReady string // why an agent that responds does not serve
	// NoContact is why an agent that responds reaches no control node itself.
	NoContact string
}

// Responds reports whether the machine's process is running.
func (m MachineStatus) Responds() bool { return m.Status.ID == cmp.Or(m.Control, m.Name) }

// Health returns MachineUp, MachineDown, MachineStopping or MachineJoining.
func (m MachineStatus) Health() string {
	switch {
	case m.Joining():
		return MachineJoining
	case !m.Responds():
		return MachineDown
	case m.Stopping:
		return MachineStopping
	default:
		return MachineUp
	}
}

// MachineSurvey holds the machines, sorted by name.
type MachineSurvey []MachineStatus

// SurveyMachines asks every machine for its status.
func (n *Node) SurveyMachines(ctx context.Context) MachineSurvey {
	var machines []state.Machine
	n.FSM.Read(func(s *state.State) { machines = s.SortedMachines() })
	return n.Survey(ctx, machines)
}

// Survey asks some machines for their status concurrently.
func (n *Node) Survey(ctx context.Context, machines []state.Machine) MachineSurvey {
	out, members := make(MachineSurvey, len(machines)), n.Members()
	var all sync.WaitGroup
	for i, m := range machines {
		out[i].Machine = m
		out[i].Member, _ = members.Find(m.Control)
		all.Go(func() {
			switch {
			case m.IsAgent():
				r := n.ProbeAgent(ctx, m.ControlAddr)
				out[i].Status.ID, out[i].NotReady, out[i].NoContact = r.GetName(), r.GetNotReady(), r.GetNoContact()
				out[i].Status.Zone = r.GetZone()
			case m.Control == n.Config.ID:
				out[i].Status = n.fetchPeerStatus(ctx, n.Config.Self().APIURL)
			default:
				out[i].Status = n.fetchPeerStatus(ctx, "https://"+m.ControlAddr)
			}
		})
	}
	all.Wait()
	return out
}

// MachineClient returns a client for the control node of a machine.
func (n *Node) MachineClient(m state.Machine) machinev1connect.MachineServiceClient { //nolint:ireturn // as in AgentClient
	return machinev1connect.NewMachineServiceClient(&http.Client{Transport: n.PeerHTTP}, "https://"+m.ControlAddr)
}

// AgentClient returns a client for the agent at addr.
func (n *Node) AgentClient(addr string) machinev1connect.AgentServiceClient { //nolint:ireturn // the generated client is an interface
	const maxResponse = 1 << 20
	return machinev1connect.NewAgentServiceClient(&http.Client{Transport: n.AgentHTTP}, "https://"+addr, connect.WithReadMaxBytes(maxResponse))
}

// PathLocal is the prefix of the services with which a machine, with any roles, acts on itself. They require a control node's certificate.
const PathLocal = "/local"

// LocalEndpoint returns the first two arguments for the client of a service below PathLocal. The zero machine stands for this node's own.
func (n *Node) LocalEndpoint(m state.Machine) (_ *http.Client, baseURL string) {
	switch {
	case m.IsAgent():
		return &http.Client{Transport: n.AgentHTTP}, "https://" + m.ControlAddr + PathLocal
	case m.Name == "" || m.Control == n.Config.ID:
		return &http.Client{Transport: n.PeerHTTP}, n.Config.Self().APIURL + PathLocal
	default:
		return &http.Client{Transport: n.PeerHTTP}, "https://" + m.ControlAddr + PathLocal
	}
}

// ProbeAgent returns the status of the agent at addr, or nil if none responds. It tells the agent this node's address.
func (n *Node) ProbeAgent(ctx context.Context, addr string) *machinev1.GetAgentStatusResponse {
	ctx, cancel := context.WithTimeout(ctx, ProbeTimeout)
	defer cancel()
	r, _ := n.AgentClient(addr).GetAgentStatus(ctx, &machinev1.GetAgentStatusRequest{ControlAddr: n.Config.APIAddr}) // nil after an error
	return r
}

// AbsentFrom returns the member of a scaling group that a new machine stands in for, or the zero value. It prefers one with
// the same address, which a cloud may reuse, and then one that was stopped or was not, as given.
func (s MachineSurvey) AbsentFrom(token string, joiner state.Machine, stopped bool) (absent state.Machine) {
	for _, m := range s {
		alike := m.Group == token && m.Region == joiner.Region && m.Roles == joiner.Roles && m.Cell == joiner.Cell
		switch {
		case !alike || m.Responds():
		case m.Address == joiner.Address:
			return m.Machine
		case !m.Joining() && (absent.Name == "" || m.Stopping == stopped && absent.Stopping != stopped):
			absent = m.Machine
		}
	}
	return absent
}

// Find returns the machine with the given name, address or host name.
func (s MachineSurvey) Find(ref string) (MachineStatus, error) {
	var names []string
	var matches MachineSurvey
	for _, m := range s {
		ip, _, _ := net.SplitHostPort(m.Address)
		if names = append(names, m.Name); m.Name == ref {
			return m, nil
		} else if ref != "" && slices.Contains([]string{m.Address, ip, m.Hostname}, ref) {
			matches = append(matches, m)
		}
	}
	switch len(matches) {
	case 1:
		return matches[0], nil
	case 0:
		return MachineStatus{}, problem.New(problem.NotFound, "machine %.80q not found; the cluster has %s", ref, cmp.Or(strings.Join(names, ", "), "none"))
	default:
		return MachineStatus{}, problem.Field("node", "%.80q matches %d machines; use a name from `parley node list`", ref, len(matches))
	}
}

// HostsOf returns the replicas that serve a cell or, if it is configured by hand, the machines or addresses of its
// gateways.
func (s MachineSurvey) HostsOf(cell string, gateways []regions.Gateway) (hosts []string) {
	if slices.ContainsFunc(s, func(m MachineStatus) bool { return m.Cell == cell }) {
		for _, m := range s {
			if m.Cell == cell && m.Serves() {
				hosts = append(hosts, m.Name)
			}
		}
		return hosts
	}
	for _, g := range gateways {
		host := HostOf(g.APIAddr)
		if m, err := s.Find(host); err == nil {
			host = m.Name
		}
		hosts = append(hosts, host)
	}
	return slices.Compact(slices.Sorted(slices.Values(hosts)))
}

// HostOf returns the host of a host:port address.
func HostOf(hostPort string) string {
	host, _, _ := net.SplitHostPort(hostPort) // it is empty for an invalid address
	return host
}

// Serves reports whether the machine is running, ready and not stopping.
func (m MachineStatus) Serves() bool { return m.Health() == MachineUp && m.NotReady == "" }
