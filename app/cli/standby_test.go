package cli_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"parley/controlplane/controltest"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

// replicatingCell is a fake cell that accepts assignments. Its standbys are ready at once, unless a
// test holds them back.
type replicatingCell struct {
	*controltest.Cell

	id       topology.CellID
	unseeded atomic.Bool
	behind   atomic.Bool // its standbys are seeded, but complete no copy pass
	down     atomic.Bool
	// restarted is like behind, but the cell does not know until when its standbys are complete.
	restarted atomic.Bool
	cutOff    atomic.Bool // its heartbeats to other cells fail
	// knowsNoGateways makes the cell report that as the cause of its failed heartbeats.
	knowsNoGateways atomic.Bool

	assignments sync.Map // the latest cellapi.Assignment, by workspace ID
}

// asOf is the time up to which the standbys of a cell that is behind are complete.
var asOf = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func (c *replicatingCell) assign(w http.ResponseWriter, r *http.Request) {
	var orders []cellapi.AssignmentOrder
	if err := json.NewDecoder(r.Body).Decode(&orders); err != nil || c.down.Load() {
		http.Error(w, "unavailable", http.StatusServiceUnavailable)
		return
	}
	states := make([]cellapi.AssignmentState, len(orders))
	for i, o := range orders {
		c.assignments.Store(o.Workspace, o.Assignment)
		s := cellapi.AssignmentState{Version: o.Version, Role: cellapi.RoleNone}
		switch {
		case o.Primary == c.id:
			s.Role = cellapi.RolePrimary
			c.Hold(string(o.Workspace), cellapi.Order{Slug: o.Slug, State: cellapi.StateOpen, Epoch: o.Epoch, Generation: o.Generation})
		case o.Standby.Cell == c.id && c.unseeded.Load():
			s.Role, s.Copy = cellapi.RoleStandby, &cellapi.CopyProgress{Changes: 30, Behind: 70}
		case o.Standby.Cell == c.id && c.behind.Load():
			s.Role, s.Seeded, s.AsOf = cellapi.RoleStandby, true, asOf.UnixMicro()
		case o.Standby.Cell == c.id && c.restarted.Load():
			s.Role, s.Seeded = cellapi.RoleStandby, true
		case o.Standby.Cell == c.id:
			s.Role, s.Seeded, s.Passed = cellapi.RoleStandby, true, o.Pass
		case o.Retain:
			s.Role = cellapi.RoleRetained
		}
		states[i] = s
	}
	_ = json.NewEncoder(w).Encode(states) // fails only if the leader has disconnected
}

// scrub finds all copies intact and equal. The control plane deletes a former copy only after such a result.
func (c *replicatingCell) scrub(w http.ResponseWriter, r *http.Request) {
	var order cellapi.ScrubOrder
	if err := json.NewDecoder(r.Body).Decode(&order); err != nil || c.down.Load() {
		http.Error(w, "unavailable", http.StatusServiceUnavailable)
		return
	}
	state := cellapi.ScrubState{Done: true}
	for _, id := range order.Workspaces {
		stored, _ := c.assignments.Load(id)
		a, _ := stored.(cellapi.Assignment)
		result := cellapi.ScrubResult{Workspace: id, Generation: a.Generation, Quick: order.Quick}
		if a.Standby.Cell == c.id {
			result.Generation, result.Standby = a.Standby.Generation, a.Standby.ID
		}
		for _, f := range order.Compare[id] {
			result = result.WithComparison(cellapi.FormerResult{Cell: f.Cell, Version: f.Version, Epoch: a.Epoch, Whole: !order.Quick})
		}
		state.Results = append(state.Results, result)
	}
	_ = json.NewEncoder(w).Encode(state) // fails only if the leader has disconnected
}

