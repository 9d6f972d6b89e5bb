//go:build e2e

package terraform_test

import (
	"database/sql"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/test/workload"
)

// begin starts a command in the cluster's directory, without --edge.
func (c *cluster) begin(t *testing.T, args ...string) *clustertest.Process {
	t.Helper()
	cli := c.cli()
	cli.Dir, cli.Env = c.Dir, append(cli.Env, "PARLEY_EDGE=", "TMPDIR="+c.Dir)
	return clustertest.Start(t, cli.Command(t.Context(), args...))
}

func (c *cluster) save(t *testing.T, name, content string) {
	t.Helper()
	testutil.Must(t, os.WriteFile(filepath.Join(c.Dir, name), []byte(content), 0o700))
}

// drill starts a small drill on cell eu-1.
func (c *cluster) drill(t *testing.T, name, body string) *clustertest.Process {
	t.Helper()
	c.save(t, name+".yaml", "name: "+name+"\nconfig_dir: .\nload: {cells: [eu-1], users: 4, channels: 2}\nsteady_state: {for: 1s, max_latency: 40s}\n"+body)
	workload.Until(t, "the cluster is healthy", func() bool { return c.begin(t, "status").Wait() == 0 })
	return c.begin(t, "chaos", "run", name+".yaml", "--yes", "--allow-outage", "--dir", name)
}

// suspended reports whether the process of a module is stopped by a signal.
func (c *cluster) suspended(module string) bool {
	pid, _ := os.ReadFile(filepath.Join(c.Dir, module, "pid")) // an error counts as not suspended
	stat, _ := os.ReadFile("/proc/" + strings.TrimSpace(string(pid)) + "/stat")
	return strings.Contains(string(stat), ") T ")
}

const nothingBroken = "Nothing is left broken."

// TestChaos follows chaos.md on a cluster that the local modules have built, and then makes drills go wrong.
func TestChaos(t *testing.T) {
	t.Parallel()
	c := emptyCluster(t)
	c.deployControlPlane(t, "")
	m := c.newModule(t)
	m.examples(t, "provider")
	m.write(t, "places", c.regionModule(t, "eu")+c.regionModule(t, "us")+c.cellModule(t, "eu", "eu-1")+c.cellModule(t, "us", "us-1"))
	metrics := c.FreeAddr()
	m.get(t)
	m.apply(t)
	c.parley(t, nil, "workspace", "create", "--slug", "acme", "--region", "eu")
	probe := c.begin(t, "chaos", "probe", "--listen", metrics, "--round", "5s", "--dir", "probe")
	probe.AwaitOutput(`"cell":"us-1"`)

	followTutorial(t, c)
	refuseAndDoubt(t, c)
	endBadly(t, c)

	counter := func(name string) float64 { return scrape(t, metrics, name) }
	if counter(`parley_probe_unavailable_seconds_total{cell="eu-1"}`) == 0 || counter(`parley_probe_rounds_total{cell="eu-1",verdict="ok"}`) == 0 || strings.Contains(probe.Output(), "violated") {
		t.Errorf("the probe must have seen the outages of eu-1, and no violation:\n%s", probe.Output())
	}
	loseMessages(t, c)
	workload.Until(t, "the probe notices the loss", func() bool { return counter(`parley_probe_rounds_total{cell="eu-1",verdict="violated"}`) > 0 })
	probe.Signal(syscall.SIGTERM)
	probe.Expect(0, "cell is available again")
	workload.Until(t, "only the real workspace remains", func() bool {
		return strings.Count(string(c.parley(t, nil, "workspace", "list")), `"slug"`) == 1
	})
}

func scrape(t *testing.T, addr, series string) float64 {
	t.Helper()
	res, err := new(http.Client).Get("http://" + addr + "/metrics")
	testutil.Must(t, err)
	defer func() { _ = res.Body.Close() }()
	page, _ := io.ReadAll(res.Body)
	_, rest, _ := strings.Cut(string(page), "\n"+series+" ")
	line, _, _ := strings.Cut(rest, "\n")
	value, _ := strconv.ParseFloat(line, 64) // a missing series counts as 0
	return value
}

// followTutorial runs the tutorial's drill. Only its latency limits are raised, for slow machines.
func followTutorial(t *testing.T, c *cluster) {
	t.Helper()
	page, err := os.ReadFile("../../docs/guides/chaos.md")
	testutil.Must(t, err)
	source := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(string(page))[1]
	c.save(t, "drill.yaml", regexp.MustCompile(`(pause_max|max_latency): \w+`).ReplaceAllString(source, "$1: 60s"))
	workload.Until(t, "the cluster is healthy", func() bool { return c.begin(t, "status").Wait() == 0 })
	c.begin(t, "chaos", "validate", "drill.yaml").Expect(0, "is valid")
	c.begin(t, "chaos", "run", "drill.yaml", "--yes").
		Expect(4, "workspace acme could not be served", "it has no ready standby", "--allow-outage")
	c.begin(t, "chaos", "run", "drill.yaml", "--allow-outage", "--dry-run").Expect(0, "target: edge eu-edge-1", "acme in eu-1")
	c.begin(t, "chaos", "run", "drill.yaml", "--allow-outage").Expect(2, "--yes is required", "No fault was injected")
	if audit := string(c.parley(t, nil, "audit", "--action", "drill")); strings.Contains(audit, "drill.") {
		t.Errorf("a drill that did not run is in the audit log: %s", audit)
	}
	c.begin(t, "chaos", "run", "drill.yaml", "--yes", "--allow-outage", "--dir", "first").Expect(0, "drill first-drill passed", nothingBroken)
	for _, suffix := range []string{".html", ".json", ".junit.xml"} {
		if b, err := os.ReadFile(filepath.Join(c.Dir, "first", "first-drill"+suffix)); err != nil || !strings.Contains(string(b), "evidence") {
			t.Errorf("report %s: %v\n%s", suffix, err, b)
		}
	}
	audit := string(c.parley(t, nil, "audit", "--action", "drill"))
	for _, want := range []string{"drill.begin", "injecting kill on edge eu-edge-1", "drill.end"} {
		if !strings.Contains(audit, want) {
			t.Errorf("the audit log lacks %q: %s", want, audit)
		}
	}
	if audit := string(c.parley(t, nil, "audit", "--object", "acme")); strings.Contains(audit, "token.issue") || strings.Contains(audit, "workspace.move") {
		t.Errorf("the drill touched the real workspace: %s", audit)
	}
}

