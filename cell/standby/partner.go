package standby

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/internal/problem"
	"parley/internal/topology"
)

// partner is a cell that holds a standby or a primary of one of this cell's workspaces.
type partner struct {
	cell     topology.CellID
	web      http.RoundTripper
	gateways func(topology.CellID) []string
	current  atomic.Uint32 // selects the gateway to use; incremented when that one fails
	lag      atomic.Int64  // moving average of the time until a response, in ns

	mu           sync.Mutex
	failingSince time.Time // start of the first heartbeat that failed after the last success; zero if none
	unreachable  bool      // the latest heartbeat to every gateway got no response
}

// addrs returns the API addresses of the partner's gateways, starting with the one to try first.
func (p *partner) addrs() []string { return p.addrsAt(p.current.Load()) }

func (p *partner) addrsAt(current uint32) []string {
	all := p.gateways(p.cell)
	if len(all) == 0 {
		return nil
	}
	first := int(current) % len(all)
	return slices.Concat(all[first:], all[:first])
}

// call sends a request to the current gateway and passes the body of a successful response to read.
// After a failure, later calls use the next gateway.
func (p *partner) call(ctx context.Context, method, path string, body []byte, read func(io.Reader) error) (err error) {
	current := p.current.Load()
	addrs := p.addrsAt(current)
	if len(addrs) == 0 {
		return problem.New(problem.Unavailable, "no gateway of cell %s is known", p.cell)
	}
	defer func() {
		if err != nil {
			p.current.CompareAndSwap(current, current+1) // concurrent failures advance it once
		}
	}()
	req, err := http.NewRequestWithContext(ctx, method, "https://"+addrs[0]+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	res, err := p.web.RoundTrip(req)
	if err != nil {
		return problem.Wrap(err, problem.Unavailable, "gateway %s of cell %s did not respond", addrs[0], p.cell)
	}
	defer func() { _ = res.Body.Close() }() // it was only read
	if res.StatusCode == http.StatusOK {
		return read(res.Body)
	}
	var d problem.Document
	_ = json.NewDecoder(io.LimitReader(res.Body, 4*maxMessageBytes)).Decode(&d) // the status suffices otherwise
	return problem.New(problem.Unavailable, "gateway %s of cell %s returned %s: %s", addrs[0], p.cell, res.Status, d.Detail)
}

// observe adds a response time to the moving average. A concurrent sample may be lost.
func (p *partner) observe(took time.Duration) {
	if was := p.lag.Load(); was != 0 {
		took = time.Duration(was) + (took-time.Duration(was))/8
	}
	p.lag.Store(int64(took))
}
