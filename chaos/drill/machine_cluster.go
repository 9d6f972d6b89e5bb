package drill

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"time"

	"connectrpc.com/connect"

	"parley/chaos/inject"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/testkit/testcluster"
)

// machineOptions configures a cluster of machines that run `parley serve` and have joined with a token.
type machineOptions struct {
	regions []string // of each machine
	// later is the number of machines that the drill starts itself.
	later int
	// roundTrip is the latency between two regions.
	roundTrip time.Duration
	// onHost avoids network namespaces, so that a drill file's commands can reach the cluster.
	onHost bool
	// floods means that the cells' append logs are too long to check.
	floods bool
	// ownDisks gives each machine a file system that a fault can fill.
	ownDisks bool
	// needsNetwork means that the drill cannot run on loopback addresses, or without its round-trip time.
	needsNetwork bool
	// edgeOnly is the number of machines, at the end of regions, that have no other role.
	edgeOnly int
}

const (
	machineMTU = 1500
	// machineAPIPort is the port of a machine's control API with the default cluster_port.
	machineAPIPort = "8413"
	// machineCallTimeout lets a request move on from a machine that does not respond.
	machineCallTimeout = 5 * time.Second
	// machineStopTimeout exceeds the timeout of a handover.
	machineStopTimeout = 2 * time.Minute
)

// machine is one `parley serve`. A replacement is another machine at the same address.
type machine struct {
	*testcluster.Node

	id        string // its name in the cluster, and its cell
	appendLog string
	destroyed bool
}

// machineCluster holds the machines of a cluster, and their network.
type machineCluster struct {
	machineOptions

	network *testcluster.Network // nil if the machines have loopback addresses
	hosts   []*testcluster.Machine
	users   *testcluster.Machine // runs the swarm and the drill's requests
	all     []*machine           // in the order in which they joined
	disks   []string             // mount points

	lastStart time.Time // when the newest machine became ready
}

// bootMachines starts a cluster of machines, and waits until it has settled.
func (w *cluster) bootMachines(ctx context.Context, o machineOptions) error {
	w.machines = &machineCluster{machineOptions: o}
	if err := w.machines.createHosts(ctx); err != nil {
		return err
	}
	for i, region := range o.regions[:len(o.regions)-o.later] {
		if err := w.addMachine(ctx, w.machines.hosts[i], region); err != nil {
			return err
		}
	}
	if err := w.connectMachineAPI(ctx); err != nil {
		return err
	}
	return w.waitForMachines(ctx)
}

// checkNetwork returns an error if this host lacks the privileges or the programs for network namespaces.
func checkNetwork(ctx context.Context) error {
	network, err := testcluster.NewNetwork(ctx)
	if err != nil {
		return err
	}
	return network.Close()
}

// createHosts gives each machine a network namespace or, if that is impossible, a loopback address.
func (c *machineCluster) createHosts(ctx context.Context) (err error) {
	if !c.onHost {
		if c.network, err = testcluster.NewNetwork(ctx); err != nil && !problem.Is(err, problem.Unsupported) {
			return err
		}
	}
	subnet, err := testcluster.LoopbackSubnet(ctx)
	for i := 0; i <= len(c.regions) && err == nil; i++ {
		if c.users = testcluster.LoopbackMachine(fmt.Sprint(subnet, ".", i+1)); c.network != nil {
			c.users, err = c.network.AddMachine(ctx, machineMTU)
		}
		if i < len(c.regions) {
			c.hosts = append(c.hosts, c.users)
		}
	}
	if err != nil {
		return err
	}
	return c.separateRegions(ctx)
}

