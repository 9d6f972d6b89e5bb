//go:build e2e

package adoption_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/cell/copies/standby"
	"parley/internal/disk"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/test/workload"
)

// newNetworkTrio returns three machines in network namespaces, with the primary of acme, its standby and the leader.
func newNetworkTrio(t *testing.T) (network *testcluster.Network, a, b, c fleetMachine) {
	t.Helper()
	f := newNetworkFleet(t)
	network, a, b, c = f.network, f.add("main"), f.add("main"), f.add("main")
	a.Config["url"] = a.URL()
	a.start()
	a.Eventually("workspace", "create", "--slug", "acme", "--region", "main")
	testutil.Must(t, b.Join(t.Context(), a.Node))
	a.awaitStandby("acme", "main-2")
	testutil.Must(t, c.Join(t.Context(), a.Node))
	a.Parley("node", "wait")
	c.becomeLeader()
	return network, a, b, c
}

func TestLeases_APrimaryBehindAOneWayFirewallStopsServing(t *testing.T) {
	t.Parallel()
	network, a, b, c := newNetworkTrio(t)
	testutil.Must(t, network.BlockInbound(t.Context(), []*testcluster.Machine{b.Machine, c.Machine}, []*testcluster.Machine{a.Machine}))
	c.awaitPrimary("main-2")
	c.Eventually("user", "create", "zeb", "--workspace", "acme")
	isOutdated := func() bool {
		r := a.Run("user", "list", "--workspace", "acme")
		return r.Code == 0 && !strings.Contains(r.Stdout, "zeb")
	}
	workload.Until(t, "the former primary serves no outdated data", func() bool { return !isOutdated() })
	a.awaitReadiness("cannot reach it")
	a.kill()
	testutil.Must(t, a.Launch())
	workload.Until(t, "the restarted machine fails its readiness check", func() bool {
		if isOutdated() {
			t.Fatal("the former primary serves outdated data after a restart")
		}
		return strings.Contains(a.readiness(), "cannot reach it")
	})
	testutil.Must(t, network.Heal(t.Context()))
	a.awaitReadiness("200 OK")
	a.awaitOutput("zeb", "user", "list", "--workspace", "acme")
	c.Eventually("status")
}

func TestLeases_AStandbyThatThePrimaryCannotReachIsReplaced(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("the leader waits for a minute")
	}
	network, a, b, c := newNetworkTrio(t)
	testutil.Must(t, network.Block(t.Context(), []*testcluster.Machine{a.Machine}, []*testcluster.Machine{b.Machine}))
	c.awaitStandby("acme", "main-3")
}

func TestLeases_HistoryStaysReadableWhileAllDisksAreFull(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	machines := []fleetMachine{f.add("main"), f.add("main"), f.add("main")}
	for _, m := range machines {
		mountDisk(t, m.DataDir, "1g")
	}
	w := f.startTrio(machines[0], machines[1], machines[2])
	ann := w.third.client("acme", "ann")
	w.post(ann, 2)
	fill := func(m fleetMachine, file string, free uint64) error {
		size := strconv.FormatUint(valueOf(disk.Free(m.DataDir))-free, 10)
		return exec.CommandContext(t.Context(), "fallocate", "--length", size, filepath.Join(m.DataDir, file)).Run()
	}
	// A machine rightly fails its check while another can still write, so the slow part of filling stays above the limit.
	var filling errgroup.Group
	for _, m := range machines {
		testutil.Must(t, fill(m, "ballast", 300<<20))
	}
	for _, m := range machines {
		filling.Go(func() error { return fill(m, "filler", 200<<20) })
	}
	testutil.Must(t, filling.Wait())
	workload.Until(t, "the status gives no assurance", func() bool { return strings.Contains(w.third.Run("status").Output(), "Only machine") })
	began := time.Now()
	workload.Until(t, "a lease would have ended", func() bool {
		valueOf(ann.Before(t.Context(), w.general, "", 1))
		for _, m := range machines {
			if got := m.readiness(); !strings.HasPrefix(got, "200") {
				t.Fatalf("/readyz returns %s", got)
			}
		}
		return time.Since(began) > standby.LeaseDuration*3/2
	})
	for _, m := range machines {
		testutil.Must(t, os.Remove(filepath.Join(m.DataDir, "filler")))
		testutil.Must(t, os.Remove(filepath.Join(m.DataDir, "ballast")))
	}
	w.post(ann, 1)
	w.third.Eventually("status")
}
