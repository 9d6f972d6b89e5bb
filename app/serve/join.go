package serve

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"parley/app/oneprocess"
	"parley/app/roles"
	"parley/app/serve/internal/shared"
	"parley/cell/copies/backup"
	controlstate "parley/controlplane/state"
	"parley/internal/auth/jointoken"
	"parley/internal/auth/machinerole"
	"parley/internal/auth/pki"
	"parley/internal/collect"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/textfile"
	"parley/internal/transport/impair"
	"parley/internal/transport/network"
	"parley/internal/transport/portcheck"
)

const (
	discoveryTimeout = 5 * time.Second
	// joinTimeout limits one request with its retries. It covers an election.
	joinTimeout    = 30 * time.Second
	joinRetryDelay = 250 * time.Millisecond
	// peerStartTimeout is how long a join waits for the cell of a machine that may be starting.
	peerStartTimeout = 10 * time.Second
	// cellTimeout is how long a join waits for the creation of the cell that its token names.
	cellTimeout = 10 * time.Minute
)

// joinToken decodes the join setting, which is a token or @FILE.
func (c Config) joinToken() (jointoken.Token, error) {
	file, named := strings.CutPrefix(c.Join, "@")
	if !named {
		return jointoken.Parse(c.Join)
	}
	text, err := textfile.ReadCredential(file)
	if err != nil {
		return jointoken.Token{}, problem.Field("join", "%v", err)
	}
	return jointoken.Parse(string(text))
}

func hashOf(t jointoken.Token) string { return controlstate.HashSecret(t.Secret()) }

// checkJoinSetting verifies that a directory which belongs to an installation is not meant to join. The
// token that it joined with is ignored, so that the same command starts the machine again.
func (c Config) checkJoinSetting(ctx context.Context, id identity) error {
	token, err := c.joinToken()
	if c.Join == "" || err != nil && id.TokenHash != "" || err == nil && hashOf(token) == id.TokenHash { // its file may have been deleted, or the CA rotated
		return nil
	}
	if err != nil {
		return err
	}
	known := c.knownAuthorities(id)
	switch moved := c.Advertise != id.Advertise || c.ClusterPort != id.ClusterPort; {
	case !slices.ContainsFunc(known, token.Pins) && (!c.isAgent() || leadsElsewhere(ctx, token, known)):
		return problem.Field("join", "this token belongs to another cluster than the data in %s; to join that cluster, use another data directory", c.Data)
	case moved && !c.isAgent():
		return problem.Field("join", "%s already belongs to machine %s, so it may be a clone. To add a machine, use another data directory; to change the address of %[2]s, remove this setting", c.Data, id.Name)
	default:
		return nil
	}
}

// leadsElsewhere reports whether a token leads to a cluster that has never had one of the known CAs. An agent may have been absent
// during a rotation.
func leadsElsewhere(ctx context.Context, token jointoken.Token, known []*x509.Certificate) bool {
	_, addr, err := findCluster(ctx, token, token.Addrs)
	if err != nil {
		return false
	}
	theirs, err := fetchAuthorities(ctx, addr, "")
	pins := collect.Map(known, jointoken.Pin)
	return err == nil && !slices.ContainsFunc(theirs, func(ca *x509.Certificate) bool { return slices.Contains(pins, jointoken.Pin(ca)) })
}

// checkJoinerAddress verifies the advertised address of a machine that is about to join.
func (c Config) checkJoinerAddress(ctx context.Context) error {
	return cmp.Or(c.checkAdvertise(ctx), network.CheckNotLoopbackAlias(ctx, cmp.Or(c.Advertise, loopback)))
}

// knownAuthorities returns the cluster's current and earlier CAs, or none if this machine's files cannot be read.
func (c Config) knownAuthorities(id identity) []*x509.Certificate {
	if id.Roles.Has(machinerole.Control) {
		return pki.ReadAuthorities(c.caDir())
	}
	return pki.ReadAuthorities(c.certDir(agentCertDir))
}

