//go:build e2e

package adoption_test

import (
	"strings"
	"testing"

	"parley/internal/testkit/testutil"
	"parley/test/workload"
)

// awaitSpread waits until every workspace has a ready standby in another zone than its primary.
func (m fleetMachine) awaitSpread(slugs []string) {
	m.t.Helper()
	var list struct{ Nodes []struct{ Name, Zone string } }
	m.Eventually("node", "list")
	m.Decode(&list, "node", "list")
	zones := map[string]string{}
	for _, n := range list.Nodes {
		zones[n.Name] = n.Zone
	}
	for _, slug := range slugs {
		m.awaitWorkspace(slug, slug+" has copies in two zones", func(w shownWorkspace) bool {
			return w.Standby.Status == "ready" && zones[w.Standby.Cell] != zones[w.Cell]
		})
	}
}

func TestZones_AreAddedToARunningClusterAndOneIsLost(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	first, second := f.first(), f.add("main")
	slugs := []string{"acme", "one", "two", "three"}
	for _, slug := range slugs {
		first.Eventually("workspace", "create", "--slug", slug, "--name", slug, "--region", "main")
	}
	seeded := first.Parley(append(workload.SeedArgs("acme"), "-o", "json")...).Stdout
	if status := first.Run("status").Output(); strings.Contains(strings.ToLower(status), " zone") {
		t.Errorf("without zones, the status is:\n%s", status)
	}

	second.Config["zone"] = "us-east-1a"
	testutil.Must(t, second.Join(t.Context(), first.Node))
	first.awaitOutput("count as lost with every zone of their region: main-1;", "status")
	first.Eventually("node", "wait")
	testutil.Must(t, first.Stop())
	first.Config["zone"] = "us-east-1a"
	first.start()
	first.awaitOutput("No zone can be lost without an outage.", "node", "list")
	first.Eventually("node", "wait")

	third := f.add("main")
	third.Config["join"] = first.token("--zone", "us-east-1b")
	third.refused(2, "the token fixes this setting to us-east-1b", "--zone", "us-east-1c")
	third.refused(2, "must consist of 1 to 63 letters", "--zone", "us east")
	third.start()
	first.awaitSpread(slugs)
	first.awaitOutput("Without zone us-east-1a, the cluster would lose its quorum", "status")

	fourth := f.add("main")
	fourth.Config["zone"] = "us-east-1c"
	testutil.Must(t, fourth.Join(t.Context(), first.Node))
	first.awaitOutput("Any one zone can be lost.", "status") // the voters have moved

	users := workload.Start(t, []byte(seeded), third.URL(), fourth.URL())
	users.Failover(func() {
		testutil.Must(t, first.Kill())
		testutil.Must(t, second.Kill())
		for _, slug := range slugs {
			third.awaitWorkspace(slug, slug+" has failed over", func(w shownWorkspace) bool { return w.Cell == "main-3" || w.Cell == "main-4" })
		}
	})
	delete(first.Config, "zone") // it keeps its zone
	first.start()
	second.start()
	third.awaitSpread(slugs)
	third.awaitOutput("Any one zone can be lost.", "status")
	if list := third.Parley("node", "list").Stdout; strings.Count(list, "us-east-1a") != 2 {
		t.Errorf("the machines are:\n%s", list)
	}
	users.Verify()
}
