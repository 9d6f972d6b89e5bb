package drill

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"net/http"
	"slices"
	"strings"
	"time"

	"parley/chaos/check"
	"parley/chaos/report"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/sleep"
)

const (
	// recoveryBudget is the time from the start of a gray failure until posts are fast again.
	recoveryBudget = 15 * time.Second
	// recoveryHold is how long they must then stay fast while the fault continues.
	recoveryHold = 15 * time.Second
	// detectionTime is how long a drill watches a fault that need not cause an evacuation.
	detectionTime = 20 * time.Second
	// returnTimeout is about twice the time after which a machine returns from its first evacuation.
	returnTimeout  = 3 * time.Minute
	healthInterval = 500 * time.Millisecond
)

// grayRun is one gray failure on one machine.
type grayRun struct {
	*cluster

	role     string
	target   *machine
	operator *machine // runs commands, and has no fault
	seed     uint64
	began    time.Time // of the fault, or of its current strength
}

// runGrayFault injects a fault into the machine with a role, and checks that the cluster evacuates that machine and takes it back.
func (w *cluster) runGrayFault(ctx context.Context, f grayFault, role string) error {
	g := &grayRun{cluster: w, role: role, seed: w.drillSeed(f.name + role)}
	if err := g.chooseTarget(ctx); err != nil {
		return err
	}
	w.experiment.Check.LostEdges = []string{g.target.URL()}
	began := time.Now()
	err := w.step(fmt.Sprintf("%s on %s", f.name, g.target.id), func() error { return f.inject(g, ctx) })
	ended := time.Now()
	if err == nil && !w.cfg.Short {
		err = w.step("recovery of "+g.target.id, func() error { return g.expectReturn(ctx) })
	}
	events, listErr := w.listEvents(ctx)
	for _, text := range unexpectedEvents(events, g.target.id, f.cause, began, ended) {
		w.reportViolation("verdict", false, "%s", text)
	}
	return errors.Join(cmp.Or(err, listErr), g.target.Alive())
}

// drillSeed reports the run's seed, and derives another from it, so that the drills of a run differ.
func (w *cluster) drillSeed(name string) uint64 {
	w.reportNote("seed %d", w.cfg.Seed)
	h := fnv.New64a()
	fmt.Fprint(h, w.cfg.Seed, name)
	return h.Sum64()
}

// chooseTarget gives each role a machine of its own, and selects the target.
func (g *grayRun) chooseTarget(ctx context.Context) error {
	primary, standby, err := g.waitForRoles(ctx)
	if err != nil {
		return err
	}
	others := slices.DeleteFunc(g.machines.live(), func(m *machine) bool { return m == primary || m == standby })
	leader, edge := others[0], others[1] // the edge-only machine joins last
	g.target, g.operator = map[string]*machine{onPrimary: primary, onStandby: standby, onLeader: leader, onEdge: edge}[g.role], leader
	if g.target == leader {
		g.operator = primary
	}
	if err := cmp.Or(g.makeLeader(ctx, leader), g.waitUntilJudged(ctx)); err != nil {
		return err
	}
	if g.swarm.UsersAt(g.target.URL()) == 0 {
		return fmt.Errorf("no fault was injected, because %s has no users", g.target.id)
	}
	return nil
}

// startupGrace is how long after its start a machine gets no verdict.
const startupGrace = 10 * time.Second

// waitUntilJudged waits until the newest machine's startup grace has ended, and all machines are healthy.
func (w *cluster) waitUntilJudged(ctx context.Context) error {
	if err := sleep.For(ctx, time.Until(w.machines.lastStart.Add(startupGrace))); err != nil {
		return err
	}
	return eventually(ctx, "wait until all machines are healthy", func() error {
		health, err := w.api.GetHealth(ctx, &controlv1.GetHealthRequest{})
		if err != nil {
			return err
		}
		for _, m := range w.machines.live() {
			if v := verdictOf(health, m); v.GetState() != healthy || v.GetEvacuation() != nil {
				return fmt.Errorf("the verdict of %s is {%v}", m.id, v)
			}
		}
		return nil
	})
}