// join admits this machine to the token's cluster, and stores its identity. Everything that can be
// checked is checked before the token is used up.
func (c Config) join(ctx context.Context, log *slog.Logger) error {
	token, err := c.joinToken()
	if err != nil {
		return err
	}
	ca, addr, err := findCluster(ctx, token, withoutRepeats(slices.Concat(token.Addrs, c.givenControlAddrs())))
	if err != nil {
		return err
	}
	if c.Advertise == "" {
		if c.Advertise, err = sourceAddress(ctx, addr); err != nil {
			return err
		}
	}
	web := newWebClient(pki.JoinClient(ca))
	defer web.CloseIdleConnections()
	cluster := machinev1connect.NewJoinServiceClient(web, "https://"+addr)
	id, err := c.resolveRoles(ctx, cluster, token, log)
	if err != nil {
		return err
	}
	c.Roles, c.Cell, c.Zone = id.Roles.List(), id.Cell, id.Zone
	request, err := c.joinRequest(id, token)
	if err != nil {
		return err
	}
	if err := cmp.Or(c.checkJoinerAddress(ctx), roles.CheckFree(ctx, c.clusterListeners()...)); err != nil {
		return err
	}
	stopAnswering, err := portsOf(request.GetMachine()).Answer(ctx)
	if err != nil {
		return problem.Wrap(err, problem.Conflict, "advertise, cluster_port: %v", err)
	}
	defer stopAnswering()
	preview, err := requestJoin(ctx, cluster, request)
	if err != nil {
		return err
	}
	if err := cmp.Or(c.checkClusterSettings(ctx, preview), c.checkPeersReachable(ctx, preview.GetPeers())); err != nil {
		return err
	}
	request.DryRun = false
	admitted, err := requestJoin(ctx, cluster, request)
	if err != nil {
		return err
	}
	log.Info("joined the cluster", "name", admitted.GetMachine().GetName(), "advertise", c.Advertise)
	return c.storeJoin(ca, token, admitted)
}

// resolveRoles returns the region, zone, roles and cell that this machine gets with a token. It waits for a cell
// that is created together with its machines.
func (c Config) resolveRoles(ctx context.Context, cluster machinev1connect.JoinServiceClient, token jointoken.Token, log *slog.Logger) (identity, error) {
	asked := &machinev1.Machine{Region: c.Region, Zone: c.zoneOr(""), Roles: c.Roles, Cell: c.Cell, Witness: c.Witness}
	for began, logged := time.Now(), false; ; logged = true {
		r, err := callCluster(ctx, func(ctx context.Context) (*machinev1.ResolveRolesResponse, error) {
			r, err := cluster.ResolveRoles(ctx, &machinev1.ResolveRolesRequest{Secret: token.Secret(), Machine: asked})
			if connect.CodeOf(err) == connect.CodeUnimplemented { // the join reports the different versions
				return &machinev1.ResolveRolesResponse{Machine: asked}, nil
			}
			return r, err
		})
		if r.GetReusable() && c.JoinInArguments && !strings.HasPrefix(c.Join, "@") {
			return identity{}, problem.Field("join", "this token admits further machines, and other users can read it in the "+
				"process list; save it in a file and pass --join @FILE. If they may have seen it, run: parley node revoke-token")
		}
		if err == nil {
			m := r.GetMachine()
			set, err := machinerole.Parse(m.GetRoles())
			return identity{Region: cmp.Or(m.GetRegion(), defaultRegion), Zone: m.GetZone(), Witness: c.Witness, Roles: set, Cell: m.GetCell()}, err
		}
		if !problem.Is(err, problem.Precond) || time.Since(began) > cellTimeout || sleep.For(ctx, time.Second) != nil {
			return identity{}, err
		}
		if !logged {
			log.Warn("waiting to join", "reason", problem.Show(err))
		}
	}
}

// joinRequest returns a dry run. It creates the secret by which the cluster recognizes this machine.
func (c Config) joinRequest(id identity, token jointoken.Token) (*machinev1.JoinRequest, error) {
	request := &machinev1.JoinRequest{DryRun: true, Secret: token.Secret(), Machine: c.describeMachine(id, c.clusterAddresses())}
	if c.isAgent() {
		key, err := c.agentKey()
		request.Certificates = c.certificateRequest(key)
		return request, err
	}
	secret, err := oneprocess.OperatorToken(c.Data)
	request.OperatorTokenHash = controlstate.HashSecret(secret)
	return request, err
}

