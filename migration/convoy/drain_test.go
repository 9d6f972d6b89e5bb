package convoy_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/migration/convoy"
)

func plan(t *testing.T, d convoy.Drain) *convoy.DrainPlan {
	t.Helper()
	p, err := d.Plan(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// refused checks that planning fails with the given kind and that the error contains every given
// string.
func refused(t *testing.T, d convoy.Drain, kind problem.Kind, says ...string) {
	t.Helper()
	_, err := d.Plan(t.Context())
	if !problem.Is(err, kind) {
		t.Fatalf("Plan returned %v, want kind %s", err, kind)
	}
	for _, s := range says {
		if !strings.Contains(problem.Show(err), s) {
			t.Errorf("no %q in: %v", s, err)
		}
	}
}

func logged(t *testing.T, c *control, want ...string) {
	t.Helper()
	if !slices.Equal(c.log, want) {
		t.Errorf("got changes %q, want %q", c.log, want)
	}
}

func ignore(*controlv1.Drain) {}

// Planning changes nothing, and lists the workspaces with the most connections last.
func TestDrain(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := (&control{}).cell("eu-1", "eu", 0).cell("eu-2", "eu", 0)
		c.workspace("large", "eu-1", 500)
		c.workspace("small", "eu-1", 2)
		p := plan(t, convoy.Drain{Client: c, Cell: "eu-1"})
		if len(p.Moves) != 2 || p.Moves[0].GetSlug() != "small" || p.Moves[0].GetTo() != "eu-2" || p.Moves[0].GetNumber() != 0 {
			t.Errorf("the plan is %v", p.Moves)
		}
		logged(t, c)
		testutil.Must(t, p.Run(t.Context(), ignore))
		logged(t, c, "cell eu-1 drained map[]")
	})
}

func TestAwait(t *testing.T) {
	t.Parallel()
	stuck := &controlv1.Drain{Phase: operator.Draining, Stuck: true, Blockers: []string{"workspace acme: it is pinned"}}
	for name, tc := range map[string]struct {
		progress []*controlv1.Drain
		want     string
	}{
		"an election":             {[]*controlv1.Drain{nil, nil, {Phase: operator.Drained}}, ""},
		"a brief obstacle":        {[]*controlv1.Drain{stuck, {Phase: operator.Drained}}, ""},
		"clients that stay":       {[]*controlv1.Drain{{Phase: operator.Drained, Sockets: 3}}, ""},
		"a lasting obstacle":      {[]*controlv1.Drain{stuck}, "it is pinned\nthe cluster keeps trying; to undo it, run: parley cell undrain eu-1"},
		"a lasting outage":        {[]*controlv1.Drain{nil}, "no leader for now"},
		"another operator's stop": {[]*controlv1.Drain{{Phase: operator.Draining, StoppedBy: "bob"}}, "bob has stopped the drain"},
		"another operator's undo": {[]*controlv1.Drain{{Phase: operator.Returning}}, "has reversed the drain"},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := (&control{progress: tc.progress}).cell("eu-1", "eu", 0)
			err := plan(t, convoy.Drain{Client: c, Cell: "eu-1"}).Run(t.Context(), ignore)
			if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
				t.Errorf("%s: got %v, want %q", name, err, tc.want)
			}
		})
	}
}

// If a workspace cannot move, the error names it and nothing changes.
func TestDrain_RejectsAnUnmovableWorkspace(t *testing.T) {
	t.Parallel()
	c := (&control{}).cell("eu-1", "eu", 0).cell("eu-2", "eu", 5).cell("us-1", "us", 0)
	c.workspace("german", "eu-1", 0, "eu")
	c.workspace("free", "eu-1", 0)
	refused(t, convoy.Drain{Client: c, Cell: "eu-1", ToRegion: "us"}, problem.Conflict,
		"1 workspace(s) cannot be moved out of cell eu-1; nothing was changed:\nno cell may take workspace german", "may only be in eu")
	for _, slug := range []string{"c", "d", "e", "f"} {
		c.workspace(slug, "eu-1", 0)
	}
	refused(t, convoy.Drain{Client: c, Cell: "eu-1"}, problem.Conflict, "6 workspaces would move to region eu, whose remaining cells have capacity for 4 (free: eu-2 4 of 5)")
	c.headroom = new(float64)
	refused(t, convoy.Drain{Client: c, Cell: "eu-1"}, problem.Conflict, "capacity for 5 (free: eu-2 5 of 5)")
	c.begin(&controlv1.Migration{Workspace: "W-c", Slug: "c", From: "eu-1", To: "eu-2", Phase: "copying", Paused: true})
	refused(t, convoy.Drain{Client: c, Cell: "eu-1"}, problem.Conflict, "workspace c has a move that is not running (paused): run parley migration resume 1, or cancel 1")
	refused(t, convoy.Drain{Client: c, Cell: "eu-1", Pace: convoy.Pace{AtOnce: 21}}, problem.Invalid, "between 1 and 20")
	logged(t, c)
}

