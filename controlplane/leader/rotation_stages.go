package leader

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/pki"
	machinev1 "parley/internal/gen/parley/machine/v1"
)

// The machines first trust the new CA too, then get certificates from it, and then stop trusting the others. A stage begins only
// when all machines have completed the previous one, so a control machine that is down delays the rotation and is never locked out.
// An agent follows the CAs of the control nodes. One that is down does so when it returns, because it proves its key.
const (
	stageTrusted = iota + 1
	stageIssued
	stageDone
)

const authorityTimeout = 15 * time.Second

// MachineTrust is a machine with the CAs that it trusts, in PEM format. The first one has issued its certificates.
type MachineTrust struct {
	state.Machine
	trusted   []byte
	noContact string
}

// stage returns the last stage that the machine has completed toward the CA next.
func (m MachineTrust) stage(next []byte) int {
	switch {
	case bytes.Equal(m.trusted, next):
		return stageDone
	case bytes.HasPrefix(m.trusted, next):
		return stageIssued
	case bytes.Contains(m.trusted, next):
		return stageTrusted
	default:
		return 0
	}
}

// request returns what brings the machine to a stage. Until the last one it keeps the CAs that it trusts, so a rotation can
// replace another at any stage.
func (m MachineTrust) request(next pki.AuthorityFiles, stage int) *machinev1.SetAuthorityRequest {
	others := bytes.Replace(m.trusted, next.Certificates, nil, 1)
	switch stage {
	case stageTrusted:
		return &machinev1.SetAuthorityRequest{Authorities: slices.Concat(others, next.Certificates)}
	case stageIssued:
		return &machinev1.SetAuthorityRequest{Authorities: slices.Concat(next.Certificates, others), Key: next.Key, Chain: next.Chain}
	default:
		return &machinev1.SetAuthorityRequest{Authorities: next.Certificates, Key: next.Key, Chain: next.Chain}
	}
}

// advanceAuthority brings the machines to the next stage, and reports whether all had completed the last one.
func (l *Leader) advanceAuthority(ctx context.Context, r Rotation) (done bool, _ error) {
	l.n.PeerHTTP.CloseIdleConnections() // the last stage would close them while a request may be using them
	l.n.AgentHTTP.CloseIdleConnections()
	machines, err := l.surveyAuthorities(ctx, func(m state.Machine) bool { return m.IsAgent() && (m.Joining() || l.IsDown(m.Name)) })
	if err != nil {
		return false, err
	}
	completed := stageDone
	for _, m := range machines {
		completed = min(completed, m.stage(r.Authority.Certificates))
	}
	if completed == stageDone {
		return true, nil
	}
	if separate := l.SeparateProcesses(); completed == stageIssued && len(separate) > 0 && !r.Released {
		return false, &RotationWait{Held: true, Reason: "give " + strings.Join(separate, ", ") + " new certificates with " +
			"`parley pki issue`, and then run on any machine with a control node: parley node rotate-ca"}
	}
	behind := slices.DeleteFunc(machines, func(m MachineTrust) bool { return m.stage(r.Authority.Certificates) > completed })
	_, errs := InParallel(behind, func(m MachineTrust) (struct{}, error) {
		return struct{}{}, l.setAuthority(ctx, m, m.request(r.Authority, completed+1))
	})
	return false, cmp.Or(errs...)
}

func (l *Leader) setAuthority(ctx context.Context, m MachineTrust, request *machinev1.SetAuthorityRequest) error {
	ctx, cancel := context.WithTimeout(ctx, authorityTimeout)
	defer cancel()
	failure := m.noContact
	switch {
	case m.IsAgent() && m.Build != l.n.Config.Machine.Build: // release 0.3.0 does not follow the CAs
		return &RotationWait{Upgrade: true, Reason: "it waits for machine " + m.Name + " to be upgraded"}
	case !m.IsAgent():
		if _, err := l.n.MachineClient(m.Machine).SetAuthority(ctx, request); err != nil {
			failure = err.Error()
		}
	}
	if failure != "" {
		return &RotationWait{Reason: fmt.Sprintf("machine %s cannot replace its certificates (%s)", m.Name, failure)}
	}
	return nil
}

// CheckCanRotate returns an error unless all control machines can take part in a rotation.
func (l *Leader) CheckCanRotate(ctx context.Context) error {
	_, err := l.surveyAuthorities(ctx, state.Machine.IsAgent)
	return err
}

// surveyAuthorities returns the machines other than those to skip, or an error unless all can take part in a rotation.
func (l *Leader) surveyAuthorities(ctx context.Context, skip func(state.Machine) bool) ([]MachineTrust, error) {
	var machines []state.Machine
	l.n.FSM.Read(func(s *state.State) { machines = s.SortedMachines() })
	all, errs := InParallel(slices.DeleteFunc(machines, skip), func(m state.Machine) (MachineTrust, error) {
		if m.IsAgent() {
			r := l.n.ProbeAgent(ctx, m.ControlAddr)
			if r.GetName() != m.Name {
				return MachineTrust{}, &RotationWait{Reason: "it waits until machine " + m.Name + " responds, or is known to be down"}
			}
			return MachineTrust{m, r.GetAuthorities(), r.GetNoContact()}, nil
		}
		ctx, cancel := context.WithTimeout(ctx, node.ProbeTimeout)
		defer cancel()
		r, err := l.n.MachineClient(m).Describe(ctx, &machinev1.DescribeRequest{})
		switch {
		case err != nil || r.GetControlId() != m.Control:
			return MachineTrust{}, &RotationWait{Reason: "it waits for machine " + m.Name + ", which must be started or removed"}
		case r.GetRevocationsVersion() == "":
			return MachineTrust{}, &RotationWait{Upgrade: true, Reason: "it waits for machine " + m.Name + " to be upgraded"}
		default:
			return MachineTrust{Machine: m, trusted: r.GetAuthorities()}, nil
		}
	})
	return all, cmp.Or(errs...)
}

// SeparateProcesses names the parts of the cluster that run on none of its machines. Only an operator can give them certificates.
func (l *Leader) SeparateProcesses() (out []string) {
	edges, _, _, _ := l.LiveEndpoints()
	members := l.n.Members()
	l.n.FSM.Read(func(s *state.State) {
		ownEdges := map[string]bool{}
		for _, m := range s.Machines {
			ownEdges[m.Edge] = true
		}
		for _, e := range edges {
			if !ownEdges[string(e.ID)] {
				out = append(out, "edge "+string(e.ID))
			}
		}
		out = append(out, separateStores(s)...)
		for _, m := range members {
			if _, ok := s.MachineOf(m.ID); !ok && !slices.Contains(s.RemovedMachines, m.ID) {
				out = append(out, "control node "+m.ID)
			}
		}
	})
	return slices.Compact(slices.Sorted(slices.Values(out)))
}

// separateStores names the cells and the etcd clusters that run on none of the machines.
func separateStores(s *state.State) (out []string) {
	for id, c := range s.Cells {
		if !c.Declared() && s.Machines[id].Name == "" {
			out = append(out, "cell "+id)
		}
	}
	for id, r := range s.Regions {
		if !r.OnMachines {
			out = append(out, "the etcd of region "+id)
		}
	}
	return out
}

// OpenAuthority reads this machine's CA, while no rotation replaces its files.
func (l *Leader) OpenAuthority() (*pki.Authority, error) {
	l.n.AuthorityFiles.Lock()
	defer l.n.AuthorityFiles.Unlock()
	return pki.OpenRenewedAuthority(l.n.Config.Machine.CADir)
}