// storeJoin writes the identity last. Until then, the next start repeats the request.
func (c Config) storeJoin(ca *x509.Certificate, token jointoken.Token, r *machinev1.JoinResponse) error {
	cluster, err := shared.DecodeSettings(r.GetSettings())
	if err != nil {
		return err
	}
	if err := c.writeJSON(settingsFile, storedSettings{Cluster: cluster, Given: c.sharedSettings(shared.Settings{})}); err != nil {
		return err
	}
	m := r.GetMachine()
	id := identity{
		Name: m.GetName(), Region: m.GetRegion(), ControlID: m.GetControlId(), EdgeID: m.GetEdgeId(), Witness: m.GetWitness(),
		Member: true, Joining: true, TokenHash: hashOf(token), Advertise: c.Advertise, ClusterPort: c.ClusterPort,
		Roles: c.roleSet(), Cell: c.Cell, Zone: c.Zone,
	}
	id = id.withMachines(r.GetPeers())
	if c.isAgent() {
		err = c.storeCertificates(id, r.GetCertificates())
	} else {
		files := pki.AuthorityFiles{Certificates: r.GetAuthorities(), Key: r.GetAuthorityKey(), Chain: r.GetAuthorityChain()}
		if len(files.Certificates) == 0 { // the leader runs an earlier release
			files.Certificates = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca.Raw})
		}
		err = files.Write(c.caDir())
	}
	if err != nil {
		return err
	}
	return c.writeJSON(identityFile, id)
}

// newWebClient returns a client for control nodes. It ignores any proxy in the environment.
func newWebClient(trust *tls.Config) *http.Client {
	return &http.Client{Transport: &http.Transport{
		TLSClientConfig: trust, ForceAttemptHTTP2: true, DialContext: impair.Dial(net.Dialer{Timeout: discoveryTimeout}),
		TLSHandshakeTimeout: discoveryTimeout, HTTP2: &http.HTTP2Config{SendPingTimeout: discoveryTimeout, PingTimeout: discoveryTimeout},
	}}
}

// findCluster returns the CA that the token pins, and the first of the addresses that has it.
func findCluster(ctx context.Context, token jointoken.Token, addrs []string) (*x509.Certificate, string, error) {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	type result struct {
		all  []*x509.Certificate
		addr string
		err  error
	}
	results := make(chan result, len(addrs))
	for _, addr := range addrs {
		go func() { // ends with ctx
			all, err := fetchAuthorities(ctx, addr, "")
			results <- result{all, addr, err}
		}()
	}
	var failures []string
	var cause error
	for range addrs {
		switch r := <-results; {
		case errors.Is(r.err, errHandshakeStalled):
			cause = problem.New(problem.Unavailable, "join: the cluster at %s accepts TCP connections, but the TLS handshake stalls; "+
				"unless Parley hangs there, large packets are lost, so check the MTU of this machine and of the network between them", r.addr)
		case r.err != nil:
			failures = append(failures, r.addr+" ("+describeFailure(r.err)+")")
		case slices.ContainsFunc(r.all, token.Pins):
			return r.all[slices.IndexFunc(r.all, token.Pins)], r.addr, nil
		default:
			cause = problem.Field("join", "this token belongs to another cluster than the one at %s; run `parley node token` there to get a new one", r.addr)
		}
	}
	return nil, "", cmp.Or(cause, error(problem.New(problem.Unavailable,
		"join: cannot reach the cluster at %s; check that Parley is running there, and that the firewall allows this TCP port. "+
			"If its machines have moved, get a new token", strings.Join(failures, " or "))))
}

var errHandshakeStalled = errors.New("the TLS handshake has timed out")

// fetchAuthorities returns the current and earlier CAs of the control node at addr, without verifying them. expected, if set,
// names the machine of this cluster that should be there.
func fetchAuthorities(ctx context.Context, addr, expected string) ([]*x509.Certificate, error) {
	const maxResponse = 64 << 10
	web := newWebClient(&tls.Config{MinVersion: tls.VersionTLS13, InsecureSkipVerify: true}) //nolint:gosec // the request has no secret, and a token verifies the response
	defer web.CloseIdleConnections()
	client := machinev1connect.NewJoinServiceClient(web, "https://"+addr, connect.WithReadMaxBytes(maxResponse))
	var handshaking atomic.Bool
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		TLSHandshakeStart: func() { handshaking.Store(true) },
		GotConn:           func(httptrace.GotConnInfo) { handshaking.Store(false) },
	})
	r, err := client.GetAuthority(traced, &machinev1.GetAuthorityRequest{ExpectedMachine: expected})
	if timeout, ok := errors.AsType[net.Error](err); ok && timeout.Timeout() && handshaking.Load() {
		return nil, errHandshakeStalled
	} else if err != nil {
		return nil, err
	}
	current, err := x509.ParseCertificate(r.GetCertificate())
	return append([]*x509.Certificate{current}, pki.ParseCertificates(r.GetChain())...), err
}