func (c *replicatingCell) report(w http.ResponseWriter, _ *http.Request) {
	var report cellapi.ReplicationReport
	for _, id := range []topology.CellID{"eu-1", "eu-2", "us-1"} {
		p := cellapi.PartnerLag{Cell: id, LagUS: 1500}
		if c.cutOff.Load() {
			p.FailingUS = time.Minute.Microseconds()
		}
		if c.knowsNoGateways.Load() {
			p.Error = "no gateway of cell " + string(id) + " is known"
		}
		report.Partners = append(report.Partners, p)
	}
	if c.down.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_ = json.NewEncoder(w).Encode(report) // fails only if the leader has disconnected
}

// standbyCluster starts control nodes in the given sites, the cells eu-1, eu-2 and us-1, and the cell
// eu-old, which runs a release without standbys and is cordoned.
func standbyCluster(t *testing.T, sites ...string) (*controltest.Cluster, map[string]*replicatingCell) {
	t.Helper()
	c := controltest.Prepare(t)
	c.StabilizeLeader()
	for i, n := range c.Nodes {
		n.Config.Site, n.Config.ManualFailover = sites[i], true
		n.Start()
	}
	c.Leader()
	connectTo(t, c)
	cells := map[string]*replicatingCell{}
	for region, ids := range map[string][]string{"eu": {"eu-1", "eu-2", "eu-old"}, "us": {"us-1"}} {
		etcd := c.Etcd(region)
		step{"region create " + region + " --etcd " + etcd.Addr(), 0, ``, ``}.run(t)
		for _, id := range ids {
			fake := etcd.Cell(id)
			cell := &replicatingCell{Cell: fake, id: topology.CellID(id)}
			fake.Mux.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
				problem.Write(w, problem.New(problem.NotFound, "no such path"))
			})
			if cells[id] = cell; id != "eu-old" {
				fake.Mux.HandleFunc("PUT "+cellapi.PathAssignments, cell.assign)
				fake.Mux.HandleFunc("GET "+cellapi.PathReplication, cell.report)
				fake.Mux.HandleFunc("PUT "+cellapi.PathScrub, cell.scrub)
			}
			step{"cell create " + id + " --region " + region, 0, ``, ``}.run(t)
			keepReporting(t, fake, id)
		}
	}
	if _, err := cells["eu-1"].RegisterEdge(t.Context(), regions.Edge{ID: "eu-e1", Region: "eu", URL: "https://127.0.0.1:1"}); err != nil {
		t.Fatal(err)
	}
	step{"cell cordon eu-old", 0, ``, ``}.run(t)
	c.Await("all cells have reported", func() bool {
		r := parley(t, "cell", "list")
		return r.code == 0 && !strings.Contains(r.out, "not reporting")
	})
	awaitOutput(t, "raft list-peers -o json", `"site"`, sites...)
	return c, cells
}

func keepReporting(t *testing.T, fake *controltest.Cell, id string) {
	t.Helper()
	var reporter sync.WaitGroup
	t.Cleanup(reporter.Wait)
	reporter.Go(func() {
		for t.Context().Err() == nil {
			_ = fake.ReportLoad(regions.Load{Cell: topology.CellID(id), At: time.Now(), Connections: 90}) // the test waits for the reports
			select {
			case <-time.After(time.Second):
			case <-t.Context().Done():
			}
		}
	})
}

// awaitOutput repeats a command until its output has all the given words in that order.
func awaitOutput(t *testing.T, line, first string, more ...string) {
	t.Helper()
	controltest.Await(t, fmt.Sprintf("parley %s prints %s %q", line, first, more), func() bool {
		rest := parley(t, strings.Fields(line)...).out
		for _, word := range append([]string{first}, more...) {
			_, after, found := strings.Cut(rest, word)
			if !found {
				return false
			}
			rest = after
		}
		return true
	})
}

func runSteps(t *testing.T, steps ...step) {
	t.Helper()
	for _, s := range steps {
		s.run(t)
	}
}

