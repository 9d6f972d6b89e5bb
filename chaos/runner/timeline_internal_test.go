package runner

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"parley/chaos/canary"
	"parley/chaos/inject"
	"parley/chaos/report"
	"parley/chaos/scenario"
	"parley/chaos/swarm"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/testkit/testutil"
)

// seedTime is how long the canary of a fakeCluster has no ready standby after a restart.
const seedTime = 20 * time.Second

// fakeCluster is the control plane and the host of the cells a and b. Its canary is in cell a.
type fakeCluster struct {
	inject.API

	dir   string
	began time.Time

	mu        sync.Mutex
	readyAt   time.Time // of the canary's standby
	failovers uint64    // each moves the canary to the other cell
	events    []string
}

func (c *fakeCluster) workspace() *controlv1.Workspace {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := &controlv1.Workspace{Id: "W", Slug: "canary", Cell: []string{"a", "b"}[c.failovers%2], Epoch: 1 + c.failovers, StandbyPolicy: "auto"}
	if w.Standby = (&controlv1.Standby{Cell: []string{"b", "a"}[c.failovers%2], Status: "ready"}); time.Now().Before(c.readyAt) {
		w.Standby.Status = "degraded"
	}
	return w
}

func (c *fakeCluster) degrade(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.readyAt = time.Now().Add(d)
}

func (c *fakeCluster) GetWorkspace(context.Context, *controlv1.GetWorkspaceRequest) (*controlv1.GetWorkspaceResponse, error) {
	return &controlv1.GetWorkspaceResponse{Workspace: c.workspace()}, nil
}

func (c *fakeCluster) ListWorkspaces(context.Context, *controlv1.ListWorkspacesRequest) (*controlv1.ListWorkspacesResponse, error) {
	return &controlv1.ListWorkspacesResponse{Workspaces: []*controlv1.Workspace{c.workspace()}}, nil
}

func (*fakeCluster) ListMigrations(context.Context, *controlv1.ListMigrationsRequest) (*controlv1.ListMigrationsResponse, error) {
	return &controlv1.ListMigrationsResponse{}, nil
}

func (*fakeCluster) ListAudit(context.Context, *controlv1.ListAuditRequest) (*controlv1.ListAuditResponse, error) {
	return &controlv1.ListAuditResponse{}, nil
}

func (*fakeCluster) ListPeers(context.Context, *controlv1.ListPeersRequest) (*controlv1.ListPeersResponse, error) {
	return &controlv1.ListPeersResponse{Peers: []*controlv1.Peer{{Id: "control", Leader: true, Voter: true, Health: "well"}}}, nil
}

func (*fakeCluster) GetHealth(context.Context, *controlv1.GetHealthRequest) (*controlv1.GetHealthResponse, error) {
	return &controlv1.GetHealthResponse{Cells: []*controlv1.CellHealth{{Id: "a", Health: "healthy"}, {Id: "b", Health: "healthy"}}}, nil
}

func (c *fakeCluster) Find(n inject.Node) ([]inject.Process, error) {
	return []inject.Process{{Name: n.Name, Config: filepath.Join(c.dir, "cell.yaml")}}, nil
}

// record adds an event with its time, rounded down to 5 s to hide the delays between retries.
func (c *fakeCluster) record(what string, p inject.Process) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.events = append(c.events, fmt.Sprint(time.Since(c.began).Truncate(5*time.Second), " ", what, " ", p.Name))
	return nil
}

func (c *fakeCluster) Signal(_ context.Context, p inject.Process, a scenario.Action) error {
	return c.record(string(a), p)
}

// Resume lets the cell write again.
func (c *fakeCluster) Resume(p inject.Process) error {
	return errors.Join(c.record("resume", p), c.write("newer"))
}

func (c *fakeCluster) Restart(_ context.Context, p inject.Process) error {
	c.degrade(seedTime)
	return c.record("restart", p)
}

func (c *fakeCluster) write(content string) error {
	return errors.Join(os.WriteFile(filepath.Join(c.dir, "data", "store"), []byte(content), 0o600), os.WriteFile(filepath.Join(c.dir, "data", "append.jsonl"), []byte(content), 0o600))
}