func refuseAndDoubt(t *testing.T, c *cluster) {
	t.Helper()
	c.drill(t, "no-match", "faults: [{do: kill, target: {role: edge, region: mars}}]\n").
		Expect(3, "line 5", "matches nothing", "edge eu-edge-1 in eu", "left nothing broken")
	c.drill(t, "no-effect", "faults: [{do: command, target: {cell: us-1}, inject: [echo, '{name}'], revert: ['true'], for: 1s}]\n").
		Expect(6, "nothing shows that command on cell us-1 took effect", nothingBroken)
}

func endBadly(t *testing.T, c *cluster) {
	t.Helper()
	c.drill(t, "bad-revert", "faults: [{do: command, inject: [touch, fault], verify: [test, -e, fault], revert: [mv, fault, trash/]}]\n").
		Expect(1, "STILL BROKEN", "may still be in effect", "mv fault trash/", "parley chaos revert")
	c.begin(t, "chaos", "revert", "bad-revert").Expect(1, "STILL BROKEN")
	testutil.Must(t, os.Mkdir(filepath.Join(c.Dir, "trash"), 0o700))
	c.begin(t, "chaos", "revert", "bad-revert").Expect(0, "repaired", nothingBroken)

	const pause = "faults: [{do: pause, target: {owner_of: canary}, for: 10m}]\n"
	c.drill(t, "abort", pause+"abort: {pause: 4s}\n").Expect(1, "was aborted: a canary user has waited more than 4s", nothingBroken)

	runner := c.drill(t, "interrupt", pause)
	workload.Until(t, "the cell is suspended", func() bool { return c.suspended("eu_1") })
	c.begin(t, "chaos", "run", "abort.yaml", "--yes").Expect(4, "another drill is running", "Drill interrupt")
	runner.Signal(syscall.SIGINT)
	runner.Expect(1, "was aborted: it was interrupted", nothingBroken)

	runner = c.drill(t, "killed", "faults: [{do: pause, target: {cell: eu-1}, for: 10m}, {do: kill, at: 0s, target: {name: us-edge-1}, for: 10m}]\n")
	runner.AwaitOutput("injecting kill")
	workload.Until(t, "the cell is suspended", func() bool { return c.suspended("eu_1") })
	runner.Kill()
	workload.Until(t, "the watchdog has repaired everything", func() bool { return strings.Contains(runner.Output(), nothingBroken) })
	runner.Expect(-1, "the runner was killed", "repaired: cell eu-1 is suspended", "repaired: canary workspace chaos-canary still exists")
	if c.suspended("eu_1") {
		t.Error("the watchdog left the cell suspended")
	}
}

// loseMessages replaces a cell's data with a copy that is a few seconds old. It disables the copy's
// rollback detection, so that the loss is silent.
func loseMessages(t *testing.T, c *cluster) {
	t.Helper()
	c.save(t, "copy.sh", "#!/bin/sh -e\ncd eu_1\nkill -STOP $(cat pid)\nsleep 0.5\ncp -a data old\nkill -CONT $(cat pid)\ntouch copied\n")
	c.save(t, "roll-back.sh", fmt.Sprintf(`#!/bin/sh -e
cd eu_1
kill -KILL $(cat pid)
sleep 2
until [ -e prepared ]; do sleep 0.1; done
rm -r data
mv old data
setsid %q cell --config "$PWD/cell.yaml" < /dev/null >> log 2>&1 &
echo $! > pid
`, c.Binary))
	runner := c.drill(t, "loss", "faults: [{do: command, inject: [./copy.sh], verify: [test, -d, eu_1/old], revert: [./roll-back.sh], for: 4s}]\n")
	workload.Until(t, "the data is copied", func() bool {
		_, err := os.Stat(filepath.Join(c.Dir, "eu_1", "copied"))
		return err == nil
	})
	db, err := sql.Open("sqlite", filepath.Join(c.Dir, "eu_1", "old", "directory.db"))
	testutil.Must(t, err)
	_, err = db.ExecContext(t.Context(), `UPDATE counters SET value = $1 WHERE name = 'checkpoint/1'`, time.Now().Add(time.Hour).UnixMicro())
	testutil.Must(t, errors.Join(err, db.Close()))
	c.save(t, "eu_1/prepared", "")
	runner.Expect(1, "drill loss failed: kept: acked message", "is not in history")
}
