package controlplane

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"connectrpc.com/connect"

	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/ids"
	"parley/internal/jointoken"
	"parley/internal/network"
	"parley/internal/pki"
	"parley/internal/portcheck"
	"parley/internal/problem"
)

const (
	defaultJoinTTL = time.Hour
	maxJoinTTL     = 30 * 24 * time.Hour
	// joinTimeout is how long a machine can take to start after it has used its token.
	joinTimeout = 15 * time.Minute
	// maxClockSkew is well below loadReportTTL, which compares the clocks of two machines.
	maxClockSkew = 10 * time.Second
	// settingsPrefix and settingsValuesKey name the shared values that hold the cluster's settings.
	settingsPrefix    = "settings/"
	settingsValuesKey = settingsPrefix + "values"
)

// CreateJoinToken implements ControlService.
func (a *api) CreateJoinToken(ctx context.Context, r *connect.Request[controlv1.CreateJoinTokenRequest]) (*connect.Response[controlv1.CreateJoinTokenResponse], error) {
	ttl := defaultJoinTTL
	if seconds := r.Msg.GetTtlSeconds(); seconds < 0 || seconds > int64(maxJoinTTL.Seconds()) {
		return nil, problem.Field("ttl_seconds", "must be between 1 second and %d days", maxJoinTTL/(24*time.Hour))
	} else if seconds > 0 {
		ttl = time.Duration(seconds) * time.Second
	}
	if err := a.n.linearizable(); err != nil {
		return nil, err
	}
	addrs, err := a.joinAddrs(ctx)
	if err != nil {
		return nil, err
	}
	ca, err := pki.ReadAuthorityCertificate(a.n.cfg.Machine.CADir)
	if err != nil {
		return nil, err
	}
	token, now := jointoken.New(ca, addrs), a.n.deps.Now()
	row := state.JoinToken{ID: ids.New(ids.JoinToken), Hash: state.HashSecret(token.Secret()), Created: now.UnixMicro(), Expires: now.Add(ttl).UnixMicro()}
	out := &controlv1.CreateJoinTokenResponse{JoinToken: joinTokenProto(row)}
	if out.Done, err = a.mutate(ctx, r.Msg.GetMutation(), state.CreateJoinToken, row); err != nil {
		return nil, err
	}
	if !r.Msg.GetMutation().GetDryRun() {
		out.Token = token.Encode()
	}
	return connect.NewResponse(out), nil
}