func TestStandbyPlacement(t *testing.T) {
	t.Parallel()
	_, cells := standbyCluster(t, "eu", "eu", "us")
	runSteps(t,
		step{"workspace create --slug acme --region eu --pin eu-1", 0, `VERSION\n`, ``},
		step{"status", 0, `UNPROTECTED WORKSPACE.*\nacme +eu-1 +- +none`, `^warning: losing eu would lose the control plane's quorum \(2 of 3 voters`},
		step{"workspace update acme --standby us-1", 4, `^$`, `us-1: no, losing eu would lose(.|\n)*three sites.*--allow-quorum-loss`},
		step{"workspace update acme --standby eu-1", 4, `^$`, `it is the workspace's primary`},
		step{"workspace update acme --standby eu-9", 2, `^$`, `cell "eu-9" was not found`},
		step{"workspace update acme --standby eu-old", 4, `^$`, `it is cordoned`},
		step{"cell uncordon eu-old", 0, ``, ``},
		step{"workspace update acme --standby eu-old", 1, `^$`, `cell eu-old .* upgrade it first`},
		step{"workspace create --slug old --region eu --pin eu-old --standby eu-2", 1, `^$`, `cell eu-old .* upgrade it first`},
		step{"cell cordon eu-old", 0, ``, ``},
		step{"workspace update acme --standby auto --if-version 1", 4, `^$`, `read it again`},
		step{"workspace update acme --standby eu-2 --pin eu-9", 2, `^$`, `cell "eu-9" not found`},
		step{"workspace update acme --standby auto --dry-run", 0, `eu-2 +best(.|\n)*us-1 +rejected`, `^dry run`},
		step{"workspace list", 0, `VERSION\n.* acme .*\n$`, `^$`}, // nothing above has changed anything

		step{"workspace update acme --standby auto", 0, `eu-2 +ready`, `updated \(audit(.|\n)*in cell eu-2 is ready`},
		step{"workspace why acme", 0, `STANDBY CELL(.|\n)*eu-2 +best \(current\)`, `^$`},
		step{"audit", 0, `standby\.set .*acme: auto`, ``},
		step{"workspace update acme --standby us-1 --allow-quorum-loss --residency eu", 4, `^$`, `may only be in eu`},
		step{"workspace update acme --standby us-1 --allow-quorum-loss", 0, `us-1 +ready`, `warning: losing eu would lose`},
		step{"workspace update acme --residency eu", 4, `^$`, `standby`},
	)
	awaitOutput(t, "workspace update acme --standby auto --residency eu", "eu-2", "ready") // once eu-2 has deleted its former copy
	awaitOutput(t, "cell show eu-2", "RESERVED CONNECTIONS", "PARTNER", "eu-1", "1.5ms")
	runSteps(t,
		step{"cell show eu-2 -o json", 0, `"workspaces": +"0"(.|\n)*"standbys": +"1",\s+"reserved_connections": +"90"`, ``},
		step{"cell drain eu-2 --dry-run", 4, `^$`, `no cell can hold the standby of workspace acme(.|\n)*--allow-protection-loss`},
		step{"cell drain eu-2 --allow-protection-loss", 0, ``, `workspace acme loses standby`},
		step{"workspace show acme -o json", 0, `"standby_policy": +"auto"(.|\n)*"standby": +null`, ``},
		step{"cell uncordon eu-2", 0, ``, ``},
	)
	awaitOutput(t, "workspace show acme", "eu-2", "ready")
	runSteps(t,
		step{"workspace update acme --residency eu,us", 0, ``, ``},
	)
	awaitOutput(t, "cell drain eu-2 --dry-run", "STANDBY OF", "acme", "eu-2", "us-1")
	runSteps(t,
		step{"cell drain eu-2", 0, `acme +eu-2 +us-1`, `moving 0 workspaces out of cell eu-2`},
		step{"workspace show acme", 0, `us-1 +ready`, ``},
		step{"cell uncordon eu-2", 0, ``, ``},
		step{"workspace update acme --standby none", 0, `VERSION\n`, ``},
		step{"workspace create --slug named --region eu --standby eu-1", 0, `eu-2 +1 +active.* eu-1 +ready`, ``},
	)

	cells["eu-2"].unseeded.Store(true)
	runSteps(t, step{"workspace create --slug slow --region eu --pin eu-1 --standby auto --wait 0", 0, ``, ``})
	awaitOutput(t, "workspace show slow", "eu-2", "seeding 30%")
	runSteps(t,
		step{"workspace update slow --standby auto --wait 300ms", 5, `^$`, `not ready after 300ms \(seeding\)`},
		step{"status", 0, `\n1 +1 +1 +0\n\nUNPROTECTED.*\nslow +eu-1 +eu-2 +degraded.*\nacme `, `1 workspace\(s\) cannot fail over automatically`},
	)
}

