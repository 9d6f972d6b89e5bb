package api

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"parley/controlplane/node"
	"parley/controlplane/state"
	"parley/internal/auth/jointoken"
	"parley/internal/auth/machinerole"
	"parley/internal/auth/pki"
	"parley/internal/collect"
	controlv1 "parley/internal/gen/parley/control/v1"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/transport/network"
	"parley/internal/transport/portcheck"
)

const (
	defaultJoinTTL = time.Hour
	maxJoinTTL     = 30 * 24 * time.Hour
	// maxAgentJoinTTL applies to a token that gives no key of the cluster. A scaling group keeps using it.
	maxAgentJoinTTL = 365 * 24 * time.Hour
	// joinTimeout is how long a machine can take to start after it has used its token.
	joinTimeout = 15 * time.Minute
	// maxClockSkew is well below loadReportTTL, which compares the clocks of two machines.
	maxClockSkew = 10 * time.Second
	// settingsPrefix and settingsValuesKey name the shared values that hold the cluster's settings.
	settingsPrefix    = "settings/"
	settingsValuesKey = settingsPrefix + "values"
)

// CreateJoinToken implements ControlService.
func (a *Server) CreateJoinToken(ctx context.Context, r *controlv1.CreateJoinTokenRequest) (*controlv1.CreateJoinTokenResponse, error) {
	scope, err := joinScopeOf(r.GetScope())
	if err != nil {
		return nil, err
	}
	ttl, limit := defaultJoinTTL, maxJoinTTL
	if !scope.Roles.Has(machinerole.Control) {
		limit = maxAgentJoinTTL
	}
	if seconds := r.GetTtlSeconds(); seconds < 0 || seconds > int64(limit.Seconds()) {
		return nil, problem.Field("ttl_seconds", "must be between 1 second and %d days", limit/(24*time.Hour))
	} else if seconds > 0 {
		ttl = time.Duration(seconds) * time.Second
	}
	if err := a.n.Linearizable(); err != nil {
		return nil, err
	}
	addrs, err := a.joinAddrs(ctx)
	if err != nil {
		return nil, err
	}
	ca, err := pki.ReadAuthorityCertificate(a.n.Config.Machine.CADir)
	if err != nil {
		return nil, err
	}
	token, now := jointoken.New(ca, addrs), a.n.Deps.Now()
	row := state.JoinToken{
		ID: ids.New(ids.JoinToken), Hash: state.HashSecret(token.Secret()), Created: now.UnixMicro(), Expires: now.Add(ttl).UnixMicro(),
		JoinScope: scope, Addrs: token.Addrs, Pin: jointoken.Pin(ca),
	}
	out := &controlv1.CreateJoinTokenResponse{JoinToken: joinTokenProto(row)}
	entry, err := a.joinTokenEntry(ctx, scope)
	if err != nil {
		return nil, err
	}
	if out.Done, err = a.mutate(ctx, r.GetMutation(), entry, row); err != nil {
		return nil, err
	}
	if !r.GetMutation().GetDryRun() {
		out.Token = token.Encode()
	}
	return out, nil
}

// joinTokenEntry returns the entry type that creates a token. Release 0.3.0 would drop the zone of a scoped one.
func (a *Server) joinTokenEntry(ctx context.Context, scope state.JoinScope) (state.Type, error) {
	switch {
	case scope.Zone != "":
		return state.CreateZonalToken, a.n.CheckEntrySupport(ctx, state.CreateZonalToken)
	case scope != state.JoinScope{}:
		return state.CreateScopedToken, nil
	default:
		return state.CreateJoinToken, nil
	}
}

func joinScopeOf(in *controlv1.JoinScope) (state.JoinScope, error) {
	roles, err := machinerole.Parse(in.GetRoles())
	if in.GetCell() != "" {
		roles = cmp.Or(roles, machinerole.Cell)
	}
	return state.JoinScope{Region: in.GetRegion(), Zone: in.GetZone(), Roles: roles, Cell: in.GetCell(), Machines: int(in.GetMachines())}, err
}

