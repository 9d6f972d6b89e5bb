//go:build e2e

// Package packaged_test runs clusters of machines that have installed the Debian package. Each machine has
// its own systemd and network namespace. `make test-package` builds the packages and the Debian system.
package packaged_test

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/test/workload"
)

const (
	// build.sh builds these packages. The last two have this tree's code. They do not use its version number,
	// which is that of the previous release until the next one.
	previousVersion, currentVersion, nextVersion = "0.3.0", "98.0.0", "99.0.0"

	mtu = 1500
	// handOverTimeout is how long a stopping machine may take to hand over its workspaces.
	handOverTimeout = time.Minute
)

func TestOneRegion(t *testing.T) { growReplaceAndUpgrade(t, "main", "main", "main") }

func TestThreeRegions(t *testing.T) { growReplaceAndUpgrade(t, "eu", "us", "ap") }

type cluster struct {
	t        *testing.T
	network  *testcluster.Network
	shared   string // every machine has this directory at /srv
	machines []*machine
	users    *workload.Users
}

// growReplaceAndUpgrade takes a cluster through its life while users post. No post may fail or be lost.
func growReplaceAndUpgrade(t *testing.T, regions ...string) {
	t.Helper()
	c := bootCluster(t, regions...)
	c.startFirst(currentVersion)
	c.joinAfterOutage(c.machines[1])
	c.joinAfterWrongVersion(c.machines[2])
	c.awaitProtected(currentVersion)
	for i := range c.machines {
		c.replace(i)
	}
	// These users start on all three machines, and their latencies include no failover.
	duringUpgrade := c.startUsers("globex")
	c.awaitProtected(currentVersion)
	c.rollOut(nextVersion)
	c.awaitProtected(nextVersion)
	t.Log("during the upgrade:")
	duringUpgrade.Verify()
	t.Log("in total:")
	c.users.Verify()
	c.removeRunning(c.machines[2])
}

// bootCluster starts one machine without Parley for each of the regions.
func bootCluster(t *testing.T, regions ...string) *cluster {
	t.Helper()
	network, err := testcluster.NewNetwork(t.Context())
	testutil.Must(t, err)
	t.Cleanup(func() { testutil.Must(t, network.Close()) })
	c := &cluster{t: t, network: network, shared: t.TempDir()}
	testutil.Must(t, os.Chmod(c.shared, 0o755))
	for _, region := range regions {
		c.machines = append(c.machines, c.boot(c.addLink(), region))
	}
	return c
}

func (c *cluster) addLink() *testcluster.Machine {
	link, err := c.network.AddMachine(c.t.Context(), mtu)
	testutil.Must(c.t, err)
	return link
}

// startFirst starts the first machine, with further lines in its configuration, and the users.
func (c *cluster) startFirst(release string, settings ...string) {
	m := c.machines[0]
	m.install(release)
	m.configure("serve.yaml")
	m.shell(`printf '%s\n' "$@" >>/etc/parley/serve.yaml; systemctl enable --now parley-serve`, settings...)
	m.awaitReady()
	c.users = c.startUsers("acme")
	timeout, err := time.ParseDuration(strings.NewReplacer("min", "m", " ", "").Replace(m.property("TimeoutStopUSec")))
	if err != nil || timeout <= handOverTimeout {
		c.t.Errorf("the unit's stop timeout is %s (%v), which can interrupt a handover", timeout, err)
	}
}

func (c *cluster) joinOthers(release string) {
	for _, m := range c.machines[1:] {
		m.install(release)
		m.startJoin(c.machines[0].token())
		m.awaitReady()
	}
}

// startUsers creates a workspace whose users know the addresses of all three machines.
func (c *cluster) startUsers(workspace string) *workload.Users {
	first := c.machines[0]
	first.Parley("workspace", "create", "--slug", workspace, "--region", first.region)
	return c.addUsers(workspace, "seed")
}

// addUsers is like startUsers for an existing workspace. prefix starts the names of the new users and their channels.
func (c *cluster) addUsers(workspace, prefix string) *workload.Users {
	seeded, err := c.machines[0].Try(append(workload.SeedArgs(workspace), "--prefix", prefix, "-o", "json")...)
	testutil.Must(c.t, err)
	var edges []string
	for _, m := range c.machines {
		edges = append(edges, "http://"+m.link.IP)
	}
	return workload.StartFrom(c.t, c.addLink(), []byte(seeded), edges...)
}

func (m *machine) token() string { return strings.TrimSpace(m.Eventually("node", "token").Stdout) }

