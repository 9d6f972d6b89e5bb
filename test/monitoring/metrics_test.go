package monitoring_test

import (
	"regexp"
	"strings"
	"testing"

	"parley/app/devcluster"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
)

var (
	// metric matches the name of an exported or recorded metric and its label matchers.
	metric = regexp.MustCompile(`\b((?:parley|process|go)[_:][a-z0-9_:]+)(?:\{([^}]*)\})?`)
	label  = regexp.MustCompile(`([a-z_]+)\s*(?:=|!)`)
	sample = regexp.MustCompile(`(?m)^([a-z][a-z0-9_]*)(?:\{(.*)\})? \S+$`)
)

// TestMetrics_RulesAndDashboardsUseExportedMetrics exercises a cluster and checks that its roles export every
// metric and label that the rules and dashboards use.
func TestMetrics_RulesAndDashboardsUseExportedMetrics(t *testing.T) {
	c := start(t)
	get(t, c.Edges[0].URL+"/healthz")
	c.move(t)
	c.Parley("cell", "create", "eu-9", "--region", "eu")
	c.awaitSample(t, 1, `parley_control_cell_silent{cell="eu-9"} 1`) // this cell has no process
	c.awaitSample(t, 1, `parley_control_cell_silent{cell="eu-1"} 0`)
	c.awaitSample(t, 1, `parley_control_etcd_full{region="eu"} 0`)
	c.awaitSample(t, 3, `parley_workspace_pause_seconds{cause="move",workspace="`+string(c.Workspaces[0].ID)+`"}`)

	c.Parley("workspace", "update", c.Workspaces[0].Slug, "--standby", string(c.Workspaces[0].Cell))
	c.awaitSample(t, 1, `parley_control_standby_workspaces{status="ready"} 1`)
	c.awaitSample(t, 1, `parley_control_replication_lag_seconds{cell="eu-1",partner="eu-2"}`)

	for _, n := range startMachines(t) {
		c.Admin = append(c.Admin, devcluster.AdminInfo{URL: "http://" + n.Addr(testcluster.AdminPort)})
	}
	c.awaitSample(t, 1, `parley_control_machine_up{machine="main-2"} 1`)
	c.Parley("cell", "drain", "eu-2", "--no-wait", "--allow-protection-loss")
	c.awaitSample(t, 1, `parley_control_drain_stuck{kind="cell",target="eu-2"} 0`)
	has := c.metrics(t)
	for name, key := range map[string]string{ // only cells on engines export these
		"parley_store_complete": "store", "parley_store_unrecoverable_losses_total": "store",
		"parley_kafka_append_failures_total": "log", "parley_kafka_append_seconds_count": "log",
	} {
		has[name] = map[string]bool{key: true}
	}
	for _, r := range rules(t) {
		if r.Record != "" {
			has[r.Record] = map[string]bool{"workspace": true, "cause": true}
		}
	}
	for _, q := range questions(t) {
		for _, m := range metric.FindAllStringSubmatch(q.expr, -1) {
			labels, ok := has[m[1]]
			if !ok {
				t.Errorf("%s queries %s, which no role exports", q.where, m[1])
				continue
			}
			for _, l := range label.FindAllStringSubmatch(m[2], -1) {
				if !labels[l[1]] {
					t.Errorf("%s queries %s by nonexistent label %s", q.where, m[1], l[1])
				}
			}
		}
	}
}

// awaitSample waits until exactly the given number of roles export a sample.
func (c cluster) awaitSample(t *testing.T, roles int, what string) {
	t.Helper()
	testutil.Eventually(t, what, func() bool {
		n := 0
		for _, r := range c.Admin {
			if strings.Contains(get(t, r.URL+"/metrics"), "\n"+what) {
				n++
			}
		}
		return n == roles
	})
}

// metrics returns the label names of every exported metric.
func (c cluster) metrics(t *testing.T) map[string]map[string]bool {
	t.Helper()
	has := map[string]map[string]bool{}
	for _, r := range c.Admin {
		for _, m := range sample.FindAllStringSubmatch(get(t, r.URL+"/metrics"), -1) {
			if has[m[1]] == nil {
				has[m[1]] = map[string]bool{"job": true, "instance": true, "region": true, "cell": true} // scrape target labels; see targets/
			}
			for _, l := range label.FindAllStringSubmatch(m[2], -1) {
				has[m[1]][l[1]] = true
			}
		}
	}
	return has
}