// read returns the contents of the files that match a pattern.
func (c *fakeCluster) read(pattern string) string {
	var all []byte
	files, _ := filepath.Glob(filepath.Join(c.dir, pattern))
	for _, file := range files {
		b, _ := os.ReadFile(file)
		all = append(all, b...)
	}
	return string(all)
}

// newRun returns a run of the given faults that is ready for its timeline.
func newRun(t *testing.T, faults string) (*run, *fakeCluster) {
	t.Helper()
	c := &fakeCluster{dir: t.TempDir(), began: time.Now()}
	data := filepath.Join(c.dir, "data")
	testutil.Must(t, errors.Join(os.Mkdir(data, 0o700), c.write("older"), os.WriteFile(filepath.Join(c.dir, "cell.yaml"), []byte("dir: "+data), 0o600)))
	d, err := scenario.Parse("d.yaml", []byte("name: d\nload: {standby: auto}\nfaults: ["+faults+"]"))
	testutil.Must(t, err)
	p := &Plan{drill: d, target: Target{Cluster: canary.Cluster{API: c}, Host: c}, dataDirs: map[string]string{}}
	p.before, err = inject.Survey(t.Context(), c)
	testutil.Must(t, err)
	p.steps, err = inject.Resolve(t.Context(), c, p.before, d, []string{"a"})
	testutil.Must(t, err)
	journal, err := inject.OpenJournal(t.TempDir(), p.Header())
	testutil.Must(t, err)
	t.Cleanup(journal.Close)
	return &run{
		Plan: p, Progress: func(string) {}, result: &report.Result{Began: c.began}, canaries: []*canary.Workspace{{ID: "W"}},
		injector: &inject.Injector{API: c, Host: c, Journal: journal, Canaries: []string{"W"}, Announce: func(string) {}},
		trial:    Experiment{meter: newMeter(), Load: &canary.Load{Swarm: &swarm.Swarm{}}},
	}, c
}

func TestTimeline_Order(t *testing.T) {
	const killA, killB = "do: kill, target: {cell: a}", "do: kill, target: {cell: b}"
	for name, c := range map[string]struct{ faults, events, err string }{
		"a fault waits for the standbys": {
			faults: "{" + killA + "}, {" + killB + "}", events: "0s kill a, 0s restart a, 20s kill b, 20s restart b",
		},
		"so does a repeat": {
			faults: "{at: 0s, repeat: 2, " + killA + "}", events: "0s kill a, 0s restart a, 20s kill a, 20s restart a",
		},
		"but only until its timeout": {
			faults: "{" + killA + "}, {timeout: 10s, " + killB + "}", events: "0s kill a, 0s restart a, 10s kill b, 10s restart b",
		},
		"a fault with an offset does not wait": {
			faults: "{" + killA + "}, {at: 5s, " + killB + "}", events: "0s kill a, 0s restart a, 5s kill b, 5s restart b",
		},
		"nor does one that overlaps another": {
			faults: "{do: pause, target: {cell: b}, for: 1m}, {at: 5s, repeat: 2, " + killA + "}", events: "0s pause b, 5s kill a, 5s restart a, 5s kill a, 5s restart a, 1m0s resume b",
		},
		"the wait step adds its duration": {
			faults: "{" + killA + "}, {do: wait_for_standbys, for: 5s}, {" + killB + "}", events: "0s kill a, 0s restart a, 25s kill b, 25s restart b",
		},
		"the wait step ends the drill at its timeout": {
			faults: "{" + killA + "}, {do: wait_for_standbys, timeout: 10s}, {" + killB + "}", events: "0s kill a, 0s restart a", err: "not ready within 10s",
		},
		"a rollback overlaps no other fault": {
			faults: "{do: pause, target: {cell: b}, for: 10s}, {at: 1s, do: rollback, target: {cell: a}, for: 5s}, {at: 2s, " + killB + "}",
			events: "0s pause b, 10s resume b, 10s pause a, 10s resume a, 15s kill a, 15s restart a, 35s kill b, 35s restart b",
		},
		"a rollback waits until its cell is protected": {
			faults: "{" + killB + "}, {at: 1s, do: rollback, target: {owner_of: canary}, for: 5s}",
			events: "0s kill b, 0s restart b, 20s pause a, 20s resume a, 25s kill a, 25s restart a",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, cluster := newRun(t, c.faults)
				err := r.runTimeline(t.Context())
				if got := strings.Join(cluster.events, ", "); got != c.events || (err != nil) != (c.err != "") || !strings.Contains(fmt.Sprint(err), c.err) {
					t.Errorf("got  %s, error %v\nwant %s, error %q", got, err, c.events, c.err)
				}
			})
		})
	}
}