func describeFailure(err error) string {
	if op, ok := errors.AsType[*net.OpError](err); ok && !op.Timeout() {
		return op.Err.Error()
	}
	if call, ok := errors.AsType[*connect.Error](err); ok && call.Code() != connect.CodeDeadlineExceeded {
		return call.Message()
	}
	return "no response"
}

func requestJoin(ctx context.Context, cluster machinev1connect.JoinServiceClient, request *machinev1.JoinRequest) (*machinev1.JoinResponse, error) {
	return callCluster(ctx, func(ctx context.Context) (*machinev1.JoinResponse, error) {
		request.NowUs = time.Now().UnixMicro()
		return cluster.Join(ctx, request)
	})
}

// callCluster sends a request of a join, and repeats it while the cluster has no leader.
func callCluster[T any](ctx context.Context, call func(context.Context) (*T, error)) (*T, error) {
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()
	for {
		r, err := call(ctx)
		if err == nil {
			return r, nil
		}
		if kind := operator.KindOf(err); kind != problem.Unavailable && kind != problem.Unknown {
			return nil, problem.New(kind, "%s", describeFailure(err))
		}
		if sleep.For(ctx, joinRetryDelay) != nil {
			return nil, problem.Wrap(err, problem.Unavailable, "join: the cluster cannot admit machines now (%s); check it with `parley status`, and run this command again", describeFailure(err))
		}
	}
}

// checkClusterSettings verifies that this machine could start with the cluster's settings.
func (c Config) checkClusterSettings(ctx context.Context, r *machinev1.JoinResponse) error {
	cluster, err := shared.DecodeSettings(r.GetSettings())
	if err != nil {
		return err
	}
	given := c.sharedSettings(shared.Settings{})
	if keys := c.conflicts(given, cluster); len(keys) > 0 {
		return problem.Field(keys[0], "is set once for the whole cluster, which has %s; remove it here, and change it after the join if necessary", cmp.Or(string(cluster.Values[keys[0]]), "no value"))
	}
	next, err := c.withSettings(cluster, given)
	if err != nil || c.Witness {
		return err
	}
	if err := next.validateResolved(); err != nil {
		return err
	}
	if b := next.backup(); b.To != "" && !backup.IsS3(b.To) && c.runs(machinerole.Cell) { // a bucket's credentials arrive only with the join
		if err := (roles.Cell{Backup: b}).CheckBackup(ctx); err != nil {
			return problem.Wrap(err, problem.Invalid, "the cluster backs up to %s, which every machine needs: %s", b.To, problem.Show(err))
		}
		if id := r.GetBackupDestinationId(); id != "" && id != backup.DestinationID(b.To) {
			return problem.New(problem.Invalid, "the cluster backs up to %s, but this machine has another directory there; mount the same one on every machine, or use S3", b.To)
		}
	}
	return roles.CheckFree(ctx, next.publicListeners()...)
}

func portsOf(m *machinev1.Machine) portcheck.Ports {
	tcp := []string{m.GetControlAddr(), m.GetRaftAddr(), m.GetEtcdAddr()}
	return portcheck.Ports{TCP: slices.DeleteFunc(tcp, func(addr string) bool { return addr == "" }), UDP: m.GetCellAddrs()}
}

// checkPeersReachable probes the ports of the running machines.
func (c Config) checkPeersReachable(ctx context.Context, peers []*machinev1.Machine) error {
	var all portcheck.Ports
	for _, m := range peers {
		ports := portsOf(m)
		if c.isAgent() {
			ports.TCP = slices.DeleteFunc(ports.TCP, func(addr string) bool { return addr == m.GetRaftAddr() })
		}
		all.TCP, all.UDP = append(all.TCP, ports.TCP...), append(all.UDP, ports.UDP...)
	}
	failed := all.Unreachable(ctx)
	for began := time.Now(); len(failed.TCP) == 0 && !failed.Empty() && time.Since(began) < peerStartTimeout && ctx.Err() == nil; {
		_ = sleep.For(ctx, joinRetryDelay) // a machine's cell starts after its control node
		failed = failed.Unreachable(ctx)
	}
	switch {
	case len(failed.TCP) > 0:
		return problem.New(problem.Conflict, "this machine cannot reach all machines of the cluster; open %s in the firewall", failed)
	case !failed.Empty():
		return problem.New(problem.Conflict, "UDP is blocked between this machine and the cluster, although TCP works; open %s in the firewall, in both directions, and check with `parley status` that all cells are running", failed)
	default:
		return nil
	}
}