// separateRegions adds the latency between regions. It sets roundTrip to 0 if that is impossible.
func (c *machineCluster) separateRegions(ctx context.Context) error {
	if c.network == nil || len(slices.Compact(slices.Clone(c.regions))) == 1 {
		c.roundTrip = 0
	}
	for i, a := range c.hosts {
		for j, b := range c.hosts[:i] {
			if c.roundTrip == 0 || c.regions[i] == c.regions[j] {
				continue
			}
			if err := c.network.AddLatency(ctx, a, b, c.roundTrip); problem.Is(err, problem.Unsupported) && !c.needsNetwork {
				c.roundTrip = 0
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// describeNetwork says under which conditions a drill has measured.
func (c *machineCluster) describeNetwork() string {
	switch {
	case c.network == nil:
		return "on loopback addresses"
	case c.roundTrip == 0:
		return "in network namespaces"
	default:
		return fmt.Sprintf("in network namespaces with a round-trip time of %s between regions", c.roundTrip)
	}
}

func (c *machineCluster) close() error {
	if c == nil {
		return nil
	}
	err := c.unmountDisks()
	if c.network != nil {
		err = errors.Join(err, c.network.Close())
	}
	return err
}

// live returns the machines that have not been destroyed.
func (c *machineCluster) live() []*machine {
	return slices.DeleteFunc(slices.Clone(c.all), func(m *machine) bool { return m.destroyed })
}

// named returns the live machine with a name in the cluster.
func (c *machineCluster) named(id string) (*machine, error) {
	for _, m := range c.live() {
		if m.id == id {
			return m, nil
		}
	}
	return nil, fmt.Errorf("no running machine is named %q", id)
}

// edges returns the URLs of all machines in the order in which user i prefers them.
func (c *machineCluster) edges(i int) (urls []string) {
	for n := range c.hosts {
		urls = append(urls, fmt.Sprintf("http://%s:%d", c.hosts[(i+n)%len(c.hosts)].IP, testcluster.EdgePort))
	}
	return urls
}

// addMachine starts a new machine, which joins the others if there are any.
func (w *cluster) addMachine(ctx context.Context, host *testcluster.Machine, region string) (err error) {
	c := w.machines
	m := &machine{Node: w.AddServe(fmt.Sprint("machine-", len(c.all)+1), host, region)}
	m.Config["allow_faults"] = true
	if err := c.mountDisk(m); err != nil {
		return err
	}
	if slices.Index(c.hosts, host) >= len(c.hosts)-c.edgeOnly {
		m.Config["roles"] = []string{"edge"}
	}
	if len(c.all) == 0 {
		m.Config["url"] = m.URL()
		err = m.Start(ctx)
	} else {
		err = m.Join(ctx, c.live()[0].Node)
	}
	if err != nil {
		return err
	}
	c.lastStart = time.Now()
	m.id, err = m.MachineName()
	m.appendLog, c.all = filepath.Join(m.DataDir, m.id, appendLogName), append(c.all, m)
	return err
}

// destroyMachine makes a machine stop responding for good. A killed process would reset its connections,
// which a machine without power does not do, so without namespaces the process is only suspended.
func (w *cluster) destroyMachine(ctx context.Context, m *machine) error {
	m.destroyed = true
	if err := m.Pause(); err != nil || w.machines.network == nil {
		return err
	}
	return cmp.Or(w.machines.network.Partition(ctx, m.Machine), m.wipe())
}

// wipe kills the machine and deletes its data, except for the append log, which only the checker reads.
func (m *machine) wipe() error {
	kept := m.Path(m.Name + "." + appendLogName)
	if err := cmp.Or(m.Kill(), os.Rename(m.appendLog, kept)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	m.appendLog = kept
	return m.Wipe()
}

// replaceMachine removes a destroyed machine from the cluster, and starts an empty one at its address.
func (w *cluster) replaceMachine(ctx context.Context, m *machine) error {
	if err := m.wipe(); err != nil {
		return err
	}
	if err := eventually(ctx, "remove "+m.id, func() error { _, err := w.cli(ctx, "node", "remove", m.id, "--if-exists"); return err }); err != nil {
		return err
	}
	if n := w.machines.network; n != nil {
		if err := n.Heal(ctx); err != nil {
			return err
		}
	}
	return w.addMachine(ctx, m.Machine, m.Region)
}

// connectMachineAPI creates the API client with a token of its own, because removing a machine revokes that machine's.
func (w *cluster) connectMachineAPI(ctx context.Context) error {
	c := w.machines
	ca, caErr := os.ReadFile(filepath.Join(c.all[0].DataDir, "ca", "ca.pem"))
	var token struct{ Secret string }
	err := c.all[0].LocalCLI().JSON(ctx, &token, "token", "create", "drill", "--scope", "all")
	if err = errors.Join(caErr, err); err != nil {
		return err
	}
	cfg := operator.Config{Token: token.Secret, TLS: &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}}
	cfg.TLS.RootCAs.AppendCertsFromPEM(ca)
	for _, host := range c.hosts[:len(c.hosts)-c.edgeOnly] {
		cfg.URLs = append(cfg.URLs, "https://"+net.JoinHostPort(host.IP, machineAPIPort))
	}
	var options []connect.ClientOption
	if !c.onHost {
		cfg.Dial, options = c.users.Dial, append(options, connect.WithInterceptors(connect.UnaryInterceptorFunc(limitCall)))
	}
	w.api, err = operator.New(cfg, options...)
	return err
}

func limitCall(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		ctx, cancel := context.WithTimeout(ctx, machineCallTimeout)
		defer cancel()
		return next(ctx, req)
	}
}

// waitForMachines waits as an operator does before the next restart.
func (w *cluster) waitForMachines(ctx context.Context) error {
	const attemptTimeout = 10 * time.Second
	return eventually(ctx, "wait for the machines", func() error {
		_, err := w.cli(ctx, "node", "wait", "--timeout", attemptTimeout.String())
		if err != nil {
			inject.DiscardReportedCopies(ctx, w.api, nil)
		}
		return err
	})
}

// waitUntilProtected waits until the control plane reports that any one of the machines can be lost.
func (w *cluster) waitUntilProtected(ctx context.Context) error {
	return eventually(ctx, "wait until any machine can be lost", func() error {
		res, err := w.api.ListNodes(ctx, &controlv1.ListNodesRequest{})
		if err != nil {
			return err
		}
		t := res.GetFaultTolerance()
		needed := func(d *controlv1.FailureDomain) bool { return !d.GetCanBeLost() }
		if len(t.GetMachines()) < len(w.machines.hosts)-w.machines.edgeOnly || slices.ContainsFunc(t.GetMachines(), needed) {
			inject.DiscardReportedCopies(ctx, w.api, nil)
			return fmt.Errorf("the control plane reports {%v}", t)
		}
		return nil
	})
}

// waitForRoles waits until the swarm's workspace has a ready standby, in its primary's region if that has
// another machine, and returns the two machines.
func (w *cluster) waitForRoles(ctx context.Context) (primary, standby *machine, _ error) {
	c := w.machines
	_, err := w.waitForWorkspace(ctx, swarmWorkspace, "a ready standby in the nearest machine", func(ws *controlv1.Workspace) bool {
		primary, _ = c.named(ws.GetCell())
		if standby, _ = c.named(ws.GetStandby().GetCell()); primary == nil || standby == nil || ws.GetStandby().GetStatus() != "ready" {
			return false
		}
		return standby.Region == primary.Region || !slices.ContainsFunc(c.live(), func(m *machine) bool { return m != primary && m.Region == primary.Region })
	})
	return primary, standby, cmp.Or(err, w.waitUntilProtected(ctx))
}

// makeLeader transfers Raft's leadership to a machine.
func (w *cluster) makeLeader(ctx context.Context, m *machine) error {
	return eventually(ctx, "make "+m.id+" the leader", func() error {
		res, err := w.api.GetNode(ctx, &controlv1.GetNodeRequest{Node: m.id})
		if err != nil || res.GetNode().GetLeader() {
			return err
		}
		_, err = w.api.TransferLeader(ctx, &controlv1.TransferLeaderRequest{To: res.GetNode().GetControlId()})
		return cmp.Or(err, errors.New("another machine was the leader"))
	})
}

// countAudited returns the number of audit entries with an action since a time.
func (w *cluster) countAudited(ctx context.Context, action string, since time.Time) (n int, _ error) {
	for page := new(controlv1.Page); ; {
		var res *controlv1.ListAuditResponse
		if err := eventually(ctx, "read the audit log", func() (err error) {
			res, err = w.api.ListAudit(ctx, &controlv1.ListAuditRequest{Action: action, FromUs: since.UnixMicro(), Page: page})
			return err
		}); err != nil {
			return 0, err
		}
		if n, page.Token = n+len(res.GetEntries()), res.GetNextPageToken(); page.GetToken() == "" {
			return n, nil
		}
	}
}
