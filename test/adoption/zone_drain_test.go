//go:build e2e

package adoption_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/test/workload"
)

// zonedFleet is a cluster whose machines are in the zones a, b and c.
type zonedFleet struct {
	*fleet

	machines map[string]fleetMachine // by name
	zones    map[string]string       // by machine
	operator fleetMachine
	clients  *testcluster.Machine // where the users are; nil is the host
}

func (f *fleet) startInZones(zones ...string) *zonedFleet {
	z := &zonedFleet{fleet: f, machines: map[string]fleetMachine{}, zones: map[string]string{}}
	for i, zone := range zones {
		m := f.add("main")
		if m.Config["zone"] = zone; i == 0 {
			m.Config["url"], z.operator = m.URL(), m
			m.start()
		} else {
			testutil.Must(f.t, m.Join(f.t.Context(), z.operator.Node))
		}
		name := valueOf(m.MachineName())
		z.machines[name], z.zones[name] = m, zone
	}
	if f.network != nil {
		z.clients = valueOf(f.network.AddMachine(f.t.Context(), 1500))
	}
	z.operator.Parley("node", "wait")
	return z
}

// create creates a workspace. An attempt whose outcome is unknown may have succeeded.
func (z *zonedFleet) create(slug string) {
	z.t.Helper()
	workload.Until(z.t, "the workspace exists", func() bool {
		r := z.operator.Run("workspace", "create", "--slug", slug, "--region", "main")
		return r.Code == 0 || strings.Contains(r.Stderr, "already exists")
	})
}

// copies names the machines that have a workspace's primary and its ready standby.
type copies struct{ primary, standby string }

// awaitLayout waits until every workspace has its copies in two zones, and they satisfy a condition.
func (z *zonedFleet) awaitLayout(what string, holds func(slug string, c copies) bool) (layout map[string]copies) {
	z.t.Helper()
	workload.Until(z.t, what, func() bool {
		var list struct {
			Workspaces []struct {
				shownWorkspace
				Slug string
			}
		}
		ok := z.operator.LocalCLI().JSON(z.t.Context(), &list, "workspace", "list") == nil
		layout = map[string]copies{}
		for _, w := range list.Workspaces {
			layout[w.Slug] = copies{w.Cell, w.Standby.Cell}
			ok = ok && w.Standby.Status == "ready" && z.zones[w.Cell] != z.zones[w.Standby.Cell] && holds(w.Slug, layout[w.Slug])
		}
		return ok
	})
	return layout
}

func (z *zonedFleet) awaitOutside(zone string) {
	z.t.Helper()
	z.awaitLayout("all copies are outside zone "+zone, func(_ string, c copies) bool {
		return z.zones[c.primary] != zone && z.zones[c.standby] != zone
	})
}

// startUsers connects users of a workspace to all machines.
func (z *zonedFleet) startUsers(slug string) *workload.Users {
	var edges []string
	for _, name := range slices.Sorted(maps.Keys(z.machines)) {
		edges = append(edges, z.machines[name].URL())
	}
	seeded := z.operator.Eventually(append(workload.SeedArgs(slug), "-o", "json")...).Stdout
	return workload.StartFrom(z.t, z.clients, []byte(seeded), edges...)
}

// duringFailovers runs do as a period in which the workspaces of all users may fail over.
func duringFailovers(all []*workload.Users, do func()) {
	if len(all) == 0 {
		do()
		return
	}
	all[0].Failover(func() { duringFailovers(all[1:], do) })
}