// batch returns a plan that moves the workspaces to cell eu-2.
func batch(c *control, pace convoy.Pace) *convoy.Plan {
	p := &convoy.Plan{Client: c, Pace: pace}
	for _, w := range c.workspaces {
		p.Moves = append(p.Moves, &controlv1.Migration{Workspace: w.GetId(), Slug: w.GetSlug(), To: "eu-2"})
	}
	return p
}

func TestBatch_RunsMovesConcurrently(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := (&control{}).cell("eu-1", "eu", 0).cell("eu-2", "eu", 0)
		for _, slug := range []string{"a", "b", "c", "d", "e", "f", "g"} {
			c.workspace(slug, "eu-1", 0)
		}
		testutil.Must(t, batch(c, convoy.Pace{AtOnce: 3}).Run(t.Context(), nil))
		if c.atOnce != 3 || strings.Contains(c.homes(), "eu-1") {
			t.Errorf("got %d concurrent moves, want 3; placements: %s", c.atOnce, c.homes())
		}
	})
}

func TestBatch_PassesOnTheConfirmationOfALoss(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := (&control{loses: map[string][]string{"eu-2": {"backups"}}}).cell("eu-1", "eu", 0).cell("eu-2", "eu", 0)
		c.workspace("acme", "eu-1", 0)
		for _, allowed := range []bool{false, true} {
			p := batch(c, convoy.Pace{})
			p.AllowProtectionLoss = allowed
			if err := p.Run(t.Context(), nil); (err == nil) != allowed {
				t.Errorf("with AllowProtectionLoss %v, Run returned %v", allowed, err)
			}
		}
	})
}

// A batch starts no more moves after one is aborted or exceeds the write pause limit.
func TestBatch_Halts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := (&control{stays: map[string]string{"a": "cell eu-2 runs an earlier build"}}).cell("eu-1", "eu", 0).cell("eu-2", "eu", 0)
		c.workspace("a", "eu-1", 0)
		c.workspace("b", "eu-1", 1)
		halted := func(want string) {
			t.Helper()
			err := batch(c, convoy.Pace{AtOnce: 1, PauseMax: time.Second}).Run(t.Context(), nil)
			if h, ok := errors.AsType[*convoy.Halt](err); !ok || h.Error() != want {
				t.Errorf("Run returned %v, want %s", err, want)
			}
		}
		halted("move of workspace a was aborted: cell eu-2 runs an earlier build")
		c.stays, c.pause = nil, map[string]int64{"a": 1_500_000}
		halted("writes to workspace a were paused for 1.5s")
		if at := c.homes(); at != "a:eu-2 b:eu-1 " {
			t.Errorf("unexpected placements: %s", at)
		}
	})
}

// A reason that applies to many workspaces appears only once in the error.
func TestDrain_ReportsASharedReasonOnce(t *testing.T) {
	t.Parallel()
	c := (&control{}).cell("eu-1", "eu", 0).cell("us-1", "us", 0)
	for n := range 30 {
		c.workspace(fmt.Sprintf("german-%02d", n), "eu-1", 0, "eu")
	}
	_, err := convoy.Drain{Client: c, Cell: "eu-1", ToRegion: "us"}.Plan(t.Context())
	if err == nil || strings.Count(err.Error(), "may only be in eu") != 1 || !strings.Contains(err.Error(), "the same applies to german-01, ") || !strings.Contains(err.Error(), " and 19 more") {
		t.Errorf("%v", err)
	}
}

// A cell that is down never confirms the abort, so the move does not reach phase "stayed".
func TestBatch_StopsAtAnUnconfirmedAbort(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := (&control{stays: map[string]string{"acme": "the disk is gone"}, abortPhase: "aborted"}).cell("eu-1", "eu", 0).cell("eu-2", "eu", 0)
		c.workspace("acme", "eu-1", 0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := batch(c, convoy.Pace{}).Run(ctx, nil); err == nil || !strings.Contains(err.Error(), "the disk is gone") {
			t.Errorf("Run returned %v", err)
		}
	})
}

func TestDrain_KeepsProtectionsOrNeedsConfirmation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := (&control{}).cell("eu-1", "eu", 0).cell("us-1", "us", 0).cell("ap-1", "ap", 0)
		c.workspace("acme", "eu-1", 0)
		d := convoy.Drain{Client: c, Region: "eu"}
		for lossy, want := range map[string]string{"us-1": "ap-1", "ap-1": "us-1"} {
			c.loses = map[string][]string{lossy: {"backups"}}
			if p := plan(t, d); p.Moves[0].GetTo() != want || len(p.LostProtections) > 0 {
				t.Errorf("without backups in %s, the plan has %v and loses %v", lossy, p.Moves, p.LostProtections)
			}
		}

		c.loses = map[string][]string{"us-1": {"backups"}, "ap-1": {"backups"}}
		refused(t, d, problem.Conflict, "workspace acme would lose", "backups", "--allow-protection-loss")
		d.AllowProtectionLoss = true
		p := plan(t, d)
		if err := p.Run(t.Context(), ignore); err != nil || !c.started.GetAllowProtectionLoss() || !slices.Equal(p.LostProtections["acme"], []string{"backups"}) {
			t.Errorf("the confirmed drain returned %v and loses %v", err, p.LostProtections)
		}
	})
}
