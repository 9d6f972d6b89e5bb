package observe

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"sync"
	"time"

	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/transport/pathmtu"
	"parley/internal/wire/cellapi"
)

// Target is one run of a gateway. A restart gives it a new Path, which does not hold the outage against it.
type Target struct {
	cellapi.GatewayRef
	Addr        string
	Incarnation topology.Incarnation
}

// Paths probes a changing set of gateways, each in its own goroutine. The zero value is ready to use.
type Paths struct {
	tasks sync.WaitGroup

	mu  sync.Mutex
	all map[Target]runningPath
}

type runningPath struct {
	*Path
	stop context.CancelFunc
}

// Set starts to probe the new targets until ctx is done, and stops probing those that are no longer listed.
func (ps *Paths) Set(ctx context.Context, targets []Target, probe func(context.Context, Target, *Path) (time.Duration, error)) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	next := make(map[Target]runningPath, len(targets))
	for _, t := range targets {
		if _, listed := next[t]; listed {
			continue
		}
		p, known := ps.all[t]
		if delete(ps.all, t); !known {
			p = ps.start(ctx, t, probe)
		}
		next[t] = p
	}
	for _, p := range ps.all {
		p.stop()
	}
	ps.all = next
}

func (ps *Paths) start(ctx context.Context, t Target, probe func(context.Context, Target, *Path) (time.Duration, error)) runningPath {
	ctx, stop := context.WithCancel(ctx)
	p := &Path{}
	ps.tasks.Go(func() { p.Run(ctx, func(ctx context.Context) (time.Duration, error) { return probe(ctx, t, p) }) })
	return runningPath{p, stop}
}

// Wait returns when all probes have ended, after the context of Set is done.
func (ps *Paths) Wait() { ps.tasks.Wait() }

// CountPost records a post on the path to a target, if that is probed.
func (ps *Paths) CountPost(t Target, slow bool) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if p, probed := ps.all[t]; probed {
		p.CountPost(time.Now(), slow)
	}
}

// Reports returns the observations of all targets, in no particular order.
func (ps *Paths) Reports(now time.Time) []cellapi.PathReport {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	reports := make([]cellapi.PathReport, 0, len(ps.all))
	for t, p := range ps.all {
		reports = append(reports, p.Report(now, t.GatewayRef))
	}
	return reports
}

// Transport is the part of link.Requests that probes need.
type Transport interface {
	http.RoundTripper
	Packets(addr string) (sent, received uint64)
}

// Probe sends one probe in a full-size packet. The result is nil if the gateway refuses it, as one does that runs
// release 0.3.0 or has lost its store.
func (p *Path) Probe(ctx context.Context, via Transport, t Target, probe cellapi.Probe) (*cellapi.ProbeResult, error) {
	body, err := json.Marshal(probe)
	if err != nil {
		return nil, err
	}
	url := "https://" + t.Addr + cellapi.PathProbe
	req, err := http.NewRequestWithContext(pathmtu.WithPadding(ctx), http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	sent, _ := via.Packets(t.Addr)
	res, err := via.RoundTrip(req)
	if err != nil {
		p.countUnanswered()
		return nil, err
	}
	defer func() { _ = res.Body.Close() }() // it was only read
	if res.TLS != nil {
		if id, err := pki.PeerIdentity(*res.TLS); err != nil || id.Cell != "" && id.Cell != t.Cell {
			return nil, problem.New(problem.Unavailable, "the gateway at %s does not belong to cell %s", t.Addr, t.Cell)
		}
	}
	var result *cellapi.ProbeResult
	if res.StatusCode == http.StatusOK {
		err = json.NewDecoder(io.LimitReader(res.Body, cellapi.MaxProbeBytes)).Decode(&result)
	}
	if sentSince, received := via.Packets(t.Addr); result != nil && sentSince > sent { // otherwise the connection was replaced
		p.CountPackets(time.Now(), cellapi.Packets{Sent: sent, Received: received}, result.Packets)
	}
	return result, err
}