func TestZoneDrain_SurvivesTheLeaderIsUndoneAndLeavesEveryWorkspaceInTwoZones(t *testing.T) { //nolint:paralleltest // six machines need the cores
	z := newNetworkFleet(t).startInZones("a", "a", "b", "b", "c", "c")
	z.operator = z.machines["main-4"]
	const workspaces = 12
	for i := range workspaces {
		z.create(fmt.Sprint("w", i))
	}
	before := z.awaitLayout("the standbys are ready", func(string, copies) bool { return true })
	var users []*workload.Users
	for _, zone := range []string{"a", "b", "c"} {
		slugs := slices.Sorted(maps.Keys(before))
		users = append(users, z.startUsers(slugs[slices.IndexFunc(slugs, func(s string) bool { return z.zones[before[s].primary] == zone })]))
	}
	z.operator.awaitOutput("Any one zone can be lost", "status")
	leader := z.machines["main-3"]
	leader.becomeLeader()

	duringFailovers(users, func() {
		z.operator.Parley("zone", "drain", "a", "--no-wait", "--reason", "new switches")
		z.operator.awaitOutput("drain of zone main/a", "migration", "list", "-o", "json")
		leader.kill()
		z.awaitOutside("a")
	})
	if r := z.operator.awaitOutput("new switches", "status"); !strings.Contains(r.Stdout, "zone main/a") {
		t.Error("the status does not name the drain")
	}
	z.machines["main-1"].awaitReadiness("this edge is drained")
	z.machines["main-2"].awaitReadiness("this edge is drained")

	leader.start()
	z.operator.Parley("node", "wait")
	z.operator.Parley("zone", "undrain", "a")
	z.machines["main-1"].awaitReadiness("200 OK")
	z.awaitLayout("the workspaces have returned", func(slug string, c copies) bool {
		return c == before[slug] || z.zones[before[slug].primary] != "a" && z.zones[before[slug].standby] != "a"
	})

	duringFailovers(users, func() {
		testutil.Must(t, z.network.Partition(t.Context(), z.machines["main-5"].Machine, z.machines["main-6"].Machine))
		z.awaitOutside("c")
	})
	testutil.Must(t, z.network.Heal(t.Context()))
	if after := z.awaitLayout("every workspace is in two zones", func(string, copies) bool { return true }); len(after) != workspaces {
		t.Errorf("the workspaces are %v", after)
	}
	for _, u := range users {
		u.Verify()
	}
}

func TestZoneDrain_NeedsNothingFromTheZoneAndSilencesItsAlerts(t *testing.T) {
	t.Parallel()
	z := newFleet(t).startInZones("a", "b", "c")
	z.create("acme")
	before := z.awaitLayout("the standby is ready", func(string, copies) bool { return true })["acme"]
	zone, drained := z.zones[before.primary], z.machines[before.primary]
	z.operator = z.machines[before.standby]
	users := z.startUsers("acme")
	z.operator.Fails("the zones are: main/a, main/b, main/c", "zone", "drain", "d")
	z.operator.Fails("is not drained", "zone", "undrain", zone)
	drained.becomeLeader()
	if r := z.operator.Eventually("zone", "drain", zone, "--dry-run"); !strings.Contains(r.Stdout, "draining  1") ||
		strings.Contains(z.operator.Run("status").Stdout, "DRAIN") {
		t.Error("the dry run does not count the primary, or has recorded the drain")
	}

	z.operator.Parley("zone", "drain", zone)
	if s := z.operator.Run("raft", "peers").Stdout; slices.ContainsFunc(strings.Split(s, "\n"), func(line string) bool {
		return strings.Contains(line, "leader") && strings.HasPrefix(line, before.primary)
	}) {
		t.Errorf("the drained machine is the leader:\n%s", s)
	}
	z.awaitOutside(zone)
	testutil.Must(t, drained.Kill())
	z.operator.awaitOutput("is drained and down", "status")
	z.operator.Eventually("status")
	drained.launch()
	drained.awaitReadiness("this edge is drained")
	z.operator.Parley("node", "wait")
	z.operator.Parley("zone", "undrain", zone)
	z.awaitLayout("the workspace has returned", func(_ string, c copies) bool { return c == before })

	users.Failover(func() {
		z.operator.becomeLeader()
		stop := drained.starve()
		z.operator.Parley("zone", "drain", zone)
		stop()
	})
	z.awaitOutside(zone)
	users.Verify()
}

func TestDrain_ALostStandbyIsReplacedOnTheDrainedMachineIfNoOtherRemains(t *testing.T) {
	if testing.Short() {
		t.Skip("a lost standby is replaced after a minute")
	}
	t.Parallel()
	w := newTrio(t)
	w.primary.Parley("edge", "drain", "main-edge-2")
	w.standby.awaitReadiness("this edge is drained")
	w.primary.Parley("node", "drain", "main-3")
	w.primary.Fails("no other healthy edge", "edge", "drain", "main-edge-1")
	w.primary.Parley("edge", "undrain", "main-edge-2")
	w.standby.awaitReadiness("200 OK")
	w.standby.kill()
	w.primary.awaitStandby("acme", "main-3")
	w.standby.start()
	w.primary.awaitStandby("acme", "main-2") // the drain is still in force
	w.verify(w.primary)
}
