//go:build e2e

package adoption_test

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"parley/internal/auth/pki"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/sleep"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/test/workload"
)

// shortLifetime lets the certificates of an agent expire during a test.
const shortLifetime = 8 * time.Second

// joinAgent adds a machine without the control role, whose certificates last for shortLifetime.
func (f *fleet) joinAgent(token string) fleetMachine {
	f.t.Helper()
	m := f.add("")
	m.Set(testcluster.Settings{"join": token, "internal_cert_lifetime": shortLifetime.String()})
	m.start()
	return m
}

// twinOf returns a machine at a new address with the settings of m. It has no data yet.
func (f *fleet) twinOf(m fleetMachine) fleetMachine {
	f.t.Helper()
	next := f.add("")
	for _, key := range []string{"join", "url", "internal_cert_lifetime"} {
		if value, ok := m.Config[key]; ok {
			next.Config[key] = value
		}
	}
	return next
}

// move gives a stopped machine's data to a new one at another address.
func (f *fleet) move(m fleetMachine) fleetMachine {
	f.t.Helper()
	next := f.twinOf(m)
	testutil.Must(f.t, os.Rename(m.DataDir, next.DataDir))
	return next
}

func (m fleetMachine) launch() {
	m.t.Helper()
	testutil.Must(m.t, m.Launch())
}

// awaitExit waits until the machine has failed with a message. Its exit code depends on whether it had started.
func (m fleetMachine) awaitExit(message string) {
	m.t.Helper()
	workload.Until(m.t, m.Name+" exits", func() bool { return !m.Running() })
	if out := m.Output(); m.ExitCode() == 0 || !strings.Contains(out, message) {
		m.t.Fatalf("got exit code %d, want a failure with %q:\n%s", m.ExitCode(), message, out[max(0, len(out)-2000):])
	}
}

// newSoleCopy returns a cluster whose workspace is only on a cell agent.
func newSoleCopy(t *testing.T) (w *trio, control, cell fleetMachine) {
	t.Helper()
	f := newFleet(t)
	control = f.first()
	general, _ := control.installation().createWorkspace("acme", "ann")
	cell = f.joinWith(control, "--roles", "cell")
	control.Eventually("workspace", "update", "acme", "--standby", "none")
	control.Eventually("workspace", "move", "acme", "--to", "main-2")
	return &trio{fleet: f, general: general.ID}, control, cell
}

func TestMembership_AgentsReturnAfterTheirCertificatesHaveExpired(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.first()
	general, _ := a.installation().createWorkspace("acme", "ann")
	running, restarted := f.joinAgent(a.token("--roles", "cell")), f.joinAgent(a.token("--roles", "cell"))
	a.Eventually("node", "drain", "main-1")
	a.awaitProtected("main-1")
	w := &trio{fleet: f, general: general.ID}
	w.post(a.client("acme", "ann"), 3)

	a.kill()
	testutil.Must(t, sleep.For(t.Context(), shortLifetime))
	restarted.kill()
	restarted.launch()
	a.start()
	a.Parley("node", "wait", "--timeout", "2m")
	w.post(a.client("acme", "ann"), 1)
	w.verify(a)
	testutil.Must(t, running.Alive())
}

func TestMembership_AbsentAgentsFollowANewControlMachineAndCA(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.first()
	a.installation().createWorkspace("acme", "ann")
	group := a.token("--roles", "edge", "--machines", "3")
	cell, edge, moved, removed := f.joinWith(a, "--roles", "cell"), f.joinGroup(group), f.joinWith(a, "--roles", "edge"), f.joinGroup(group)
	b := f.join(a, "main")
	a.Eventually("node", "drain", "main-1")
	testutil.Must(t, edge.Stop())
	a.Parley("node", "wait", "--timeout", "2m") // a scaling group does not miss a member that was stopped
	for _, m := range []fleetMachine{cell, moved, removed} {
		m.kill()
	}
	b.Eventually("node", "remove", "edge-main-3")
	b.Eventually("node", "remove", "main-1")
	a.awaitExit("was removed")
	b = f.restartElsewhere(b)
	b.Eventually("node", "rotate-ca")

	moved = f.move(moved)
	for _, m := range []fleetMachine{cell, edge, moved, removed} {
		m.launch()
	}
	b.awaitOutput("parley node addresses main-3="+b.Machine.IP+":8410` there", "status")
	for _, m := range []fleetMachine{moved, removed} {
		m.Parley("node", "addresses", "main-3="+b.Machine.IP)
	}
	removed.awaitExit("was removed from its cluster")
	b.Parley("node", "wait", "--timeout", "2m")
	admin := b.serviceToken()
	for _, m := range []fleetMachine{edge, moved} {
		workload.Until(t, "the edge serves", func() bool { return serves(t, m.URL(), admin) })
	}
	b.awaitOutput("no control machine is left at its addresses", "status")
	b.awaitOutput("no control machine is left at its addresses", "node", "list-tokens")
}

