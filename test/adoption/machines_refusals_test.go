//go:build e2e

package adoption_test

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"parley/controlplane/state"
	"parley/internal/auth/jointoken"
	"parley/internal/auth/pki"
	machinev1 "parley/internal/gen/parley/machine/v1"
	"parley/internal/gen/parley/machine/v1/machinev1connect"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/internal/transport/portcheck"
	"parley/test/workload"
)

func requireMachines(t *testing.T, via fleetMachine, want ...string) {
	t.Helper()
	var got []string
	for _, n := range via.nodes() {
		got = append(got, n.Name)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the cluster has the machines %v, want %v", got, want)
	}
}

func TestMachines_RefusedJoinsChangeNothing(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	alone := startServe(t)
	alone.Fails("restart `", "node", "token")
	if status := alone.Eventually("status").Stdout; !strings.HasPrefix(status, "No machine can be lost") {
		t.Errorf("the status of a single machine is:\n%s", status)
	}
	a, b, c := f.first(), f.add("main"), f.add("main")
	expired, token := a.token("--ttl", "1s"), a.token()
	created := time.Now()

	b.refused(2, "mistyped or incomplete", "--join", token[:len(token)-3])
	b.refused(2, "url: is set once for the whole cluster", "--join", token, "--url", "http://chat.example.com")
	b.refused(4, "is in use", "--join", token, "--listen", a.Config["listen"].(string))
	b.refused(5, "is not an address of this machine, which has 127.0.0.1", "--join", token, "--advertise", "192.0.2.1")
	b.refused(4, "another `", "--join", token, "--data", a.DataDir)
	alone.Stop()
	b.refused(2, "belongs to another cluster than the data", "--join", token, "--data", alone.dir)
	workload.Until(t, "the token has expired", func() bool { return time.Since(created) > time.Second })
	b.refused(2, "this token expired at", "--join", expired)
	requireMachines(t, a, "main-1")

	b.Config["join"] = token // no refusal has used it up
	b.start()
	c.refused(2, "already used by machine main-2", "--join", token)
	testutil.Must(t, os.RemoveAll(c.DataDir))
	b.copyDataTo(c)
	c.refused(2, "is a copy of the data directory of machine main-2")
	c.refused(2, "may be a clone", "--join", a.token())
	b.refused(4, "another `")
	requireMachines(t, a, "main-1", "main-2")

	testutil.Must(t, b.Wipe()) // now the copy is the same machine at a new address
	c.start()
	c.Parley("node", "wait")
	stale := a.token()
	testutil.Must(t, c.Wipe())
	testutil.Must(t, a.Wipe())
	b.refused(5, "cannot reach the cluster", "--join", stale)
	a.start()
	b.refused(2, "belongs to another cluster than the one at", "--join", stale)
}

// This test sends the request itself, because it cannot change a process's clock or version, or stop it
// between two steps.
func TestMachines_ClockVersionAndInterruptedJoin(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a, b := f.first(), f.add("main")
	b.Config["join"] = a.token()
	token, at := valueOf(jointoken.Parse(b.Config["join"].(string))), b.Machine.IP+":841"
	var version struct{ Version string }
	a.Decode(&version, "version")
	const operatorToken = "pot_of_the_interrupted_machine"
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: pki.JoinClient(valueOf(pki.ReadAuthorityCertificate(filepath.Join(a.DataDir, "ca"))))}}
	defer web.CloseIdleConnections()
	url := "https://" + token.Addrs[0]
	join := func(build string, skew time.Duration) error {
		_, err := machinev1connect.NewJoinServiceClient(web, url).Join(t.Context(), &machinev1.JoinRequest{
			Secret: token.Secret(), OperatorTokenHash: state.HashSecret(operatorToken), NowUs: time.Now().Add(skew).UnixMicro(),
			Machine: &machinev1.Machine{Region: "main", Address: at + "0", EtcdAddr: at + "0", ControlAddr: at + "3", RaftAddr: at + "4", Build: build},
		})
		return err
	}
	for want, err := range map[string]error{"runs Parley v0.0.1, but the cluster runs": join("v0.0.1", 0), "behind the cluster's": join(version.Version, -3*time.Hour)} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	_, err := machinev1connect.NewMachineServiceClient(web, url).GetShared(t.Context(), &machinev1.GetSharedRequest{})
	if connect.CodeOf(err) != connect.CodeUnauthenticated {
		t.Errorf("reading the shared values without a certificate: got %v", err)
	}
	requireMachines(t, a, "main-1")

	stop := valueOf(portcheck.Ports{TCP: []string{at + "0", at + "3", at + "4"}}.Answer(t.Context()))
	workload.Until(t, "the cluster admits the machine", func() bool { return join(version.Version, 0) == nil })
	stop()
	if r := a.Eventually("status"); !strings.Contains(r.Stderr, "has not finished joining") || strings.Contains(a.Parley("cell", "list").Stdout, "main-2") {
		t.Errorf("the status of an interrupted join is:\n%s", r.Output())
	}
	testutil.Must(t, os.MkdirAll(b.DataDir, 0o700))
	testutil.Must(t, os.WriteFile(filepath.Join(b.DataDir, "operator-token"), []byte(operatorToken), 0o600))
	b.start()
	b.Parley("node", "wait")
	requireMachines(t, a, "main-1", "main-2")
}

func TestMachines_JoinNamesBlockedPorts(t *testing.T) {
	t.Parallel()
	f := newNetworkFleet(t)
	network, a, b, c := f.network, f.add("main"), f.add("main"), f.add("main")
	a.Config["url"] = a.URL()
	a.start()
	delete(b.Config, "advertise") // it is detected
	testutil.Must(t, b.Join(t.Context(), a.Node))
	workload.Until(t, "the second machine is up", func() bool { return a.nodes()[1].Health == "up" })
	c.Config["join"] = a.token()

	hosts := func(m fleetMachine) []*testcluster.Machine { return []*testcluster.Machine{m.Machine} }
	c.refused(2, "a loopback address works only", "--advertise", "127.0.0.1")
	testutil.Must(t, network.BlockUDP(t.Context(), hosts(a), hosts(c)))
	c.refused(4, "open UDP "+c.Machine.IP+":8411")
	testutil.Must(t, network.Heal(t.Context()))
	testutil.Must(t, network.BlockUDP(t.Context(), hosts(c), hosts(b)))
	c.refused(4, "open UDP "+b.Machine.IP+":8411")
	testutil.Must(t, network.Heal(t.Context()))
	testutil.Must(t, network.Block(t.Context(), hosts(a), hosts(c))) // it still reaches the leader through b
	c.refused(4, "cannot reach this one at TCP "+c.Machine.IP+":8413")
	testutil.Must(t, network.Heal(t.Context()))
	requireMachines(t, a, "main-1", "main-2")
	c.start()

	tunneled := f.add("main")
	tunneled.Config["join"] = a.token()
	testutil.Must(t, network.DropLargePackets(t.Context(), tunneled.Machine, 600))
	tunneled.refused(5, "check the MTU")
}