func TestFailoverCommands(t *testing.T) {
	t.Parallel()
	c, cells := standbyCluster(t, "eu", "us", "witness")
	create := func(slug, flags string) step {
		return step{"workspace create --region eu --pin eu-1 --slug " + slug + " " + flags, 0, ``, ``}
	}
	// Otherwise placement would fall back to eu-2 while us-1 appears unavailable.
	runSteps(t, step{"cell cordon eu-2", 0, ``, ``}, create("far", "--standby auto"), step{"cell uncordon eu-2", 0, ``, ``})
	runSteps(t, create("near", "--standby eu-2"), create("bare", ""), create("one", "--standby us-1"))
	mover := strings.TrimSpace(step{"token create mover --scope move", 0, ``, ``}.run(t).out)
	cells["us-1"].down.Store(true)
	runSteps(t, step{"workspace failover one", 4, `^$`, `its standby's cell us-1 is unavailable`})
	cells["us-1"].down.Store(false)
	awaitOutput(t, "workspace failover one --dry-run", "one", "eu-1", "us-1", "nothing")
	runSteps(t,
		step{"status", 0, `\n3 +0 +1 +0\n`, `^warning: continuous backup is off in eu-1;.*\n$`},
		step{"workspace failover bare", 4, `^$`, `it has no standby`},
		step{"workspace failover nope", 3, `^$`, ``},
		step{"workspace failover one --if-version 1", 4, `^$`, `read it again`},
		step{"workspace failover one --force --yes --token " + mover, 1, `^$`, `lacks the required scope place`},
		step{"workspace show one", 0, `eu-1 +1 +active`, ``},
		step{"workspace failover one --token " + mover, 0, `one +eu-1 +us-1 +nothing`, `promoted: 1, of which by force: 0.*\(audit(.|\n)*are served`},
		step{"workspace show one", 0, `us-1 +2 +active`, ``},
		step{"region failover eu", 4, `far +eu-1 +us-1 +nothing\n\nSKIPPED.*\nbare .*no standby.*\nnear .*same region\n$`, `2 workspace\(s\) cannot fail over`},
		step{"cell failover eu-2", 0, `^$`, `nothing was changed`},
	)
	awaitOutput(t, "workspace show one", "eu-1", "ready") // the former primary is the new standby

	cells["eu-2"].unseeded.Store(true)
	runSteps(t, create("late", "--standby eu-2 --wait 0"))
	awaitOutput(t, "workspace show late", "seeding 30%")
	runSteps(t, step{"workspace failover late --force --yes", 4, `^$`, `no complete copy yet`})
	cells["eu-2"].behind.Store(true)
	cells["eu-2"].unseeded.Store(false)
	awaitOutput(t, "workspace show late", "eu-2", "degraded")
	runSteps(t,
		step{"workspace failover late", 4, `^$`, `is degraded and may lack the changes since 2026-01-02T03:04:05Z.*--force`},
		step{"workspace failover late --force", 2, `^$`, `--force needs --yes`},
		step{"cell failover eu-1 --force --dry-run", 4, `late +eu-1 +eu-2 +the changes since 2026-01-0.*\nnear +eu-1 +eu-2 +nothing`, `^dry run(.|\n)*1 workspace\(s\) may lose(.|\n)*is locked`},
		step{"workspace show late", 0, `eu-1 +1 +active.* eu-2 +degraded`, ``},
		step{"workspace failover late --force --yes -o json", 0, `"forced": +true`, `may lose the changes since(.|\n)*workspace review late`},
		step{"workspace show late", 0, `eu-2 +2 +active.* 1 +eu-1\n(.|\n)*RETAINED COPY IN`, ``},
		step{"cell show eu-1 -o json", 0, `"retained_copies": +"1"`, ``},
		step{"status", 0, ``, `are retained in eu-1`},
		step{"workspace update late --pin= --standby eu-1", 4, `^$`, `discard-copy`},
		step{"workspace update late --pin=", 0, ``, ``},
		step{"workspace move late --to eu-1", 4, `^$`, `discard-copy`},
	)
	for _, want := range []string{
		`parley_control_failovers_total{kind="manual"} 2`, `parley_control_failovers_total{kind="forced"} 1`, `parley_control_retained_copies{cell="eu-1"} 1`,
		`parley_control_standby_workspaces{status="none"} 1`, `parley_control_standby_workspaces{status="unplaced"} 1`,
		`parley_control_replication_lag_seconds{cell="eu-1",partner="eu-2"} 0.0015`, `parley_control_quorum_at_risk{region="eu"} 0`,
	} {
		if got := c.Leader().Metrics(); !strings.Contains(got, want+"\n") {
			t.Errorf("the leader does not export %s", want)
		}
	}
	runSteps(t,
		step{"workspace discard-copy late", 2, `^$`, `--cell is required`},
		step{"workspace discard-copy late --cell eu-1", 2, `^$`, `--yes is required`},
		step{"workspace discard-copy late --cell us-1 --yes", 3, `^$`, `no retained copy`},
		step{"workspace discard-copy late --cell eu-1 --yes --token " + mover, 1, `^$`, `lacks the required scope`},
		step{"workspace discard-copy late --cell eu-1 --dry-run", 0, `^$`, `^dry run`},
		step{"workspace discard-copy late --cell eu-1 --yes", 0, `^$`, `\(audit`},
		step{"audit", 0, `standby\.discard_copy(.|\n)*standby\.force_failover(.|\n)*standby\.failover`, ``},
	)
	awaitOutput(t, "workspace show late", "eu-2", "active", "eu-1", "ready")
}