// restartElsewhere gives a running machine with the control role a new address.
func (f *fleet) restartElsewhere(m fleetMachine) fleetMachine {
	f.t.Helper()
	m.kill()
	m = f.move(m)
	m.start()
	return m
}

func TestMembership_AnOutdatedCopyIsRefused(t *testing.T) {
	t.Parallel()
	w, control, cell := newSoleCopy(t)
	ann, clone := control.client("acme", "ann"), w.twinOf(cell)
	cell.copyDataTo(clone)
	clone.refused(2, "is a copy of the data directory of machine main-2")
	w.post(ann, 3)
	testutil.Must(t, cell.Stop()) // it publishes its last checkpoint
	for range 2 {
		clone.refused(2, "is an outdated copy")
	}
	cell.start()
	w.verify(control)
	if r := control.Eventually("status"); !strings.Contains(r.Output(), "machine main-2 has a duplicate") {
		t.Errorf("the status does not name the duplicate:\n%s", r.Output())
	}

	testutil.Must(t, cell.Wipe())
	clone.Config["accept_old_copy"] = true
	clone.launch()
	control.awaitOutput("workspace acme is locked", "status")
}

func TestMembership_AnOriginalStopsOnceItsCopyHasTakenOver(t *testing.T) {
	t.Parallel()
	w, control, cell := newSoleCopy(t)
	ann, clone := control.client("acme", "ann"), w.twinOf(cell)
	w.post(ann, 3)
	testutil.Must(t, cell.Pause())
	cell.copyPausedDataTo(clone)
	clone.start()
	w.post(ann, 3)
	testutil.Must(t, cell.Continue())
	cell.awaitExit("copy of the data directory of machine main-2")
	w.post(ann, 1)

	clone.kill()
	cell.refused(2, "copy of the data directory of machine main-2")
	clone.start()
	w.verify(control)
	control.Eventually("status")
}

func TestMembership_OfTwoCopiesOfTheOnlyVoterTheLaterOneStops(t *testing.T) {
	t.Parallel()
	const refusal = "is a copy of the data directory of machine main-1"
	w, original, _ := newSoleCopy(t)
	w.post(original.client("acme", "ann"), 3)
	clone := w.twinOf(original)
	testutil.Must(t, original.Pause())
	original.copyPausedDataTo(clone)
	clone.start()
	testutil.Must(t, original.Continue())
	clone.awaitExit(refusal)
	original.awaitOutput("machine main-1 has a duplicate", "status")
	original.Parley("node", "wait", "--timeout", "2m")
	w.verify(original)

	original.kill()
	moved := w.twinOf(original)
	original.copyPausedDataTo(moved)
	moved.start()
	original.launch()
	original.awaitExit(refusal)
	moved.Parley("node", "wait", "--timeout", "2m")
}

func TestMembership_AControlCopyYieldsToTheOriginal(t *testing.T) {
	t.Parallel()
	w := newTrio(t)
	w.third.becomeLeader()
	w.third.Eventually("workspace", "update", "acme", "--standby", "none")
	clone := w.twinOf(w.primary)
	w.primary.copyDataTo(clone)
	w.post(w.third.client("acme", "ann"), 3)
	testutil.Must(t, sleep.For(t.Context(), 3*time.Second)) // until the leader has recorded the checkpoint
	testutil.Must(t, w.primary.Pause())
	clone.refused(2, "is an outdated copy")
	testutil.Must(t, w.primary.Continue())
	w.third.Parley("node", "wait", "--timeout", "2m")
	w.third.awaitOutput("machine main-1 has a duplicate", "status")
	w.verify(w.third)
	testutil.Must(t, w.primary.Alive())
}

