package replica_test

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"parley/cell/directory"
	"parley/cell/replica"
	"parley/internal/wire/cellapi"
)

// interruptedSeed fails the requests for tables while broken is set.
type interruptedSeed struct {
	http.RoundTripper
	broken bool
}

func (s *interruptedSeed) RoundTrip(r *http.Request) (*http.Response, error) {
	if s.broken && strings.Contains(r.URL.Path, "/table") {
		return nil, errors.New("connection reset")
	}
	return s.RoundTripper.RoundTrip(r)
}

func TestFollower_ContinuesAfterAnotherProcessSeeded(t *testing.T) {
	t.Parallel()
	from, to, _ := pair(t)
	storeFiles(t, from, to)
	ctx, options := t.Context(), replica.PassOptions{From: []string{from.addr}}
	orders := []cellapi.AssignmentOrder{{Assignment: cellapi.Assignment{
		Workspace: "W1", Version: 7, Primary: "eu-1", Epoch: 1, Generation: 1,
		Standby: cellapi.Standby{ID: 7, Cell: "eu-2", Generation: 7, Status: cellapi.StandbyDegraded},
	}}}
	_, err := from.Cache.Assign(ctx, from.id, orders)
	from.Must(err)
	results, err := to.Cache.Assign(ctx, to.id, orders)
	to.Must(err)

	target := to.orders.Target()
	network := &interruptedSeed{RoundTripper: target.Web, broken: true}
	target.Web = network
	first := replica.NewFollower(target, results[0].Row)
	if _, err := first.Pass(ctx, options); err == nil {
		t.Fatal("the seed was not interrupted")
	}
	_, err = replica.NewFollower(to.orders.Target(), results[0].Row).Pass(ctx, options)
	to.Must(err)

	network.broken = false
	file := from.upload(4, "data")
	_, err = first.Pass(ctx, options)
	to.Must(err)
	if file.Place = there; to.content(file) != "data" {
		t.Error("the file differs")
	}
}

// yieldCounter counts the requests that wait for the primary's idle capacity.
type yieldCounter struct {
	http.RoundTripper
	yielding atomic.Int64
}

func (c *yieldCounter) RoundTrip(r *http.Request) (*http.Response, error) {
	if !r.URL.Query().Has(cellapi.CopyUrgent) {
		c.yielding.Add(1)
	}
	return c.RoundTripper.RoundTrip(r)
}

func TestFollower_AFormerPrimaryDoesNotYieldUntilItHasJoined(t *testing.T) {
	t.Parallel()
	former, successor, _ := pair(t)
	ctx := t.Context()
	o := cellapi.AssignmentOrder{Assignment: cellapi.Assignment{
		Workspace: "W1", Version: 7, Primary: "eu-1", Epoch: 1, Generation: 1,
		Standby: cellapi.Standby{ID: 7, Cell: "eu-2", Generation: 7, Status: cellapi.StandbyDegraded},
	}}
	assign := func(c *cell, o cellapi.AssignmentOrder) directory.Workspace {
		o.Assignment = o.For(c.id)
		results, err := c.Cache.Assign(ctx, c.id, []cellapi.AssignmentOrder{o})
		c.Must(err)
		c.Must(results[0].Err)
		return results[0].Row
	}
	assign(former, o)
	_, err := replica.NewFollower(successor.orders.Target(), assign(successor, o)).Pass(ctx, replica.PassOptions{From: []string{former.addr}})
	successor.Must(err)
	o.Version, o.Standby.Status = 8, cellapi.StandbyReady
	assign(former, o)
	o.Version, o.Primary, o.Epoch, o.Generation, o.Promoted, o.Standby = 9, "eu-2", 2, 7, true, cellapi.Standby{}
	_, err = successor.Cache.OpenPromoted(ctx, []directory.Workspace{assign(successor, o)})
	successor.Must(err)
	assign(former, cellapi.AssignmentOrder{Assignment: o.Assignment, Retain: true, Provisional: true})
	const missed = 1200 // more than any other standby copies without yielding
	for i := range missed {
		successor.post(there, i%2, "missed")
	}
	o.Version, o.Rewind, o.Standby = 10, true, cellapi.Standby{ID: 10, Cell: "eu-1", Generation: 1, Status: cellapi.StandbyDegraded}
	assign(successor, o)

	target := former.orders.Target()
	network := &yieldCounter{RoundTripper: target.Web}
	target.Web = network
	follower := replica.NewFollower(target, assign(former, o))
	for i, pass := range []struct{ joins, yields bool }{{}, {}, {joins: true}, {yields: true}} {
		_, err = follower.Pass(ctx, replica.PassOptions{From: []string{successor.addr}, Urgent: pass.joins})
		former.Must(err)
		if n := network.yielding.Swap(0); (n > 0) != pass.yields {
			t.Errorf("%d requests of pass %d yielded", n, i+1)
		}
	}
}