// verdictOf returns a machine's verdict, or nil.
func verdictOf(health *controlv1.GetHealthResponse, m *machine) *controlv1.HealthVerdict {
	for _, v := range health.GetVerdicts() {
		if v.GetName() == m.id {
			return v
		}
	}
	return nil
}

// waitForVerdict waits until the target's verdict satisfies ok.
func (g *grayRun) waitForVerdict(ctx context.Context, what string, timeout time.Duration, ok func(*controlv1.HealthVerdict) bool) error {
	return poll(ctx, "wait for "+what+" of "+g.target.id, healthInterval, timeout, func() error {
		health, err := g.api.GetHealth(ctx, &controlv1.GetHealthRequest{})
		if v := verdictOf(health, g.target); err == nil && !ok(v) {
			err = fmt.Errorf("its verdict is {%v}", v)
		}
		return err
	})
}

// recovery measures the posts since the fault began, except for those that may still be fast.
func (g *grayRun) recovery() check.Recovery {
	return check.MeasureRecovery(g.swarm.timer.posts(), g.began, time.Now().Add(-check.SlowPost))
}

// expectEvacuation checks that the target is evacuated, that status says so, and that posts become fast again.
func (g *grayRun) expectEvacuation(ctx context.Context) error {
	evacuated := func(v *controlv1.HealthVerdict) bool { return v.GetEvacuation() != nil }
	if err := g.waitForVerdict(ctx, "the evacuation", pollTimeout, evacuated); err != nil {
		return err
	}
	g.reportNote("evacuation seen after %s", report.Duration(time.Since(g.began)))
	if err := g.checkStatus(ctx); err != nil {
		return err
	}
	empty := func(v *controlv1.HealthVerdict) bool {
		return evacuated(v) && v.GetEvacuation().GetPrimaries()+v.GetEvacuation().GetStandbys() == 0
	}
	if err := g.waitForVerdict(ctx, "the departure of all workspaces", pollTimeout, empty); err != nil {
		return err
	}
	if err := eventually(ctx, "wait until "+g.target.id+" has no role", func() error { return g.checkVacated(ctx) }); err != nil {
		return err
	}
	return g.expectRecovery(ctx)
}

// checkStatus checks that `parley status` fails, and names the target in a problem.
func (g *grayRun) checkStatus(ctx context.Context) error {
	return eventually(ctx, "run parley status", func() error {
		res, err := g.operator.LocalCLI().Run(ctx, "status", "-o", "json")
		var status struct{ Problems, Verdicts []json.RawMessage }
		if json.Unmarshal([]byte(res.Stdout), &status) != nil || len(status.Verdicts) == 0 { // as during a change of the leader
			return errors.Join(fmt.Errorf("it printed no verdicts: %.200s", res.Stdout), err)
		}
		namesTarget := func(problem json.RawMessage) bool { return strings.Contains(string(problem), g.target.id) }
		if res.Code != 1 || !slices.ContainsFunc(status.Problems, namesTarget) {
			g.reportViolation("status", false, "while %s was evacuated, status exited with code %d and the problems %s",
				g.target.id, res.Code, status.Problems)
		}
		return nil
	})
}

// checkVacated returns an error while the target has one of the roles that it had before the fault.
func (g *grayRun) checkVacated(ctx context.Context) error {
	ws, wsErr := g.workspace(ctx, swarmWorkspace)
	node, err := g.api.GetNode(ctx, &controlv1.GetNodeRequest{Node: g.target.id})
	switch standby := ws.GetStandby(); {
	case wsErr != nil || err != nil:
		return errors.Join(wsErr, err)
	case ws.GetCell() == g.target.id || standby.GetCell() == g.target.id || standby.GetStatus() != "ready":
		return fmt.Errorf("the workspace is in cell %s, with the standby {%v}", ws.GetCell(), standby)
	case node.GetNode().GetLeader():
		return errors.New("it is the Raft leader")
	}
	if g.role == onEdge {
		if res, err := g.target.Get(ctx, "/readyz"); res.Status != http.StatusServiceUnavailable {
			return errors.Join(fmt.Errorf("its /readyz has the status %d", res.Status), err)
		}
		if n := g.swarm.UsersAt(g.target.URL()); n > 0 {
			return fmt.Errorf("%d users are connected to it", n)
		}
	}
	if ws.GetTimeline() != 0 || len(ws.GetRetainedCopies()) > 0 {
		g.reportViolation("failover", false, "the evacuation of %s may have lost changes: the workspace is {%v}", g.target.id, ws)
	}
	return nil
}

