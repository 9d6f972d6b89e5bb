//go:build e2e

package adoption_test

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"parley/client"
	"parley/internal/problem"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/test/workload"
)

// fleet is a cluster of `parley serve` processes, each on a loopback address of its own.
type fleet struct {
	t       *testing.T
	cluster *testcluster.Cluster
	network *testcluster.Network // nil unless each machine has a network namespace
	subnet  string
	added   int
}

// fleetMachine is one of them.
type fleetMachine struct {
	*testcluster.Node
	clustertest.Commands
	t *testing.T
}

func newFleet(t *testing.T) *fleet {
	t.Helper()
	return &fleet{t: t, cluster: clustertest.New(t, testcluster.Config{}), subnet: valueOf(testcluster.LoopbackSubnet(t.Context()))}
}

// newNetworkFleet returns a fleet in network namespaces, or skips the test if it cannot create any.
func newNetworkFleet(t *testing.T) *fleet {
	t.Helper()
	network, err := testcluster.NewNetwork(t.Context())
	if problem.Is(err, problem.Unsupported) {
		t.Skip(err)
	}
	testutil.Must(t, err)
	testutil.CloseAtEnd(t, network)
	f := newFleet(t)
	f.network = network
	return f
}

// add returns a machine that has not been started.
func (f *fleet) add(region string) fleetMachine {
	f.t.Helper()
	if f.network != nil {
		return f.addOn(valueOf(f.network.AddMachine(f.t.Context(), 1500)), region)
	}
	f.added++
	return f.addOn(testcluster.LoopbackMachine(fmt.Sprint(f.subnet, ".", f.added)), region)
}

func (f *fleet) addOn(host *testcluster.Machine, region string) fleetMachine {
	f.t.Helper()
	n := f.cluster.AddServe(fmt.Sprint("machine-", len(f.cluster.Nodes())+1), host, region)
	return fleetMachine{n, clustertest.NewCommands(f.t, n.LocalCLI), f.t}
}

// first starts a cluster's first machine.
func (f *fleet) first() fleetMachine {
	f.t.Helper()
	m := f.add("main")
	m.Config["url"] = m.URL()
	m.start()
	return m
}

// join adds a machine with a token from via.
func (f *fleet) join(via fleetMachine, region string) fleetMachine {
	f.t.Helper()
	m := f.add(region)
	testutil.Must(f.t, m.Join(f.t.Context(), via.Node))
	return m
}

func (m fleetMachine) start() {
	m.t.Helper()
	testutil.Must(m.t, m.Start(m.t.Context()))
}

func (m fleetMachine) token(flags ...string) string {
	m.t.Helper()
	return strings.TrimSpace(m.Eventually(append([]string{"node", "token"}, flags...)...).Stdout)
}

// refused starts the machine with additional flags, and expects it to exit with a code and a message.
func (m fleetMachine) refused(code int, message string, flags ...string) {
	m.t.Helper()
	cli := testcluster.CLI{Binary: m.Command[0], Machine: m.Machine}
	r, _ := cli.Run(m.t.Context(), slices.Concat([]string{"serve", "--config", valueOf(m.WriteConfig())}, flags)...) // the result has the exit code
	if m.t.Log(r.Stderr); r.Code != code || !strings.Contains(r.Stderr, message) {
		m.t.Errorf("got exit code %d, want %d and a message with %q", r.Code, code, message)
	}
}

type listedNode struct {
	Name, Health  string
	Voter, Leader bool
}

func (m fleetMachine) nodes() []listedNode {
	m.t.Helper()
	var list struct{ Nodes []listedNode }
	m.Eventually("node", "list")
	m.Decode(&list, "node", "list")
	return list.Nodes
}

type shownWorkspace struct {
	Cell          string
	StandbyPolicy string `json:"standby_policy"`
	Standby       struct{ Cell, Status string }
}

// awaitWorkspace waits until the workspace satisfies a condition, and returns it.
func (m fleetMachine) awaitWorkspace(slug, what string, holds func(shownWorkspace) bool) (w shownWorkspace) {
	m.t.Helper()
	workload.Until(m.t, what, func() bool {
		w = shownWorkspace{}
		return m.LocalCLI().JSON(m.t.Context(), &w, "workspace", "show", slug) == nil && holds(w)
	})
	return w
}

// awaitStandby waits until the workspace has a ready standby in a cell.
func (m fleetMachine) awaitStandby(slug, cell string) shownWorkspace {
	m.t.Helper()
	return m.awaitWorkspace(slug, "the standby is ready in "+cell, func(w shownWorkspace) bool { return w.Standby.Cell == cell && w.Standby.Status == "ready" })
}

// installation adapts the machine to the helpers for a single `parley serve`.
func (m fleetMachine) installation() *installation {
	return &installation{Commands: m.Commands, t: m.t, dir: m.DataDir, url: m.URL()}
}

func (m fleetMachine) client(workspace, user string) *client.Client {
	m.t.Helper()
	return m.installation().client(workspace, user)
}

// copyDataTo copies the machine's data directory, as cloning its disk does.
func (m fleetMachine) copyDataTo(other fleetMachine) {
	m.t.Helper()
	testutil.Must(m.t, m.Pause())
	m.copyPausedDataTo(other)
	testutil.Must(m.t, m.Continue())
}

func (m fleetMachine) copyPausedDataTo(other fleetMachine) {
	m.t.Helper()
	testutil.Must(m.t, exec.CommandContext(m.t.Context(), "cp", "-a", m.DataDir, other.DataDir).Run())
}