func TestTimeline_Rollback(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile  func(c *fakeCluster, abort func())
		data, kept string
	}{
		"replaces the data and keeps the newer data": {func(*fakeCluster, func()) {}, "older", "newer"},
		"changes nothing after an abort":             {func(_ *fakeCluster, abort func()) { abort() }, "newer", ""},
		"changes nothing once the standby is lost":   {func(c *fakeCluster, _ func()) { c.degrade(time.Hour) }, "newer", ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, cluster := newRun(t, "{do: rollback, target: {cell: a}, for: 5s}")
				ctx, abort := context.WithCancel(t.Context())
				defer abort()
				time.AfterFunc(time.Second, func() { c.meanwhile(cluster, abort) })
				err := r.runTimeline(ctx)
				appended, record, _ := strings.Cut(cluster.read("data/append.jsonl"), "{")
				got := []string{cluster.read("data/store"), cluster.read("data.*/store"), appended}
				if want := []string{c.data, c.kept, "newer"}; !slices.Equal(got, want) || strings.Contains(record, "rolled_back") != (c.kept != "") {
					t.Errorf("the data, the other copies and the append log are %q, want %q; error: %v", got, want, err)
				}
				happened := c.kept != ""
				if f := r.result.Faults[0]; (f.Evidence != "") != happened || (f.Note != "") != happened || slices.Contains(cluster.events, "5s kill a") != happened {
					t.Errorf("fault %+v, events %q", f, cluster.events)
				}
				if broken := r.injector.Journal.Broken(); len(broken) > 0 {
					t.Errorf("still broken: %q", broken)
				}
			})
		})
	}
}

func TestPlan_RollbackNeedsStandbysAndNamesItsDirectory(t *testing.T) {
	r, c := newRun(t, "{do: rollback, target: {cell: a}, for: 5s}")
	r.workspaces = []*controlv1.Workspace{c.workspace(), {Slug: "bare", Cell: "a"}}
	if err := r.checkStep(t.Context(), r.steps[0]); err == nil || !strings.Contains(err.Error(), "workspace bare in cell a has no ready standby") {
		t.Errorf("with an unprotected workspace: %v", err)
	}
	r.workspaces[1].Cell = "b"
	testutil.Must(t, r.checkStep(t.Context(), r.steps[0]))
	var preview strings.Builder
	if r.Preview().WriteText(&preview); !strings.Contains(preview.String(), "DESTRUCTIVE: replaces "+filepath.Join(c.dir, "data")) {
		t.Errorf("the preview does not name the directory:\n%s", &preview)
	}
}

func TestWatchStandby(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &fakeCluster{}
		failedAt := time.Now().Add(5*time.Second + time.Millisecond)
		finish := WatchStandby(t.Context(), c, "W")
		<-time.After(time.Until(failedAt))
		c.mu.Lock()
		c.failovers, c.readyAt = 1, failedAt.Add(seedTime)
		c.mu.Unlock()
		<-time.After(time.Minute)
		var r report.Result
		finish(&r)
		if len(r.Failovers) != 1 || r.Failovers[0].To != "b" || r.Failovers[0].At.Sub(failedAt).Abs() > pollInterval {
			t.Errorf("failovers: %+v", r.Failovers)
		}
		if p := r.Unprotected; len(p) != 1 || p[0].Ended.Sub(p[0].Began) != seedTime {
			t.Errorf("unprotected: %+v", p)
		}
	})
}