// joinAddrs returns the addresses at which a new machine can find the cluster, running machines first.
func (a *api) joinAddrs(ctx context.Context) (addrs []netip.AddrPort, err error) {
	if a.n.cfg.Machine == nil {
		return nil, problem.New(problem.Conflict, "machines can join only a cluster that runs `parley serve`; this one runs its roles as separate processes")
	}
	survey := a.n.surveyMachines(ctx)
	slices.SortStableFunc(survey, func(x, y machineStatus) int { return prefer(x.responds(), y.responds()) })
	for _, m := range survey {
		if addr, err := resolve(ctx, m.ControlAddr); err == nil && m.Address != "" && !m.Joining() {
			addrs = append(addrs, addr)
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

func hostOf(hostPort string) string {
	host, _, _ := net.SplitHostPort(hostPort) // it is empty for an invalid address
	return host
}

func joinTokenProto(t state.JoinToken) *controlv1.JoinToken {
	return &controlv1.JoinToken{Id: t.ID, CreatedUs: t.Created, ExpiresUs: t.Expires, UsedBy: t.UsedBy}
}

// ListJoinTokens implements ControlService.
func (a *api) ListJoinTokens(_ context.Context, r *connect.Request[controlv1.ListJoinTokensRequest]) (*connect.Response[controlv1.ListJoinTokensResponse], error) {
	if err := a.readBarrier(r.Header()); err != nil {
		return nil, err
	}
	out := &controlv1.ListJoinTokensResponse{}
	a.n.fsm.read(func(s *state.State) {
		for _, t := range state.Sorted(s.JoinTokens, "", len(s.JoinTokens)) {
			out.JoinTokens = append(out.JoinTokens, joinTokenProto(t))
		}
	})
	return connect.NewResponse(out), nil
}

// RevokeJoinToken implements ControlService.
func (a *api) RevokeJoinToken(ctx context.Context, r *connect.Request[controlv1.RevokeJoinTokenRequest]) (*connect.Response[controlv1.RevokeJoinTokenResponse], error) {
	body := state.RevokeBody{ID: r.Msg.GetId()}
	if err := a.dryRun(state.RevokeJoinToken, body); err != nil { // a rejected entry would stop a node with an older build
		return nil, err
	}
	done, err := a.mutate(ctx, r.Msg.GetMutation(), state.RevokeJoinToken, body)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&controlv1.RevokeJoinTokenResponse{Done: done}), nil
}

// GetAuthority implements JoinService.
func (m machineAPI) GetAuthority(_ context.Context, r *connect.Request[machinev1.GetAuthorityRequest]) (*connect.Response[machinev1.GetAuthorityResponse], error) {
	if name, tell := r.Msg.GetExpectedMachine(), m.n.cfg.Machine.Expected; name != "" && tell != nil {
		tell(name)
	}
	ca, err := pki.ReadAuthorityCertificate(m.n.cfg.Machine.CADir)
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&machinev1.GetAuthorityResponse{Certificate: ca.Raw}), nil
}

// Join implements JoinService.
func (m machineAPI) Join(ctx context.Context, r *connect.Request[machinev1.JoinRequest]) (*connect.Response[machinev1.JoinResponse], error) {
	n, in, now := m.n, r.Msg, m.n.deps.Now()
	if err := n.linearizable(); err != nil {
		return nil, err
	}
	body := state.JoinBody{Machine: machineRecord(in.GetMachine())}
	body.Machine.TokenID, body.Machine.TokenHash, body.Machine.JoinBy = ids.New(ids.Operator), in.GetOperatorTokenHash(), now.Add(joinTimeout).UnixMicro()
	out := &machinev1.JoinResponse{}
	var err error
	n.fsm.read(func(s *state.State) {
		t := s.JoinTokenOf(in.GetSecret())
		body.Token, err = t.ID, s.CheckJoinToken(t, in.GetOperatorTokenHash(), now.UnixMicro())
	})
	if err != nil {
		return nil, err
	}
	if err := m.dryRun(state.JoinMachine, body); err != nil {
		return nil, err
	}
	if len(pki.SplitCertificates(n.deps.Identity.CAPEM())) > 1 {
		return nil, problem.New(problem.Conflict, "the cluster is rotating its CA; finish that with `parley node rotate-ca`, and join with a new token")
	}
	survey := n.surveyMachines(ctx)
	if err := m.checkJoiner(ctx, body.Machine, time.UnixMicro(in.GetNowUs()).Sub(now), survey); err != nil {
		return nil, err
	}
	for _, peer := range survey {
		if peer.health() == machineUp {
			out.Peers = append(out.Peers, machineProto(peer.Machine))
		}
	}
	if in.GetDryRun() {
		for _, r := range n.lead.backupReports(ctx, n.lead.cellIDs()) {
			out.BackupDestinationId = cmp.Or(out.GetBackupDestinationId(), r.DestinationID)
		}
		out.Settings = n.sharedValues(settingsValuesKey)
		return connect.NewResponse(out), nil
	}
	out.Settings = n.sharedValues(settingsPrefix)
	ca, err := pki.OpenAuthority(n.cfg.Machine.CADir)
	if err == nil {
		out.AuthorityKey, err = ca.ExportKey()
	}
	if err == nil {
		from, _ := ctx.Value(clientAddrKey{}).(string) // withClientAddr sets it
		_, _, err = n.propose(state.JoinMachine, callerInfo{actor: "join token " + body.Token, from: from}, body)
	}
	if err != nil {
		return nil, err
	}
	n.fsm.read(func(s *state.State) { out.Machine = machineProto(s.Machines[s.JoinTokens[body.Token].UsedBy]) })
	return connect.NewResponse(out), nil
}

// checkJoiner verifies the version, the clock and the ports of a machine that wants to join.
func (m machineAPI) checkJoiner(ctx context.Context, joiner state.Machine, skew time.Duration, survey machineSurvey) error {
	build := m.n.cfg.Machine.Build
	if joiner.Build != build && !slices.ContainsFunc(survey, func(o machineStatus) bool { return o.health() == machineUp && o.Build == joiner.Build }) {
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
	ports := portcheck.Ports{TCP: []string{joiner.ControlAddr, joiner.RaftAddr}, UDP: joiner.CellAddrs}
	if !joiner.Witness {
		ports.TCP = append(ports.TCP, joiner.EtcdAddr)
	}
	leader, _ := resolve(ctx, m.n.cfg.APIAddr) // it is listening there
	if own.Addr().IsLoopback() != leader.Addr().IsLoopback() {
		return problem.Field("advertise", "this machine has %s and the cluster has %s, but a loopback address works only if all nodes run on one machine; give both an address of your network",
			own.Addr(), leader.Addr())
	}
	if slices.ContainsFunc(slices.Concat(ports.TCP, ports.UDP), func(addr string) bool { return hostOf(addr) != hostOf(joiner.Address) }) {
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
