package replica_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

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