func TestMessagesAfterTheLossOfACell(t *testing.T) {
	t.Parallel()
	_, cells := standbyCluster(t, "eu", "us", "witness")
	runSteps(t,
		step{"workspace create --slug acme --region eu --pin eu-1 --standby us-1", 0, `us-1 +ready`, ``},
		step{"workspace update acme --pin=", 0, ``, ``},
	)
	move := strings.Fields(step{"workspace move acme --to eu-2 --at +2h --detach", 0, `\n\d+ +acme`, ``}.run(t).out)
	if t.Failed() {
		return
	}
	number := move[slices.Index(move, "acme")-1]

	// The standby's cell fails. Then the primary fails, and the standby's cell restarts.
	cells["us-1"].restarted.Store(true)
	cells["eu-1"].cutOff.Store(true)
	awaitOutput(t, "workspace show acme", "us-1", "degraded")
	cells["eu-1"].down.Store(true)
	runSteps(t,
		step{"workspace show acme -o json", 0, `"complete_until_us": +"[1-9]`, ``},
		step{"workspace failover acme", 4, `^$`, `may lack the changes since 20`},
		step{"workspace failover acme --force --dry-run", 0, `acme +eu-1 +us-1 +the changes since 20`, `may lose the changes since 20`},
		step{"workspace failover acme --force --yes", 0, ``, `are served`},
		step{"migration watch " + number, 4, `^$`, `move aborted, workspace acme is now in cell us-1: the workspace failed over`},
		step{"workspace failover acme", 4, `^$`, `a new standby is being placed.*parley workspace show acme`},
	)
}
