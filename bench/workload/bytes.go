package workload

import (
	"context"
	"fmt"
	"math"
	"time"

	"parley/bench/capture"
	"parley/bench/cluster"
	"parley/bench/load"
	"parley/internal/problem"
)

// Bytes measures the gateway-to-edge traffic caused by one post to a large channel.
type Bytes struct {
	Members int
}

// BytesSize returns the parameters used for the published results.
func BytesSize() Bytes { return Bytes{Members: 10_000} }

const (
	bytesEdges = 2
	// bytesSettle exceeds the delay before presence updates are sent.
	bytesSettle   = 35 * time.Second
	bytesIdle     = 5 * time.Second
	bytesDuration = 5 * time.Second
	// The target is twice the body size plus 200 bytes.
	bytesTarget = 2*load.BodyBytes + 200
)

// Run measures the UDP bytes sent from gateways to edges per post and link, with one post in
// flight. It subtracts the idle traffic of the links.
func (b Bytes) Run(ctx context.Context, e *Env) ([]Row, error) {
	if b.Members < bytesEdges || b.Members > 50_000 {
		return nil, problem.Field("members", "must be 2 to 50,000")
	}
	dir, remove, err := e.tempDir("bytes")
	if err != nil {
		return nil, err
	}
	defer remove()
	s, err := e.withQUIC(true).parleySubject(ctx, dir, cluster.Seed{Prefix: "bytes", Users: b.Members, Channels: 1, Members: b.Members}, bytesEdges, nil)
	if err != nil {
		return nil, err
	}
	defer s.close()
	ports, err := s.parley.LinkPorts()
	if err != nil {
		return nil, err
	}
	tap, err := capture.Open(ports)
	if err != nil {
		return nil, err
	}
	defer tap.Close()
	r := Row{
		Workload: fmt.Sprintf("one post to %d members at %d edges", b.Members, bytesEdges), Measure: "UDP bytes on the busiest link",
		Targets: atMost(bytesTarget, bytesTarget),
	}
	// Wait until join and presence events have been sent.
	e.Say("waiting for the links to become idle")
	if err := s.load.Stay(ctx, bytesSettle); err != nil {
		return nil, err
	}
	var figures []float64
	links := 0
	for run := range e.Runs {
		e.Say(fmt.Sprintf("run %d of %d", run+1, e.Runs))
		idle := tap.Count()
		if err := s.load.Stay(ctx, bytesIdle); err != nil {
			return nil, err
		}
		before := tap.Count()
		start := time.Now()
		m, err := s.measure(ctx, load.Plan{InFlight: 1, For: bytesDuration}, nil)
		if err != nil {
			return nil, err
		}
		busy, took := tap.Count(), time.Since(start)
		r.Counts = addCounts(r.Counts, m.Counts)
		if m.Posts == 0 {
			return nil, problem.New(problem.Unavailable, "no post completed during the run")
		}
		busiest := math.Inf(-1)
		for l := range busy {
			idleBytes := float64(before[l]-idle[l]) * took.Seconds() / bytesIdle.Seconds()
			busiest = max(busiest, (float64(busy[l]-before[l])-idleBytes)/float64(m.Posts))
		}
		if links = len(busy); links < bytesEdges {
			return nil, problem.New(problem.Internal, "captured packets on only %d links; expected at least one link per edge", links)
		}
		figures = append(figures, busiest)
	}
	r.set(figures, nil)
	r.Notes = append(r.Notes, fmt.Sprintf("%d links; message body of %d bytes. Includes all gateway-to-edge traffic (QUIC headers, QUIC acknowledgements and the post's ack), minus the link's idle traffic.", links, load.BodyBytes))
	return []Row{r}, nil
}
