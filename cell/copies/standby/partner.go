package standby

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"parley/internal/checkpoint"
	"parley/internal/problem"
	"parley/internal/server/observe"
	"parley/internal/topology"
)

// partner is a cell that holds a standby or a primary of one of this cell's workspaces.
type partner struct {
	cell    topology.CellID
	s       *Sender
	reports singleflight.Group // by gateway address
	current atomic.Uint32      // selects the gateway to use; incremented when that one fails
	lag     atomic.Int64       // moving average of the time until a response, in ns
	// lease is the start of the latest heartbeat that renewed all leases but those in refused. It is nil without heartbeats.
	lease   atomic.Pointer[time.Time]
	refused atomic.Pointer[map[topology.WorkspaceID]refusedLease]
	leases  atomic.Pointer[leases]
	// path times the heartbeats. It is nil without them.
	path atomic.Pointer[observe.Path]

	mu           sync.Mutex
	failingSince time.Time // start of the first heartbeat that failed after the last success; zero if none
	unreachable  bool      // the latest heartbeat to every gateway got no response
	cause        string    // see cellapi.PartnerLag.Error

	streams map[string]*stream // by gateway address; nil while one is opening or was refused
}

// addrs returns the API addresses of the partner's gateways, starting with the one to try first.
func (p *partner) addrs() []string { return p.addrsAt(p.current.Load()) }

func (p *partner) addrsAt(current uint32) []string {
	all := p.s.deps.Gateways(p.cell)
	if len(all) == 0 {
		return nil
	}
	first := int(current) % len(all)
	return slices.Concat(all[first:], all[:first])
}

// onGateway calls do with the address of the current gateway. After a failure, later calls use the
// next one.
func (p *partner) onGateway(do func(addr string) error) error {
	current := p.current.Load()
	addrs := p.addrsAt(current)
	if len(addrs) == 0 {
		return problem.New(problem.Unavailable, "no gateway of cell %s is known", p.cell)
	}
	err := do(addrs[0])
	if err != nil {
		p.current.CompareAndSwap(current, current+1) // concurrent failures advance it once
	}
	return err
}

// call passes the current gateway and a claim with the latest checkpoint to send.
func (p *partner) call(ctx context.Context, send func(addr, claim string) error) error {
	own, witness := p.s.deps.Checkpoints, p.witnessName()
	return p.onGateway(func(addr string) (err error) {
		if own == nil {
			return send(addr, "")
		}
		for range 2 { // a new session ends most refusals
			if err = p.ensureSession(ctx, addr); err != nil {
				return err
			}
			claim := own.Claim(witness, addr)
			if err = send(addr, claim.String()); err == nil {
				own.Admitted(witness, claim)
				return nil
			}
			// No further checkpoint is sent until a report shows which ones have arrived.
			if own.SetSession(witness, addr, claim.Session, false); !errors.Is(err, errClaimRefused) {
				break
			}
		}
		return err
	})
}

// noResponseError marks the error of a request that got no response.
type noResponseError struct{ error }

func (e noResponseError) Unwrap() error { return e.error }

// request sends one request, and passes the body of a successful response to read.
func (p *partner) request(ctx context.Context, addr, method, path string, body io.Reader, claim string, read func(io.Reader) error) error {
	req, err := http.NewRequestWithContext(ctx, method, "https://"+addr+path, body)
	if err != nil {
		return err
	}
	if claim != "" {
		req.Header.Set(checkpoint.Header, claim)
	}
	res, err := p.s.deps.Web.RoundTrip(req)
	if err != nil {
		return problem.Wrap(noResponseError{err}, problem.Unavailable, "gateway %s of cell %s did not respond", addr, p.cell)
	}
	defer func() { _ = res.Body.Close() }() // it was only read
	switch res.StatusCode {
	case http.StatusOK:
		return read(res.Body)
	case http.StatusConflict:
		return problem.Wrap(errClaimRefused, problem.Unavailable, "gateway %s of cell %s refused this cell's checkpoint", addr, p.cell)
	}
	var d problem.Document
	_ = json.NewDecoder(io.LimitReader(res.Body, 4*maxMessageBytes)).Decode(&d) // the status suffices otherwise
	return problem.New(problem.Unavailable, "gateway %s of cell %s returned %s: %s", addr, p.cell, res.Status, d.Detail)
}

// observe adds a response time to the moving average. A concurrent sample may be lost.
func (p *partner) observe(took time.Duration) {
	if was := p.lag.Load(); was != 0 {
		took = time.Duration(was) + (took-time.Duration(was))/8
	}
	p.lag.Store(int64(took))
}
