package kafka

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"parley/cell/eventlog"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// topic is one of our topics: who leads its partitions, and what is in them.
type topic struct {
	db            *DB
	name          string
	partitions    int
	leadersLoader *coalescer[*leaders]
	endsLoader    *coalescer[[]eventlog.Position]

	mu       sync.Mutex
	cached   *leaders                // nil = look again
	senders  map[int32]*brokerSender // by broker
	brokers  []int32                 // the brokers that there are
	failedAt map[int32]time.Time     // since when one of them did not say who leads
}

// leaders is who led the partitions at some time; -1 = nobody.
type leaders struct {
	id          [16]byte
	byPartition []int32
}

func newTopic(db *DB, name string, partitions int) *topic {
	t := &topic{db: db, name: name, partitions: partitions, senders: map[int32]*brokerSender{}, failedAt: map[int32]time.Time{}}
	t.leadersLoader = newCoalescer(db, t.loadLeaders)
	t.endsLoader = newCoalescer(db, t.listEnds)
	return t
}

// leader is the broker that leads a partition, and the topic's id.
func (t *topic) leader(ctx context.Context, p int32) (int32, [16]byte, error) {
	t.mu.Lock()
	known := t.cached
	t.mu.Unlock()
	if known == nil {
		var err error
		if known, err = t.leadersLoader.get(ctx); err != nil {
			return -1, [16]byte{}, err
		}
	}
	if known.byPartition[p] < 0 {
		t.invalidateLeaders(known)
		return -1, known.id, unavailable(kerr.LeaderNotAvailable, "has no leader for a partition")
	}
	return known.byPartition[p], known.id, nil
}

// invalidateLeaders drops what turned out to be old. What nobody named may have been learned
// meanwhile, so it costs at most one request.
func (t *topic) invalidateLeaders(old *leaders) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old == nil || t.cached == old {
		t.cached = nil
	}
}

func (t *topic) loadLeaders(ctx context.Context) (*leaders, error) {
	req := kmsg.NewPtrMetadataRequest()
	rt := kmsg.NewMetadataRequestTopic()
	rt.Topic = new(t.name)
	req.Topics = append(req.Topics, rt)
	resp, err := t.metadata(ctx, req)
	if err != nil {
		return nil, unavailable(err, "does not answer")
	}
	if len(resp.Topics) != 1 {
		return nil, unavailable(kerr.UnknownTopicOrPartition, "does not know the topic "+t.name)
	}
	if err := kerr.ErrorForCode(resp.Topics[0].ErrorCode); err != nil {
		return nil, unavailable(err, "does not give the topic "+t.name)
	}
	l := &leaders{id: resp.Topics[0].TopicID, byPartition: make([]int32, t.partitions)}
	for p := range l.byPartition {
		l.byPartition[p] = -1
	}
	for _, p := range resp.Topics[0].Partitions {
		if int(p.Partition) < len(l.byPartition) {
			l.byPartition[p.Partition] = p.Leader
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.cached = l
	return l, nil
}

// listEnds gives the positions of the newest records of all partitions.
func (t *topic) listEnds(ctx context.Context) ([]eventlog.Position, error) {
	out := make([]eventlog.Position, t.partitions)
	err := retry(ctx, func() error {
		listed, err := t.db.admin.ListEndOffsets(ctx, t.name)
		if err != nil {
			return err
		}
		for p := range out {
			o, ok := listed.Lookup(t.name, int32(p))
			if !ok {
				return kerr.UnknownTopicOrPartition
			}
			if o.Err != nil {
				return o.Err
			}
			out[p] = eventlog.Position(max(o.Offset, 0))
		}
		return nil
	})
	if err != nil {
		return nil, unavailable(err, "does not say where its partitions end")
	}
	return out, nil
}

// page is what a fetch found.
type page struct {
	records []*kgo.Record
	next    int64 // the offset to go on at
	start   int64 // of the oldest record, if the fetch was below it
	end     int64 // up to where the leader knows that all have the records: it gives no others
}

// fetch reads a partition from an offset on: about as many bytes as named, at least
// one batch if there is one. It tries until ctx ends.
func (t *topic) fetch(ctx context.Context, p int32, offset int64, bytes int32) (page, error) {
	for n := 0; ; n++ {
		got, err := t.fetchOnce(ctx, p, offset, bytes)
		if err == nil || problem.Is(err, problem.Internal) {
			return got, err
		}
		if n >= maxRetries || sleep.For(ctx, backoff(n)) != nil {
			return got, err
		}
	}
}

func (t *topic) fetchOnce(ctx context.Context, p int32, offset int64, bytes int32) (page, error) {
	broker, id, err := t.leader(ctx, p)
	if err != nil {
		return page{}, err
	}
	try, cancel := context.WithTimeout(ctx, responseTimeout)
	defer cancel()
	try, done := t.whileLeader(try, p, broker)
	defer done()
	resp, err := fetchRequest(t.name, id, p, offset, bytes).RequestWith(try, t.db.client.Broker(int(broker)))
	if err != nil {
		t.invalidateLeaders(nil)
		return page{}, unavailable(err, "does not answer")
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		t.invalidateLeaders(nil)
		return page{}, unavailable(err, "can't be read")
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return page{}, unavailable(kerr.UnknownServerError, "answers with other partitions than asked for")
	}
	rp := &resp.Topics[0].Partitions[0]
	switch err := kerr.ErrorForCode(rp.ErrorCode); {
	case errors.Is(err, kerr.OffsetOutOfRange):
		return t.outOfRange(ctx, p, offset)
	case err != nil:
		t.invalidateLeaders(nil)
		return page{}, unavailable(err, "can't be read")
	}
	opts := kgo.ProcessFetchPartitionOpts{Offset: offset, Topic: t.name, Partition: p}
	found, next := kgo.ProcessFetchPartition(opts, rp, t.db.decompressor, nil)
	if found.Err != nil && len(found.Records) == 0 {
		return page{}, problem.Wrap(found.Err, problem.Internal, "a batch in the topic %s at offset %d can't be read", t.name, offset)
	}
	return page{records: found.Records, next: next, end: rp.HighWatermark}, nil
}

// outOfRange tells an offset below the oldest record, whose retention is over,
// from one above the newest.
func (t *topic) outOfRange(ctx context.Context, p int32, offset int64) (page, error) {
	starts, err := t.db.admin.ListStartOffsets(ctx, t.name)
	if err != nil {
		return page{}, unavailable(err, "does not answer")
	}
	o, ok := starts.Lookup(t.name, p)
	if !ok || o.Err != nil {
		return page{}, unavailable(o.Err, "does not say where a partition begins")
	}
	return page{next: offset, start: max(o.Offset, 0)}, nil
}

func fetchRequest(name string, id [16]byte, p int32, offset int64, bytes int32) *kmsg.FetchRequest {
	part := kmsg.NewFetchRequestTopicPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = p, offset, bytes
	rt := kmsg.NewFetchRequestTopic()
	rt.Topic, rt.TopicID, rt.Partitions = name, id, []kmsg.FetchRequestTopicPartition{part}
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.SessionEpoch = bytes, -1 // no session: one partition, now and then
	req.Topics = append(req.Topics, rt)
	return req
}