func TestMembership_ACertificateWithAnotherKeyIsRefused(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.first()
	f.joinWith(a, "--roles", "edge")
	for _, caDir := range []string{t.TempDir(), filepath.Join(a.DataDir, "ca")} {
		claimed := pki.Identity{Role: pki.RoleAgent, Region: "main", Name: "edge-main-1"}
		trust := valueOf(valueOf(pki.OpenAuthority(caDir)).Issue(claimed, nil)).Client()
		trust.VerifyConnection = nil // the server is this test's own
		web := &http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}}
		machines := machinev1connect.NewMachineServiceClient(web, "https://"+a.Machine.IP+":8413")
		_, describeErr := machines.Describe(t.Context(), &machinev1.DescribeRequest{})
		_, settingsErr := machines.GetShared(t.Context(), &machinev1.GetSharedRequest{})
		for _, err := range []error{describeErr, settingsErr} {
			if connect.CodeOf(err) != connect.CodeUnauthenticated {
				t.Errorf("got %v", err)
			}
		}
	}
}

func TestMembership_AScalingGroupKeepsItsSize(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.first()
	a.installation().createWorkspace("acme")
	token := a.token("--roles", "edge", "--machines", "2")
	requireEdges := func(want ...string) {
		t.Helper()
		a.Parley("node", "wait", "--timeout", "2m")
		listed := map[string]bool{}
		for _, n := range a.nodes() {
			listed[n.Name] = true
		}
		if got := slices.Sorted(maps.Keys(listed)); !slices.Equal(got, append(want, "main-1")) {
			t.Fatalf("the machines are %v, want the edges %v", got, want)
		}
	}
	first := f.joinGroup(token)
	first.kill()
	second := f.joinGroup(token) // it takes the free place
	requireEdges("edge-main-1", "edge-main-2")
	third := f.joinGroup(token)
	requireEdges("edge-main-2", "edge-main-3")

	second.kill()
	first.start()
	requireEdges("edge-main-3", "edge-main-4")
	a.Parley("node", "remove", "edge-main-3")
	third.awaitExit("was removed from its cluster")
}

func TestMembership_AMachineChangesFromItsIPAddressToItsName(t *testing.T) {
	t.Parallel()
	f := newNetworkFleet(t)
	a := f.add("main")
	b := f.addOn(a.Machine, "")
	a.Set(testcluster.Settings{"url": a.URL(), "advertise": "127.0.0.1"})
	a.start()
	a.Eventually("workspace", "create", "--slug", "acme", "--region", "main")
	b.Set(testcluster.Settings{"join": a.token("--roles", "cell"), "advertise": "127.0.0.1", "cluster_port": 8420, "admin": "127.0.0.1:9401"})
	b.launch()
	a.awaitProtected()
	for _, m := range []fleetMachine{b, a} {
		testutil.Must(t, m.Stop())
		m.Config["advertise"] = "localhost"
		m.launch()
	}
	a.awaitOutput("localhost:8410", "node", "list")
	a.awaitOutput("localhost:8420", "node", "list")
	a.Parley("node", "wait", "--timeout", "2m")
}

func TestMembership_AMachineFollowsItsAddress(t *testing.T) {
	t.Parallel()
	f := newNetworkFleet(t)
	a := f.first()
	a.Eventually("workspace", "create", "--slug", "acme", "--region", "main")
	detecting, fixed := f.add(""), f.add("")
	delete(detecting.Config, "advertise")
	for _, m := range []fleetMachine{detecting, fixed} {
		m.Set(testcluster.Settings{"join": a.token("--roles", "cell"), "admin": ":9400"})
		m.start()
	}
	a.Parley("node", "wait", "--timeout", "2m")
	testutil.Must(t, f.network.Renumber(t.Context(), detecting.Machine))
	a.awaitOutput(detecting.Machine.IP+":8410", "node", "list")
	a.Parley("node", "wait", "--timeout", "2m")

	testutil.Must(t, f.network.BlockInbound(t.Context(), []*testcluster.Machine{fixed.Machine}, []*testcluster.Machine{a.Machine}))
	a.awaitOutput("machine main-3 reaches no control machine", "status")
	testutil.Must(t, f.network.Renumber(t.Context(), fixed.Machine))
	workload.Until(t, "the log names the cause", func() bool { return strings.Contains(fixed.Output(), "is not an address of this machine") })
	fixed.refused(5, "is not an address of this machine", "--check-config")
}
