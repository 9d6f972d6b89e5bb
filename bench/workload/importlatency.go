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

// Beside is people who post at an even rate while an export is imported, and while its
// messages are indexed afterwards.
type Beside struct {
	Typical

	PerS     int // posts
	Messages int // of the export
}

// BesideSize is the table's.
func BesideSize() Beside { return Beside{Typical: TypicalSize(), PerS: 200, Messages: 60_000} }

const (
	importChannels         = 20
	importBaselineDuration = 10 * time.Second
	// importMeasureLimit is how long posts are measured beside an import at most, and besideLeast how
	// many of them there must be for a p99.
	importMeasureLimit = 2 * time.Minute
	minPostsForP99     = 500
	// liveBacklogSecs is of how many seconds people's own posts may still wait to be indexed when
	// the import's messages are done with.
	liveBacklogSecs = 3
)

// Run measures the p99 of posts beside an import, and on the same cell in peace.
func (b Beside) Run(ctx context.Context, e *Env) ([]Row, error) {
	if b.PerS < 1 || b.Messages < importChannels {
		return nil, problem.Field("messages", "must be at least %d, and posts a second at least 1", importChannels)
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
		Workload: fmt.Sprintf("%d posts/s beside an import", b.PerS), Measure: "from post to ack, p99, ms",
		Against: "the same without it", Targets: atMost(3, 1.5),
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
	r.Notes = append(r.Notes, fmt.Sprintf("Each run imports %d messages with `parley import`. The worse of both times counts: until the import ends, and from then until its messages are indexed.", b.Messages))
	return []Row{r}, nil
}

// importRun are one run's.
type importRun struct {
	baseline            runResult
	importing, indexing importPhase
}

// importPhase is people's posts while something else goes on.
type importPhase struct {
	runResult

	took      time.Duration // what went on
	processed float64       // messages
}

// hasP99 reports whether there were posts enough to speak of their p99.
func (b *importPhase) hasP99() bool { return b.Posts >= minPostsForP99 }

func (t *importRun) worstP99() time.Duration {
	if t.indexing.hasP99() {
		return max(t.importing.Ack.P99, t.indexing.Ack.P99)
	}
	return t.importing.Ack.P99
}

// String tells of all three, and whether import and indexing went on.
func (t *importRun) String() string {
	format := func(m *runResult) string {
		return fmt.Sprintf("ack p99 %s, delivery p99 %s", Short(m.Ack.P99), Short(m.Delivery.P99))
	}
	summary := fmt.Sprintf("quiet: %s; import: %s, %.0f messages/s for %s",
		format(&t.baseline), format(&t.importing.runResult), t.importing.processed/t.importing.took.Seconds(), Short(t.importing.took))
	if !t.indexing.hasP99() {
		return summary + fmt.Sprintf("; then %.0f were left to index, done in %s", t.indexing.processed, Short(t.indexing.took))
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

// measureDuring measures people's posts until do is done.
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