// joinAddrs returns the addresses at which a new machine can find the cluster, running machines first.
func (a *Server) joinAddrs(ctx context.Context) (addrs []string, err error) {
	if a.n.Config.Machine == nil {
		return nil, problem.New(problem.Conflict, "machines can join only a cluster that runs `parley serve`; this one runs its roles as separate processes")
	}
	var machines []state.Machine
	a.n.FSM.Read(func(s *state.State) { machines = slices.DeleteFunc(s.SortedMachines(), state.Machine.IsAgent) })
	survey := a.n.Survey(ctx, machines)
	slices.SortStableFunc(survey, func(x, y node.MachineStatus) int { return node.Prefer(x.Responds(), y.Responds()) })
	for _, m := range survey {
		if err := network.CheckNotLoopbackAlias(ctx, node.HostOf(m.Address)); err != nil && m.Control == a.n.Config.ID {
			return nil, problem.New(problem.Conflict, "machine %s cannot accept others: %s", m.Name, problem.Show(err))
		}
		if m.Address != "" && !m.Joining() && len(m.ControlAddr) <= jointoken.MaxAddrLen {
			addrs = append(addrs, m.ControlAddr)
		}
	}
	if len(addrs) == 0 {
		return nil, problem.New(problem.Conflict, "other machines cannot reach this one yet; restart `parley serve` with --advertise and this machine's IP address (127.0.0.1 for a trial on one machine)")
	}
	return addrs, nil
}

// resolve returns the address of a host:port, preferring IPv4 as listeners do.
func resolve(ctx context.Context, hostPort string) (netip.AddrPort, error) {
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return netip.AddrPort{}, err
	}
	ip, err := network.Resolve(ctx, host)
	if err != nil {
		return netip.AddrPort{}, err
	}
	return netip.ParseAddrPort(net.JoinHostPort(ip.String(), port))
}

func joinTokenProto(t state.JoinToken) *controlv1.JoinToken {
	out := &controlv1.JoinToken{Id: t.ID, CreatedUs: t.Created, ExpiresUs: t.Expires, UsedBy: t.UsedBy}
	if t.JoinScope != (state.JoinScope{}) {
		machines := int32(t.Machines) //nolint:gosec // it came from an int32
		out.Scope = &controlv1.JoinScope{Region: t.Region, Zone: t.Zone, Roles: t.Roles.List(), Cell: t.Cell, Machines: machines}
	}
	return out
}

// ListJoinTokens implements ControlService.
func (a *Server) ListJoinTokens(ctx context.Context, _ *controlv1.ListJoinTokensRequest) (*controlv1.ListJoinTokensResponse, error) {
	if err := a.readBarrier(ctx); err != nil {
		return nil, err
	}
	out, pins := &controlv1.ListJoinTokensResponse{}, a.authorityPins()
	a.n.FSM.Read(func(s *state.State) {
		for _, t := range state.Sorted(s.JoinTokens, "", len(s.JoinTokens)) {
			token := joinTokenProto(t)
			token.Problem = s.JoinTokenProblem(t, pins, a.n.Deps.Now().UnixMicro())
			for _, m := range s.GroupOf(t.ID) {
				token.Members = append(token.Members, m.Name)
			}
			out.JoinTokens = append(out.JoinTokens, token)
		}
	})
	return out, nil
}

// authorityPins identifies the current CA, and the earlier ones from which a token can still verify it.
func (a *Server) authorityPins() []string {
	if a.n.Config.Machine == nil {
		return nil
	}
	return collect.Map(pki.ReadAuthorities(a.n.Config.Machine.CADir), jointoken.Pin)
}

// joinTokenFindings names the tokens with which a scaling group can no longer replace its members.
func (a *Server) joinTokenFindings() (findings []string) {
	pins, now := a.authorityPins(), a.n.Deps.Now().UnixMicro()
	a.n.FSM.Read(func(s *state.State) {
		for _, t := range state.Sorted(s.JoinTokens, "", len(s.JoinTokens)) {
			why := s.JoinTokenProblem(t, pins, now)
			if now >= t.Expires && len(s.GroupOf(t.ID)) > 0 {
				why = "it has expired"
			}
			if why != "" && t.Machines > 0 {
				findings = append(findings, "no new machine can join with token "+t.ID+": "+why+"; give its scaling group a new one "+
					"from `parley node token`, and run: parley node revoke-token "+t.ID)
			}
		}
	})
	return findings
}

// RevokeJoinToken implements ControlService. It also removes the members of a scaling group that are down,
// because no machine can replace them any more.
func (a *Server) RevokeJoinToken(ctx context.Context, r *controlv1.RevokeJoinTokenRequest) (*controlv1.RevokeJoinTokenResponse, error) {
	body := state.RevokeBody{ID: r.GetId()}
	if err := a.dryRun(state.RevokeJoinToken, body); err != nil {
		return nil, err
	}
	var group []state.Machine
	a.n.FSM.Read(func(s *state.State) { group = s.GroupOf(body.ID) })
	for _, m := range a.n.Survey(ctx, group) {
		if m.Responds() && !m.Stopping {
			continue
		}
		if _, err := a.mutate(ctx, r.GetMutation(), state.RemoveMachine, state.RemoveMachineBody{ID: m.Name}); err != nil {
			a.n.Log.Warn("failed to remove a machine of a scaling group", "machine", m.Name, "err", err)
		}
	}
	done, err := a.mutate(ctx, r.GetMutation(), state.RevokeJoinToken, body)
	if err != nil {
		return nil, err
	}
	return &controlv1.RevokeJoinTokenResponse{Done: done}, nil
}

