package api

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"parley/controlplane/state"
	"parley/internal/auth/machinerole"
	"parley/internal/auth/pki"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/problem"
	"parley/internal/topology"
)

// An agent is a machine without a control node. It has no key of the cluster, so the control nodes issue its certificates, and it
// can read and change only what its roles need. They recognize it by its own key, whatever the date or the CA of its certificate.

const (
	// headerAgent names the agent that has sent a request. It is trusted only from control nodes.
	headerAgent = "Parley-Agent"
	restartLock = "locks/restart"
)

// authenticateMachine returns an error unless a control node has sent r, or an agent that may send it. It
// names such an agent in the request.
func authenticateMachine(r *http.Request) error {
	if fromControlNode(r) {
		return nil
	}
	var id pki.Identity
	if r.TLS != nil {
		id, _ = pki.PeerIdentity(*r.TLS) // zero without a certificate
	}
	if id.Role != pki.RoleAgent {
		return problem.New(problem.Unauthentic, "a machine's certificate is required")
	}
	allowed := []string{
		machinev1connect.MachineServiceAnnounceProcedure, machinev1connect.MachineServiceDescribeProcedure,
		machinev1connect.MachineServiceHandOverProcedure, machinev1connect.MachineServiceGetSharedProcedure,
		machinev1connect.MachineServicePutSharedProcedure, machinev1connect.MachineServiceBeginRestartProcedure,
	}
	if !slices.Contains(allowed, r.URL.Path) {
		return problem.New(problem.Denied, "a machine without the control role cannot do this")
	}
	r.Header.Set(headerAgent, id.Name)
	return nil
}

// callingAgent returns the agent that has sent a request, or the zero value if a control node has. An agent
// can act only for itself, so about must be empty or its name.
func (a *Server) callingAgent(ctx context.Context, about string) (m state.Machine, err error) {
	name := requestHeader(ctx).Get(headerAgent)
	if name == "" {
		return m, nil
	}
	a.n.FSM.Read(func(s *state.State) { m = s.Machines[name] })
	switch {
	case !m.IsAgent():
		return m, problem.New(problem.Denied, "machine %.80s is not a member of the cluster", name)
	case about != "" && about != name:
		return m, problem.New(problem.Denied, "machine %s cannot act for another one", name)
	default:
		return m, nil
	}
}

// agentMayRead reports whether an agent needs a shared value, or a part of it.
func agentMayRead(m state.Machine, key string) bool {
	return strings.HasPrefix(key, settingsPrefix) || m.Cell != "" && strings.HasPrefix(key, state.StoresPrefix(m.Cell)) ||
		m.Roles.Has(machinerole.Edge) && strings.HasPrefix(key, "acme/")
}

// agentMayWrite reports whether an agent may change a shared value. An edge takes part in ACME.
func agentMayWrite(m state.Machine, key string) bool {
	acme := strings.HasPrefix(strings.TrimPrefix(key, "locks/"), "acme/")
	return key == restartLockOf(m) || key == state.DuplicatePrefix+m.Name || acme && m.Roles.Has(machinerole.Edge)
}

// restartLockOf returns the lock that a machine holds while it restarts. Each declared cell has its own.
func restartLockOf(m state.Machine) string {
	if m.Cell == "" {
		return restartLock
	}
	return restartLock + "/" + m.Cell
}

// visibleTo returns the shared values that a machine needs. An agent gets only the settings of its roles.
func visibleTo(m state.Machine, values []*machinev1.SharedValue) []*machinev1.SharedValue {
	if !m.IsAgent() {
		return values
	}
	values = slices.DeleteFunc(values, func(v *machinev1.SharedValue) bool { return !agentMayRead(m, v.GetKey()) })
	for _, v := range values {
		if strings.HasPrefix(v.GetKey(), settingsPrefix) {
			var settings map[string][]byte
			_ = json.Unmarshal(v.GetValue(), &settings) // what cannot be decoded is withheld
			maps.DeleteFunc(settings, func(key string, _ []byte) bool { return !m.Roles.Needs(key) })
			v.Value, _ = json.Marshal(settings) // cannot fail for this type
		}
	}
	return values
}

// renewCertificates returns new certificates if an agent's are not from the given CAs, and otherwise nil.
func (a *Server) renewCertificates(agent state.Machine, r *machinev1.DescribeRequest, authorities []byte) (*machinev1.Certificates, error) {
	if !agent.HasKey(r.GetCertificates().GetPublicKey()) || bytes.Equal(r.GetAuthorities(), authorities) {
		return nil, nil //nolint:nilnil // none are due
	}
	return a.certify(agent, r.GetCertificates())
}

// certify issues the certificates of an agent's roles.
func (a *Server) certify(m state.Machine, r *machinev1.CertificateRequest) (*machinev1.Certificates, error) {
	lifetime := time.Duration(min(r.GetLifetimeUs(), pki.DefaultLifetime.Microseconds())) * time.Microsecond
	if lifetime <= 0 {
		return nil, problem.Field("lifetime_us", "must be positive")
	}
	ca, err := a.lead.OpenAuthority()
	if err != nil {
		return nil, err
	}
	region := topology.RegionID(m.Region)
	all := []pki.Identity{{Role: pki.RoleAgent, Region: region, Name: m.Name}}
	if m.Roles.Has(machinerole.Cell) {
		all = append(all, pki.Identity{Role: pki.RoleGateway, Region: region, Cell: topology.CellID(cellOf(m)), Name: m.Name})
	}
	if m.Roles.Has(machinerole.Edge) {
		all = append(all, pki.Identity{Role: pki.RoleEdge, Region: region, Name: m.Edge})
	}
	out := &machinev1.Certificates{Authorities: ca.PEM(), ByRole: map[string][]byte{}}
	for _, id := range all {
		if out.ByRole[string(id.Role)], err = ca.Certify(id, r.GetPublicKey(), lifetime); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// cellOf returns the cell that a machine with the cell role runs.
func cellOf(m state.Machine) string {
	if m.Cell != "" {
		return m.Cell
	}
	return m.Name
}
