// Package kafka stores a cell's event log and read state journal in Apache Kafka. Partition p of
// the topic <prefix>.changes holds shard p, and an event's position is its offset plus one. The
// topic <prefix>.readstate is compacted. The package exposes no types of the client library.
package kafka

import (
	"context"
	"log/slog"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"parley/cell/eventlog"
	"parley/cell/readstate"
	"parley/internal/problem"
)

// DB is a connection to a Kafka cluster. It is safe for concurrent use.
type DB struct {
	cfg          Config
	log          *slog.Logger
	options      []kgo.Opt // shared by all clients, and with them the last valid credentials
	client       *kgo.Client
	admin        *kadm.Client
	compressor   kgo.Compressor
	decompressor kgo.Decompressor
	events       *eventLog
	journal      *journal
	metrics      *metrics

	ctx    context.Context //nolint:containedctx // context of the background goroutines, canceled by Close
	cancel context.CancelFunc

	mu      sync.Mutex // guards closed and additions to running
	closed  bool
	running sync.WaitGroup
}

// Open connects to the cluster and creates any missing topics. It validates the cluster like Check,
// but tolerates some unavailable brokers. log and reg may be nil.
func Open(ctx context.Context, cfg Config, log *slog.Logger, reg prometheus.Registerer) (*DB, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	opts, err := cfg.options(log)
	if err != nil {
		return nil, err
	}
	compressor, err := kgo.DefaultCompressor(kgo.Lz4Compression())
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot create the LZ4 compressor for the event log")
	}
	client, err := kgo.NewClient(append(opts, journalOptions(cfg)...)...)
	if err != nil {
		return nil, problem.Wrap(err, problem.Internal, "cannot create the Kafka client for the event log")
	}
	d := &DB{
		cfg: cfg, log: log, options: opts, client: client, admin: kadm.NewClient(client),
		compressor: compressor, decompressor: kgo.DefaultDecompressor(),
	}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.events, d.journal = newEventLog(d), newJournal(d)
	d.metrics = newMetrics(d, reg)
	if err := d.start(ctx); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

func (d *DB) start(ctx context.Context) error {
	if err := ready(ctx, d.cfg, d.options, d.log); err != nil {
		return err
	}
	if err := d.createTopics(ctx); err != nil {
		return err
	}
	if err := checkTopics(ctx, d.cfg, d.admin); err != nil {
		return err
	}
	return d.metrics.register()
}

// Events returns the event log, which also implements eventlog.Assigner.
//
//nolint:ireturn // callers use the driver only through this interface
func (d *DB) Events() eventlog.Log { return d.events }

// Journal returns the read state journal.
//
//nolint:ireturn // callers use the driver only through this interface
func (d *DB) Journal() readstate.Journal { return d.journal }

// Close fails all in-flight operations and disconnects.
func (d *DB) Close() {
	d.mu.Lock()
	d.closed = true
	d.mu.Unlock()
	d.cancel()
	d.metrics.unregister()
	d.client.Close()
	d.running.Wait()
}

// spawn starts a goroutine that Close waits for. It returns false if the DB is closed.
func (d *DB) spawn(f func()) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.closed {
		return false
	}
	d.running.Go(f)
	return true
}

func errClosed() error {
	return problem.New(problem.Unavailable, "the event log is closed")
}
