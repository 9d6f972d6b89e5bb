package convoy_test

import (
	"strings"
	"testing"
	"testing/synctest"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
	"parley/migration/convoy"
)

func TestDrainAsksTheCell(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := (&control{}).cell("eu-1", "eu", 0).cell("us-1", "us", 0).cell("eu-2", "eu", 0)
		unlisted := &controlv1.GetCellContentsResponse{Workspaces: 1, Names: []string{"acme"}, Unlisted: 1, UnlistedNames: []string{"acme"}}
		c.contents = map[string]*controlv1.GetCellContentsResponse{"eu-1": unlisted}
		refused(t, convoy.Drain{Client: c, Cell: "eu-1"}, problem.Conflict, "acme", "parley raft reconcile")
		refused(t, convoy.Drain{Client: c, Region: "eu"}, problem.Conflict, "acme", "parley raft reconcile")

		c.contents["eu-1"] = &controlv1.GetCellContentsResponse{Unreachable: "gateway g did not respond"}
		refused(t, convoy.Drain{Client: c, Cell: "eu-1"}, problem.Conflict, "cannot confirm that cell eu-1 is empty")

		c.workspace("known", "eu-1", 0)
		p := plan(t, convoy.Drain{Client: c, Cell: "eu-1"})
		c.contents["eu-1"] = unlisted
		if err := p.Run(t.Context(), ignore); err == nil || !strings.Contains(err.Error(), "acme") {
			t.Errorf("a drain that left a workspace behind returned %v", err)
		}
	})
}

func TestPendingPurgeBlocksDeletionButNotADrain(t *testing.T) {
	t.Parallel()
	contents := &controlv1.GetCellContentsResponse{Unpurged: 1, UnpurgedNames: []string{"acme"}}
	if err := convoy.CheckEmpty("eu-1", contents); !problem.Is(err, problem.Conflict) || !strings.Contains(err.Error(), "(acme)") {
		t.Errorf("CheckEmpty returned %v", err)
	}
	c := (&control{}).cell("eu-1", "eu", 0)
	c.contents = map[string]*controlv1.GetCellContentsResponse{"eu-1": contents}
	if err := plan(t, convoy.Drain{Client: c, Cell: "eu-1"}).Run(t.Context(), ignore); err != nil {
		t.Errorf("the drain returned %v", err)
	}
}