// joinAfterOutage checks that systemd retries a join until the cluster is reachable.
func (c *cluster) joinAfterOutage(m *machine) {
	m.install(currentVersion)
	testutil.Must(c.t, c.network.Partition(c.t.Context(), m.link))
	m.startJoin(c.machines[0].token())
	m.awaitLog("cannot reach the cluster")
	testutil.Must(c.t, c.network.Heal(c.t.Context()))
	m.awaitReady()
	m.shell("rm /etc/parley/join-token; systemctl restart parley-serve")
	m.awaitReady()
}

// joinAfterWrongVersion checks that another version is refused, and that the token remains valid.
func (c *cluster) joinAfterWrongVersion(m *machine) {
	m.install(nextVersion)
	m.startJoin(c.machines[1].token())
	m.expectStaysDown("this machine runs Parley " + nextVersion + ", but the cluster runs " + currentVersion)
	m.install(currentVersion)
	m.shell("systemctl start parley-serve")
	m.awaitReady()
}

// awaitProtected runs `parley node wait`, and checks that any of three machines can then be lost.
func (c *cluster) awaitProtected(versions ...string) {
	type domain struct {
		CanBeLost bool `json:"can_be_lost"`
	}
	var list struct {
		Nodes     []struct{ Build string }
		Tolerance struct{ Machines, Regions []domain } `json:"fault_tolerance"`
	}
	c.machines[0].Decode(&list, "node", "wait", "--timeout", "2m")
	domains := list.Tolerance.Machines
	if len(list.Tolerance.Regions) > 1 {
		domains = append(domains, list.Tolerance.Regions...)
	}
	if len(list.Nodes) != len(c.machines) || len(list.Tolerance.Machines) != len(c.machines) || slices.Contains(domains, domain{}) {
		c.t.Fatalf("parley node wait returned before the cluster was protected: %+v", list)
	}
	for _, n := range list.Nodes {
		if !slices.Contains(versions, n.Build) {
			c.t.Errorf("a machine runs version %s, want one of %v", n.Build, versions)
		}
	}
	c.users.AwaitPosts()
}

// replace destroys a machine, which stops responding without closing a connection. Its replacement boots at
// the same address with the user data of the Terraform example.
func (c *cluster) replace(i int) {
	lost, survivor := c.machines[i], c.machines[(i+1)%len(c.machines)]
	began := time.Now()
	c.users.Failover(func() {
		testutil.Must(c.t, c.network.Partition(c.t.Context(), lost.link))
		lost.powerOff()
		survivor.Eventually("node", "remove", lost.link.IP, "--if-exists") // refused until its workspaces have failed over
	})
	removed := time.Since(began)
	m := c.boot(lost.link, lost.region)
	c.machines[i] = m
	testutil.Must(c.t, c.network.Heal(c.t.Context()))
	m.runCloudInit(currentVersion, survivor.token())
	m.awaitReady()
	c.awaitProtected(currentVersion)
	c.t.Logf("destroyed %s: removed after %s, replaced after %s", lost.link.IP, removed.Round(time.Second), time.Since(began).Round(time.Second))
}

// rollOut installs a package everywhere, and runs `parley upgrade`. Each service must keep its process, and its watchdog.
func (c *cluster) rollOut(version string) {
	var pids []string
	for _, m := range c.machines {
		pids = append(pids, m.property("MainPID"))
		m.install(version)
	}
	c.machines[0].Parley("upgrade", "--allow-no-backup")
	for i, m := range c.machines {
		m.awaitLog("restarting with the installed version")
		if pid, state := m.property("MainPID"), m.property("ActiveState"); pid != pids[i] || state != "active" {
			c.t.Errorf("the service on %s is %s with PID %s, want active with %s", m.link.IP, state, pid, pids[i])
		}
	}
}

// upgrade installs the new package, which must leave the restart to the operator.
func (c *cluster) upgrade(m *machine, from, to string) {
	before := m.property("MainPID")
	if out := m.install(to); !strings.Contains(out, "parley node wait") || m.property("MainPID") != before {
		c.t.Errorf("the package must keep the service running, and explain the restart:\n%s", out)
	}
	began := time.Now()
	m.shell("systemctl restart parley-serve")
	m.awaitLog("handed over the workspaces")
	m.awaitReady()
	c.awaitProtected(from, to)
	if restarts := m.property("NRestarts"); restarts != "0" {
		c.t.Errorf("systemd restarted the service on %s %s times", m.link.IP, restarts)
	}
	c.t.Logf("upgraded %s in %s", m.link.IP, time.Since(began).Round(time.Second))
}

// removeRunning checks that a removed machine stops and stays down.
func (c *cluster) removeRunning(m *machine) {
	c.machines[0].Parley("node", "drain", m.link.IP)
	c.machines[0].Eventually("node", "remove", m.link.IP)
	m.expectStaysDown("was removed from its cluster")
}
