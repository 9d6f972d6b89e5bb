package workload

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"parley/bench/archive"
	"parley/bench/load"
	"parley/internal/problem"
)

// Beside measures the latency of posts sent at a constant rate during an import and the indexing
// that follows it.
type Beside struct {
	Typical

	PerS     int // posts per second
	Messages int // messages in the export
}

// BesideSize returns the parameters used for the published results.
func BesideSize() Beside { return Beside{Typical: TypicalSize(), PerS: 200, Messages: 60_000} }

const (
	importChannels         = 20
	importBaselineDuration = 10 * time.Second
	// importMeasureLimit caps the measurement during an import. minPostsForP99 is the sample size
	// needed for a p99.
	importMeasureLimit = 2 * time.Minute
	minPostsForP99     = 500
	// liveBacklogSecs is the backlog, in seconds of live posts, at which the import counts as fully
	// indexed.
	liveBacklogSecs = 3
)

// Run measures the p99 ack latency with and without a concurrent import, on the same cell.
func (b Beside) Run(ctx context.Context, e *Env) ([]Row, error) {
	if b.PerS < 1 || b.Messages < importChannels {
		return nil, problem.Field("messages", "must be at least %d, with at least 1 post per second", importChannels)
	}
	dir, remove, err := e.tempDir("beside")
	if err != nil {
		return nil, err
	}
	defer remove()
	s, err := b.startParley(ctx, e, dir)
	if err != nil {
		return nil, err
	}
	defer s.close()
	r := Row{
		Workload: fmt.Sprintf("%d posts/s during an import", b.PerS), Measure: "ack latency p99, ms",
		Against: "without the import", Targets: atMost(3, 1.5),
	}
	var worse, baseline []float64
	for run := range e.Runs {
		e.Say(fmt.Sprintf("run %d of %d", run+1, e.Runs))
		t, err := b.runOnce(ctx, e, s, archive.Config{Name: fmt.Sprintf("run%d", run+1), Messages: b.Messages, Channels: importChannels}, filepath.Join(dir, "export.zip"))
		if err != nil {
			return nil, err
		}
		baseline, worse = append(baseline, ms(t.baseline.Ack.P99)), append(worse, ms(t.worstP99()))
		for _, m := range []runResult{t.baseline, t.importing.runResult, t.indexing.runResult} {
			r.Counts = addCounts(r.Counts, m.Counts)
		}
		r.Notes = append(r.Notes, fmt.Sprintf("run %d: %s", run+1, &t))
	}
	r.set(worse, baseline)
	r.Notes = append(r.Notes, fmt.Sprintf("Each run imports %d messages with `parley import`. The result is the higher p99 of two phases: the import, and the indexing that follows it.", b.Messages))
	return []Row{r}, nil
}

// importRun holds the measurements of one run.
type importRun struct {
	baseline            runResult
	importing, indexing importPhase
}

// importPhase holds the measurements of live posts during one phase of background work.
type importPhase struct {
	runResult

	took      time.Duration // duration of the background work
	processed float64       // messages
}

// hasP99 reports whether there were enough posts for a meaningful p99.
func (b *importPhase) hasP99() bool { return b.Posts >= minPostsForP99 }

func (t *importRun) worstP99() time.Duration {
	if t.indexing.hasP99() {
		return max(t.importing.Ack.P99, t.indexing.Ack.P99)
	}
	return t.importing.Ack.P99
}

// String describes the latencies of all three phases and the throughput of the import and the
// indexing.
func (t *importRun) String() string {
	format := func(m *runResult) string {
		return fmt.Sprintf("ack p99 %s, delivery p99 %s", Short(m.Ack.P99), Short(m.Delivery.P99))
	}
	summary := fmt.Sprintf("baseline: %s; import: %s, %.0f messages/s for %s",
		format(&t.baseline), format(&t.importing.runResult), t.importing.processed/t.importing.took.Seconds(), Short(t.importing.took))
	if !t.indexing.hasP99() {
		return summary + fmt.Sprintf("; remaining %.0f messages indexed in %s", t.indexing.processed, Short(t.indexing.took))
	}
	return summary + fmt.Sprintf("; indexing: %s, %.0f messages/s for %s",
		format(&t.indexing.runResult), t.indexing.processed/t.indexing.took.Seconds(), Short(t.indexing.took))
}

func (b Beside) runOnce(ctx context.Context, e *Env, s *subject, c archive.Config, file string) (t importRun, err error) {
	if err := archive.Write(file, c); err != nil {
		return t, err
	}
	baseline, err := s.measureTotalCPU(ctx, load.Plan{PerS: b.PerS, Warm: e.Warm, For: importBaselineDuration}, nil, e.Say)
	if err != nil {
		return t, err
	}
	t.baseline = baseline
	t.importing, err = b.measureDuring(ctx, s, func(ctx context.Context) error {
		_, err := s.parley.Import(ctx, file)
		return err
	})
	if err != nil {
		return t, err
	}
	t.importing.processed = float64(b.Messages)
	left, err := s.parley.Behind(ctx)
	if err != nil {
		return t, err
	}
	fresh := float64(liveBacklogSecs * b.PerS)
	t.indexing, err = b.measureDuring(ctx, s, func(ctx context.Context) error { return s.parley.Settle(ctx, fresh, nil) })
	t.indexing.processed = max(left.Search-fresh, 0)
	return t, err
}

// measureDuring measures live posts until do returns.
func (b Beside) measureDuring(ctx context.Context, s *subject, do func(context.Context) error) (m importPhase, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan struct{})
	var failed error
	began := time.Now()
	go func() {
		defer close(done)
		failed = do(ctx)
		m.took = time.Since(began)
	}()
	got, err := s.measure(ctx, load.Plan{PerS: b.PerS, For: importMeasureLimit, Until: done}, nil)
	if err != nil {
		cancel()
	}
	stop := keepAlive(ctx, []*subject{s})
	<-done
	stop()
	m.runResult = got
	return m, errors.Join(err, failed)
}
