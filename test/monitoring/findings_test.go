package monitoring_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"parley/internal/testkit/testutil"
)

// findings maps an alert to the problem that makes `parley status` fail for the same fault, as its text appears in the source.
var findings = map[string]string{
	"ParleyCannotConnect":      "no edge is registered, so users cannot connect",
	"ParleyCellSilent":         "cell %s is %s: %s",
	"ParleyCellLost":           "it holds none of its workspaces",
	"ParleyWorkspacesUnserved": "unserved workspaces: %d",
	"ParleyNoLeader":           "there is no leader",
	"ParleyClusterMismatch":    "etcd belongs to %s, so this control plane does not publish to it",
	"ParleyEtcdSplit":          "the endpoints belong to %d different etcd clusters",
	"ParleyRegistryFull":       "etcd is full and rejects writes",
	"ParleyFileStorageFails":   "its file store fails",
	"ParleyRolledBack":         "workspace %s is locked",
	"ParleyEventLogFails":      "these engines fail their health check",

	// These alerts do not page, but their findings must stay too.
	"ParleyProcessDown":     "cell %s has %d of %d replicas ready",
	"ParleyMachineDegraded": "it is not evacuated, because",
	"ParleyDrainStuck":      "the drain of %s is stuck",
	"ParleyEngineAway":      "these engines fail their health check",
	"ParleyStandbyNotReady": "standbys of cell %s in cell %s are not ready",
	"ParleyBackupStale":     "backups of cell %s are late",
	"ParleyBackupFails":     "backups of cell %s are failing",

	"ParleyRebalancingFails": "automatic moves out of cell %s keep failing",
}

// withoutFinding says why `parley status` has no problem for an alert that pages.
var withoutFinding = map[string]string{
	"ParleyRequestsFail":        "it is an error rate over minutes; status names the causes, such as an unreachable cell or engine",
	"ParleyPostsSlow":           "it is a latency percentile over minutes, and only Prometheus keeps that history",
	"ParleyNotificationBacklog": "it measures a backlog over minutes; a backlog behind a failing engine has the engine's finding",
	"ParleyStoreDataLost":       "it reports a past event that nothing repairs or acknowledges, so a finding would never end",
	"ParleyMoveStuck":           "a cutover waits only for an unavailable cell or its Redis, which have findings",
}

// TestFindings_CoverEveryCriticalAlert checks that an installation without Prometheus learns of the same faults.
func TestFindings_CoverEveryCriticalAlert(t *testing.T) {
	var alerts []string
	for _, r := range rules(t) {
		alerts = append(alerts, r.Alert)
		if r.Labels["severity"] == "page" && (findings[r.Alert] == "") == (withoutFinding[r.Alert] == "") {
			t.Errorf("%s pages, so list it in exactly one of findings and withoutFinding", r.Alert)
		}
	}
	for _, mapping := range []map[string]string{findings, withoutFinding} {
		for alert := range mapping {
			if !slices.Contains(alerts, alert) {
				t.Errorf("rules.yml has no alert %s", alert)
			}
		}
	}
	source := sourceOf(t, "controlplane/node", "controlplane/leader", "controlplane/health", "controlplane/api", "regions", "app/internal/status")
	for alert, text := range findings {
		if !strings.Contains(source, text) {
			t.Errorf("%s: parley status has no finding with the text %q", alert, text)
		}
	}
}

// sourceOf returns the Go source of packages, without their tests.
func sourceOf(t *testing.T, packages ...string) string {
	t.Helper()
	var source strings.Builder
	for _, p := range packages {
		files, err := filepath.Glob(filepath.Join("../..", p, "*.go"))
		testutil.Must(t, err)
		for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
			b, err := os.ReadFile(file)
			testutil.Must(t, err)
			source.Write(b)
		}
	}
	return source.String()
}
