package api_test

import (
	"net/http"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/wire/cellapi"
)

// TestCutover_BlocksRequestsUntilTheOwnerIsDecided checks that requests block during cutover until
// the workspace's owner is decided. The cell then serves them or redirects the edge.
func TestCutover_BlocksRequestsUntilTheOwnerIsDecided(t *testing.T) {
	c := newCell(t)
	move := func(steps ...directory.Step) {
		t.Helper()
		for _, s := range steps {
			_, err := c.cached.Move(t.Context(), directory.Order{Workspace: "W1", Move: 7, Step: s, Epoch: 4, Owner: "eu-2"})
			c.check(err)
		}
	}
	get := func() <-chan answered {
		got := make(chan answered, 1)
		go func() { got <- c.as("Uann", http.MethodGet, "/api/v1/channels", nil) }()
		return got
	}
	move(directory.StepClosing)
	if a := <-get(); a.status != http.StatusOK {
		t.Errorf("while it is closing: %d %s", a.status, a.body)
	}
	create := make(chan answered, 1)
	go func() {
		create <- c.as("Uann", http.MethodPost, "/api/v1/channels", map[string]any{"name": "new"})
	}()
	move(directory.StepFence)
	waiting := get()
	select {
	case a := <-waiting:
		t.Errorf("a fenced cell responded: %d %s", a.status, a.body)
	case a := <-create:
		t.Errorf("a fenced cell responded to a channel creation: %d %s", a.status, a.body)
	case <-time.After(100 * time.Millisecond):
	}
	move(directory.StepMoved)
	for what, got := range map[string]<-chan answered{"a reader": waiting, "who makes a channel": create} {
		a := <-got
		a.what = what
		a.fails(http.StatusMisdirectedRequest, problem.Moved, "")
		if epoch, cell := a.header.Get(cellapi.HeaderEpoch), a.header.Get(cellapi.HeaderCell); epoch != "4" || cell != "eu-2" {
			t.Errorf("%s: redirected to cell %q at epoch %q", what, cell, epoch)
		}
	}
}
