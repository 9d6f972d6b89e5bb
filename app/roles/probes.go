package roles

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"parley/cell/copies/replica"
	"parley/internal/auth/pki"
	"parley/internal/problem"
	"parley/internal/server/lifecycle"
	"parley/internal/server/observe"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/transport/h3"
	"parley/internal/wire/cellapi"
)

const (
	// maxEdgeReports limits the reports that wait for the leader's next probe.
	maxEdgeReports = 2000
	// fileStoreCheckInterval is how often a file store is checked after a request to it has failed.
	fileStoreCheckInterval = 5 * time.Second
)

// probeServer serves cellapi.PathProbe for all gateways of a process.
type probeServer struct {
	cell           *cell
	started        time.Time
	fileStoreError atomic.Pointer[string]

	mu    sync.Mutex
	edges map[topology.EdgeID]receivedReport
}

type receivedReport struct {
	cellapi.EdgeReport
	at time.Time
}

// wireProbes adds the route of the probes to next, and sets up the tasks behind it.
func (w *cell) wireProbes(next http.Handler) http.Handler {
	p := &probeServer{cell: w, started: time.Now(), edges: map[topology.EdgeID]receivedReport{}}
	w.add(lifecycle.Part{Name: "probes", Run: func(ctx context.Context, ready func()) error {
		ready()
		var tasks sync.WaitGroup
		tasks.Go(func() { p.cell.probeWrites.Run(ctx) })
		tasks.Go(func() { p.watchFileStore(ctx) })
		w.followEvacuation(ctx)
		tasks.Wait()
		return nil
	}})
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		if r.URL.Path != cellapi.PathProbe || r.Method != http.MethodPost {
			next.ServeHTTP(rw, r)
			return
		}
		result, err := p.serve(r)
		if err != nil {
			problem.Write(rw, err)
			return
		}
		rw.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(rw).Encode(result) // fails only if the peer has disconnected
	})
}

func (p *probeServer) serve(r *http.Request) (result cellapi.ProbeResult, _ error) {
	peer, err := replica.PeerOf(r)
	if err != nil || peer.Role != pki.RoleControl && peer.Role != pki.RoleEdge {
		return result, problem.New(problem.Denied, "only edges and the control plane may call this endpoint")
	}
	var probe cellapi.Probe
	if err := json.NewDecoder(io.LimitReader(r.Body, cellapi.MaxProbeBytes)).Decode(&probe); err != nil {
		return result, problem.Wrap(err, problem.Invalid, "cannot decode the probe")
	}
	if result.Packets.Sent, result.Packets.Received = h3.Packets(r.Context()); peer.Role == pki.RoleEdge {
		p.keep(probe.Edge)
		result.Write, result.Evacuated = p.cell.probeWrites.Wait(r.Context()), p.cell.evacuated.Get()
		return result, nil
	}
	p.cell.evacuated.Set(probe.Evacuated)
	result.Write = p.cell.probeWrites.Wait(r.Context())
	result.Process, result.Report, result.Edges = p.cell.name(), p.report(), p.takeEdgeReports()
	return result, nil
}

// keep stores an edge's report for the leader.
func (p *probeServer) keep(r *cellapi.EdgeReport) {
	if r == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	was, known := p.edges[r.ID]
	if r.Waits == nil && time.Since(was.at) < observe.ProbeTimeout {
		r.Waits = was.Waits
	}
	if known || len(p.edges) < maxEdgeReports {
		p.edges[r.ID] = receivedReport{*r, time.Now()}
	}
}

func (p *probeServer) takeEdgeReports() (reports []cellapi.EdgeReport) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, r := range p.edges {
		r.Age = time.Since(r.at)
		reports = append(reports, r.EdgeReport)
	}
	clear(p.edges)
	return reports
}

func (p *probeServer) report() *cellapi.ProcessReport {
	now := time.Now()
	r := processLoad().observed.Report(now, p.started)
	var err error
	if r.Store, err = p.cell.probeWrites.Report(now); err != nil {
		r.StoreError = shortenError(problem.Show(err))
	}
	if text := p.fileStoreError.Load(); text != nil {
		r.FileStoreError = *text
	}
	r.Paths, r.OnEngines = p.cell.sender.Paths(now), p.cell.Stores.cassandra()
	return &r
}

// watchFileStore checks the file store after a request to it has failed, and then until it passes.
func (p *probeServer) watchFileStore(ctx context.Context) {
	for range sleep.Ticks(ctx, fileStoreCheckInterval) {
		if !p.cell.files.TakeStoreFailure() && p.fileStoreError.Load() == nil {
			continue
		}
		c := p.cell.Cell
		c.Files.Dir = c.filesDir()
		if err := c.checkFiles(ctx); err != nil {
			p.fileStoreError.Store(new(shortenError(problem.Show(err))))
		} else {
			p.fileStoreError.Store(nil)
		}
	}
}

// followEvacuation makes the channel servers give up their shards while the process is evacuated, until ctx is done.
func (w *cell) followEvacuation(ctx context.Context) {
	was := false
	for range sleep.Ticks(ctx, observe.ProbeInterval) {
		evacuated := slices.ContainsFunc(w.Gateways, func(g Gateway) bool { return w.evacuated.HasGateway(w.ID, g.ID) })
		if evacuated && !was {
			w.log.Warn("the process is drained, or evacuated because it is slow; see: parley status")
		} else if was && !evacuated {
			w.log.Info("the process has returned to service")
		}
		if was = evacuated; w.OnEvacuation != nil {
			w.OnEvacuation(evacuated)
		}
		w.mu.Lock()
		for _, s := range w.localServers {
			s.SetEvacuated(evacuated)
		}
		w.mu.Unlock()
	}
}