// GetAuthority implements JoinService.
func (m machineAPI) GetAuthority(_ context.Context, r *machinev1.GetAuthorityRequest) (*machinev1.GetAuthorityResponse, error) {
	if name, tell := r.GetExpectedMachine(), m.n.Config.Machine.Expected; name != "" && tell != nil {
		tell(name)
	}
	ca, err := m.lead.OpenAuthority()
	if err != nil {
		return nil, err
	}
	return &machinev1.GetAuthorityResponse{Certificate: ca.Certificate().Raw, Chain: ca.Chain()}, nil
}

// ResolveRoles implements JoinService. It accepts a used token, because the machine may be repeating its join.
func (m machineAPI) ResolveRoles(
	_ context.Context, r *machinev1.ResolveRolesRequest,
) (*machinev1.ResolveRolesResponse, error) {
	row, err := joinerRecord(r.GetMachine())
	if err := cmp.Or(err, m.n.Linearizable()); err != nil {
		return nil, err
	}
	var t state.JoinToken
	m.n.FSM.Read(func(s *state.State) {
		t = s.JoinTokenOf(r.GetSecret())
		if t.UsedBy == "" {
			err = s.CheckJoinToken(t, "", m.n.Deps.Now().UnixMicro())
		}
		if err == nil {
			row, err = s.Resolve(t, row)
		}
	})
	if err == nil {
		row.Zone, err = t.ResolveZone(row.Zone)
	}
	if err != nil {
		return nil, err
	}
	return &machinev1.ResolveRolesResponse{Machine: machineProto(row), Reusable: t.Machines > 0}, nil
}

// Join implements JoinService.
func (m machineAPI) Join(ctx context.Context, in *machinev1.JoinRequest) (*machinev1.JoinResponse, error) {
	n := m.n
	skew := time.UnixMicro(in.GetNowUs()).Sub(n.Deps.Now())
	entry, body, err := m.planJoin(in)
	if err != nil {
		return nil, err
	}
	survey := n.SurveyMachines(ctx)
	full := false
	n.FSM.Read(func(s *state.State) { full = len(s.GroupOf(body.Token)) >= s.JoinTokens[body.Token].Machines })
	absent := survey.AbsentFrom(body.Token, body.Machine, full)
	if full || absent.Address == body.Machine.Address {
		body.Replaces = absent.Name
	}
	if err := m.dryRun(entry, body); err != nil {
		return nil, err
	}
	if err := m.checkJoiner(ctx, body.Machine, skew, survey); err != nil {
		return nil, err
	}
	out := &machinev1.JoinResponse{}
	for _, peer := range survey {
		if peer.Health() == node.MachineUp && !peer.IsAgent() {
			out.Peers = append(out.Peers, machineProto(peer.Machine))
		}
	}
	if !in.GetDryRun() && body.Replaces == "" && absent.Name != "" { // it is no longer missed, but keeps its place for a while
		if _, _, err := n.Propose(state.StopMachine, node.CallerInfo{}, state.DeleteBody{ID: absent.Name}); err != nil {
			return nil, err
		}
	}
	if !in.GetDryRun() {
		return out, m.admitMachine(ctx, entry, body, in, out)
	}
	for _, r := range m.lead.BackupReports(ctx, m.lead.CellIDs()) {
		out.BackupDestinationId = cmp.Or(out.GetBackupDestinationId(), r.DestinationID)
	}
	out.Settings = visibleTo(body.Machine, m.n.SharedValues(settingsValuesKey))
	return out, nil
}

// planJoin verifies the token of a request, and returns the entry for it.
func (m machineAPI) planJoin(in *machinev1.JoinRequest) (entry state.Type, body state.JoinBody, err error) {
	n, now := m.n, m.n.Deps.Now()
	joiner, err := joinerRecord(in.GetMachine())
	if err := cmp.Or(err, n.Linearizable()); err != nil {
		return entry, body, err
	}
	joiner.JoinBy = now.Add(joinTimeout).UnixMicro()
	if joiner.IsAgent() {
		joiner.TokenHash = state.HashSecret(string(in.GetCertificates().GetPublicKey()))
	} else {
		joiner.TokenID, joiner.TokenHash = ids.New(ids.Operator), in.GetOperatorTokenHash()
	}
	var t state.JoinToken
	n.FSM.Read(func(s *state.State) {
		t = s.JoinTokenOf(in.GetSecret())
		err = s.CheckJoinToken(t, joiner.TokenHash, now.UnixMicro())
	})
	body = state.JoinBody{Token: t.ID, Machine: joiner}
	if err != nil || joiner.Roles == "" && t.JoinScope == (state.JoinScope{}) {
		return state.JoinMachine, body, err
	}
	return state.JoinWithRoles, body, nil
}

