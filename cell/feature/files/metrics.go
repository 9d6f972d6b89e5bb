package files

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/problem"
)

type metrics struct {
	uploads     prometheus.Counter
	refused     *prometheus.CounterVec
	bytes       *prometheus.CounterVec
	storeErrors *prometheus.CounterVec
	erased      prometheus.Counter
	orphans     prometheus.Counter
	damaged     *prometheus.CounterVec
	storeFailed atomic.Bool // see Service.TakeStoreFailure
}

func newMetrics(r prometheus.Registerer) *metrics {
	opts := func(name, help string) prometheus.CounterOpts {
		return prometheus.CounterOpts{Namespace: "parley", Subsystem: "files", Name: name, Help: help}
	}
	vec := func(name, help, label string, values ...string) *prometheus.CounterVec {
		v := prometheus.NewCounterVec(opts(name, help), []string{label})
		for _, value := range values {
			v.WithLabelValues(value) // start at 0, so that the first event shows as an increase
		}
		return v
	}
	m := &metrics{
		uploads:     prometheus.NewCounter(opts("uploads_total", "Total completed uploads.")),
		refused:     vec("refused_total", "Total uploads refused because of a limit.", "reason", "size", "quota", "share", "image"),
		bytes:       vec("bytes_total", "Total bytes written to and read from the blob store.", "direction", "write", "read"),
		storeErrors: vec("store_errors_total", "Total failed calls to the blob store, by error kind.", "kind", string(problem.Unavailable), string(problem.Full), string(problem.NotFound)),
		erased:      prometheus.NewCounter(opts("deleted_total", "Total files whose content was deleted from the blob store.")),
		orphans:     prometheus.NewCounter(opts("orphans_deleted_total", "Total deleted blobs that belonged to no file.")),
		damaged:     vec("damaged_chunks_total", "Total reads of a chunk that was missing or failed its checksum, by outcome.", "outcome", "repaired", "lost"),
	}
	if r != nil {
		r.MustRegister(m.uploads, m.refused, m.bytes, m.storeErrors, m.erased, m.orphans, m.damaged)
	}
	return m
}

// countStoreError counts an error of the blob store, unless the caller gave up, and returns it.
func (m *metrics) countStoreError(ctx context.Context, err error) error {
	if err != nil && !errors.Is(ctx.Err(), context.Canceled) {
		m.storeErrors.WithLabelValues(string(problem.KindOf(err))).Inc()
		m.storeFailed.Store(true)
	}
	return err
}

// TakeStoreFailure reports whether a call to the blob store has failed since the previous call.
func (s *Service) TakeStoreFailure() bool { return s.metrics.storeFailed.Swap(false) }
