package kafka

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"parley/cell/eventlog"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// producerID names a writer of one partition to its brokers: they take each of its
// batches once, in the order of their sequence, and none of an older epoch.
type producerID struct {
	id    int64
	epoch int16
}

// partitionWriter is the writer of one partition. Invariants:
//
//  1. One batch is under way at a time, and is repeated with the same bytes: brokers
//     know a repeat by its sequence.
//  2. What was given up with its outcome unknown is never followed by another batch
//     under the same epoch: should it still arrive, then before the next one, or it
//     is refused. So the partition never holds an older append above a newer one of
//     this process.
//
// The client library's own producer can't do that: it cuts batches where it likes,
// so that an append may be half there, and keeps to itself what a timeout left open.
type partitionWriter struct {
	events *eventLog
	shard  topology.Shard
	sem    chan struct{} // capacity 1: full while a batch is under way

	producer producerID // epoch -1: needs another
	sequence int32      // of the next event
}

func newPartitionWriter(l *eventLog, p topology.Shard) *partitionWriter {
	return &partitionWriter{events: l, shard: p, sem: make(chan struct{}, 1), producer: producerID{id: -1, epoch: -1}}
}

// Append implements eventlog.Log.
func (l *eventLog) Append(ctx context.Context, p topology.Shard, events []eventlog.Event) error {
	if p >= topology.Shards {
		return errNoPartition(p)
	}
	if len(events) == 0 {
		return nil
	}
	if err := checkEvents(events); err != nil {
		return err
	}
	b, err := newBatch(events, l.db.compressor, time.Now())
	if err != nil {
		return err
	}
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, l.db.cfg.AppendMax)
	defer cancel()
	err = l.writers[p].append(ctx, b)
	l.db.metrics.observeEvents(len(events), time.Since(began), err)
	return err
}

func (w *partitionWriter) append(ctx context.Context, b batch) error {
	select {
	case w.sem <- struct{}{}:
		defer func() { <-w.sem }()
	case <-ctx.Done():
		return unavailable(ctx.Err(), "is not done with what was appended before")
	}
	doubt := false
	for n := 0; ; n++ {
		o, err := w.attempt(ctx, b)
		switch o {
		case stored:
			w.sequence = (w.sequence + int32(b.count)) & math.MaxInt32 //nolint:gosec // it wraps as brokers expect
			return nil
		case permanentFailure:
			return err
		case inDoubt:
			doubt = true
		case notStored:
		}
		if sleep.For(ctx, backoff(n)) == nil {
			continue
		}
		if !doubt {
			return unavailable(err, "takes no events")
		}
		w.bumpEpoch()
		return &problem.Error{Kind: problem.Unknown, Msg: "the event log did not answer in time and may have the events; append them again", RetryAfter: time.Second, Cause: err}
	}
}

// outcome is what one try to write a batch led to.
type outcome int

const (
	stored outcome = iota
	notStored
	inDoubt          // it may be stored, or may come to be
	permanentFailure // another try would end alike
)

func (w *partitionWriter) attempt(ctx context.Context, b batch) (outcome, error) {
	t := w.events.topic
	if err := w.ensureProducerID(ctx); err != nil {
		return notStored, err
	}
	broker, id, err := t.leader(ctx, int32(w.shard))
	if err != nil {
		return notStored, err
	}
	part := kmsg.NewProduceRequestTopicPartition()
	part.Partition, part.Records = int32(w.shard), b.encode(w.producer, w.sequence)
	ctx, done := t.whileLeader(ctx, int32(w.shard), broker)
	defer done()
	sent, err := t.senderFor(broker).submit(ctx, id, part)
	if sent && errors.As(err, new(*kerr.Error)) || err == nil {
		return w.handleResponse(err)
	}
	t.invalidateLeaders(nil)
	if !sent {
		return notStored, err
	}
	return inDoubt, err
}

// handleResponse tells what a broker's answer says of a batch.
func (w *partitionWriter) handleResponse(err error) (outcome, error) {
	is := func(errs ...*kerr.Error) bool {
		for _, e := range errs {
			if errors.Is(err, e) {
				return true
			}
		}
		return false
	}
	switch {
	case err == nil, is(kerr.DuplicateSequenceNumber):
		return stored, nil
	case isStaleMetadata(err), is(kerr.NotEnoughReplicas, kerr.CorruptMessage, kerr.ThrottlingQuotaExceeded):
		w.events.topic.invalidateLeaders(nil)
		return notStored, err
	case is(kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerID):
		// The partition's brokers have forgotten this writer, after a day of silence
		// or with events that nobody promised to keep.
		w.bumpEpoch()
		return notStored, err
	case is(kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping):
		w.producer.epoch = -1
		return notStored, err
	case is(kerr.MessageTooLarge, kerr.RecordListTooLarge):
		return permanentFailure, problem.Wrap(err, problem.TooLarge, "the events are more than the topic %s takes at once: raise its max.message.bytes", w.events.topic.name)
	case kerr.IsRetriable(err):
		return inDoubt, err
	default:
		return permanentFailure, rejectionError(err, "events")
	}
}

// bumpEpoch begins the next epoch, so that nothing sent before can follow what is sent
// from now on.
func (w *partitionWriter) bumpEpoch() {
	w.sequence = 0
	if w.producer.epoch < 0 || w.producer.epoch == math.MaxInt16 {
		w.producer.epoch = -1
		return
	}
	w.producer.epoch++
}

// ensureProducerID makes sure that the lane has an id: that of this process, unless the lane
// had it and can't use it any more.
func (w *partitionWriter) ensureProducerID(ctx context.Context) error {
	if w.producer.epoch >= 0 {
		return nil
	}
	l := w.events
	l.mu.Lock()
	own := l.producer
	l.mu.Unlock()
	if own == nil || own.id == w.producer.id {
		var err error
		if own, err = l.producerLoader.get(ctx); err != nil {
			return err
		}
	}
	w.producer, w.sequence = *own, 0
	return nil
}

// newProducer asks for an id that nobody had.
func (l *eventLog) newProducer(ctx context.Context) (*producerID, error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.ProducerID, req.ProducerEpoch = -1, -1
	resp, err := req.RequestWith(ctx, l.db.client)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, unavailable(err, "gives no producer id")
	}
	p := &producerID{id: resp.ProducerID, epoch: resp.ProducerEpoch}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producer = p
	return p, nil
}