// expectRecovery waits until posts have stayed fast for recoveryHold, and checks since when they have been.
func (g *grayRun) expectRecovery(ctx context.Context) error {
	hold, r := g.scaled(recoveryHold), g.recovery()
	for deadline := time.Now().Add(3 * hold); time.Since(g.began) < r.After+hold && time.Now().Before(deadline); r = g.recovery() {
		if err := sleep.For(ctx, healthInterval); err != nil {
			return err
		}
	}
	outcome := "95 % of posts took under 200 ms again after " + report.Duration(r.After)
	if !r.Recovered {
		outcome = fmt.Sprintf("posts were still slow after %s (%d of %d)", report.Duration(r.After), r.Slow, r.Posts)
	}
	if g.reportNote("%s", outcome); !r.Recovered || r.After > recoveryBudget {
		g.reportViolation("recovery", true, "%s, budget %s", outcome, recoveryBudget)
	}
	return nil
}

// expectNoHarm checks that users do not feel the fault.
func (g *grayRun) expectNoHarm(ctx context.Context) error {
	if err := sleep.For(ctx, detectionTime); err != nil {
		return err
	}
	r := g.recovery()
	if g.reportNote("%d of %d posts were slow", r.Slow, r.Posts); r.After > 0 {
		g.reportViolation("harm", true, "over 5 %% of posts were slow until %s after the start of the fault", report.Duration(r.After))
	}
	return nil
}

// watchLoss watches one level of packet loss, which must cause an evacuation if users feel it, and otherwise a warning.
func (g *grayRun) watchLoss(ctx context.Context, percent int) (evacuated bool, _ error) {
	warned, aboutLoss := false, func(warning string) bool { return strings.Contains(warning, "packets") }
	exposed := users // the primary and the standby handle every post, and another machine only those of its own users
	if g.role == onLeader || g.role == onEdge {
		exposed = g.swarm.UsersAt(g.target.URL())
	}
	for !evacuated && time.Since(g.began) < detectionTime {
		if err := sleep.For(ctx, healthInterval); err != nil {
			return false, err
		}
		health, _ := g.api.GetHealth(ctx, &controlv1.GetHealthRequest{}) // the loss can fail a request, and another follows
		warned = warned || slices.ContainsFunc(health.GetWarnings(), aboutLoss)
		evacuated = verdictOf(health, g.target).GetEvacuation() != nil
	}
	r := g.recovery()
	g.reportNote("at %d %% loss, %d of %d posts were slow", percent, r.Slow, r.Posts)
	r.Posts = r.Posts * exposed / users
	switch {
	case evacuated && !r.Felt() && r.After == 0:
		g.reportViolation("evacuation", false, "users did not feel %d %% packet loss, but %s was evacuated", percent, g.target.id)
	case evacuated:
	case r.Felt():
		g.reportViolation("recovery", true, "users felt %d %% packet loss for %s, and there was no evacuation", percent, detectionTime)
	case !warned:
		g.reportViolation("warning", false, "%d %% packet loss for %s caused no warning", percent, detectionTime)
	}
	return evacuated, nil
}

// expectReturn checks that the target returns to service without an operator.
func (g *grayRun) expectReturn(ctx context.Context) error {
	began := time.Now()
	returned := func(v *controlv1.HealthVerdict) bool { return v.GetState() == healthy && v.GetEvacuation() == nil }
	if err := g.waitForVerdict(ctx, "the return", returnTimeout, returned); err != nil {
		return err
	}
	g.reportNote("in service %s after the end of the fault", report.Duration(time.Since(began)))
	return eventually(ctx, "wait until "+g.target.id+" is ready and status passes", func() error {
		_, err := g.operator.LocalCLI().Run(ctx, "status")
		return cmp.Or(err, g.target.Ready(ctx))
	})
}