// admitMachine uses the token, and adds the machine's name, settings and credentials to out.
func (m machineAPI) admitMachine(
	ctx context.Context, entry state.Type, body state.JoinBody, in *machinev1.JoinRequest, out *machinev1.JoinResponse,
) error {
	n := m.n
	from, _ := ctx.Value(clientAddrKey{}).(string) // withClientAddr sets it
	if _, _, err := n.Propose(entry, node.CallerInfo{Actor: "join token " + body.Token, From: from}, body); err != nil {
		return err
	}
	var joined state.Machine
	n.FSM.Read(func(s *state.State) { joined = s.JoinerOf(s.JoinTokens[body.Token], body.Machine.TokenHash) })
	if joined.Name == "" {
		return problem.New(problem.Unavailable, "the machine or its token was removed during the join; try again")
	}
	out.Machine, out.Settings = machineProto(joined), visibleTo(joined, m.n.SharedValues(settingsPrefix))
	if err := n.RecordKeyHolder(joined, false); err != nil { // the leader also removes a machine that does not finish its join
		return err
	}
	ca, err := m.lead.OpenAuthority() // after the entry, so that a rotation includes the machine or has changed these files
	if err != nil {
		return err
	}
	if joined.IsAgent() {
		out.Certificates, err = m.certify(joined, in.GetCertificates())
		return err
	}
	files, err := ca.Files()
	out.Authorities, out.AuthorityKey, out.AuthorityChain = files.Certificates, files.Key, files.Chain
	return err
}

// checkJoiner verifies the version, the clock and the ports of a machine that wants to join.
func (m machineAPI) checkJoiner(ctx context.Context, joiner state.Machine, skew time.Duration, survey node.MachineSurvey) error {
	build := m.n.Config.Machine.Build
	if joiner.Build != build && !slices.ContainsFunc(survey, func(o node.MachineStatus) bool { return o.Health() == node.MachineUp && o.Build == joiner.Build }) {
		return problem.New(problem.Invalid, "this machine runs Parley %.80s, but the cluster runs %s; install that version here, or upgrade the cluster first", joiner.Build, build)
	}
	if direction := "ahead of"; skew.Abs() > maxClockSkew {
		if skew < 0 {
			direction = "behind"
		}
		return problem.New(problem.Conflict, "this machine's clock is %s %s the cluster's, and the limit is %s; synchronize the clocks, for example with NTP",
			skew.Abs().Round(time.Second), direction, maxClockSkew)
	}
	own, err := resolve(ctx, joiner.Address)
	if err != nil {
		return problem.Field("advertise", "the cluster cannot resolve %.80q", joiner.Address)
	}
	ports := portcheck.Ports{TCP: []string{joiner.ControlAddr}, UDP: joiner.CellAddrs}
	if !joiner.IsAgent() {
		ports.TCP = append(ports.TCP, joiner.RaftAddr)
	}
	if !joiner.IsAgent() && !joiner.Witness {
		ports.TCP = append(ports.TCP, joiner.EtcdAddr)
	}
	leader, _ := resolve(ctx, m.n.Config.APIAddr) // it is listening there
	if own.Addr().IsLoopback() != leader.Addr().IsLoopback() {
		return problem.Field("advertise", "this machine has %s and the cluster has %s, but a loopback address works only if all nodes run on one machine; give both an address of your network",
			own.Addr(), leader.Addr())
	}
	onOtherHost := func(addr string) bool { return node.HostOf(addr) != node.HostOf(joiner.Address) }
	if slices.ContainsFunc(slices.Concat(ports.TCP, ports.UDP), onOtherHost) {
		return problem.Field("advertise", "all of the machine's ports must be on %s", own.Addr())
	}
	switch failed := ports.Unreachable(ctx); {
	case len(failed.TCP) > 0:
		return problem.New(problem.Conflict, "advertise: the cluster's machine at %s cannot reach this one at %s; advertise an address that it can reach, and open these ports in the firewall", leader.Addr(), failed)
	case !failed.Empty():
		return problem.New(problem.Conflict, "UDP is blocked between the cluster's machine at %s and this one, although TCP works; open %s in the firewall, in both directions", leader.Addr(), failed)
	default:
		return nil
	}
}
