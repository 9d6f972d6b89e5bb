package kafka

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"parley/internal/sleep"
)

const (
	// leaderCheckInterval is how long a leader may take before the others are asked whether it
	// still is the leader, and how often they are asked then.
	leaderCheckInterval = 500 * time.Millisecond
	// metadataTimeout is how long one broker may take to say who leads: it has that in memory.
	metadataTimeout = time.Second
	// unresponsiveTTL is how long a broker that did not say it is asked last.
	unresponsiveTTL = 10 * time.Second
)

// whileLeader is ctx for as long as a broker leads a partition. One that stands still, or
// whose host is gone, answers nothing and refuses nothing: that it is no longer the
// leader is known to the others well before a request to it has had its time.
func (t *topic) whileLeader(ctx context.Context, p, broker int32) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	slow := time.AfterFunc(leaderCheckInterval, func() {
		t.db.spawn(func() { t.watchLeader(ctx, cancel, p, broker) }) // false: all ends anyway
	})
	return ctx, func() { slow.Stop(); cancel() }
}

// watchLeader cancels when another broker leads the partition.
func (t *topic) watchLeader(ctx context.Context, cancel context.CancelFunc, p, broker int32) {
	for {
		now, err := t.leadersLoader.get(ctx)
		if err == nil && now.byPartition[p] >= 0 && now.byPartition[p] != broker {
			cancel()
			return
		}
		if sleep.For(ctx, leaderCheckInterval) != nil {
			return
		}
	}
}

// metadata asks one broker after the other who leads, in any order, for each may know
// something old; those last that were silent lately. The client library would give
// each the time of any request.
func (t *topic) metadata(ctx context.Context, req *kmsg.MetadataRequest) (*kmsg.MetadataResponse, error) {
	for _, id := range t.brokerOrder(time.Now()) {
		try, cancel := context.WithTimeout(ctx, metadataTimeout)
		resp, err := req.RequestWith(try, t.db.client.Broker(int(id)))
		cancel()
		if err == nil {
			t.updateBrokers(resp)
			return resp, nil
		}
		if ctx.Err() != nil {
			return nil, err
		}
		t.mu.Lock()
		t.failedAt[id] = time.Now()
		t.mu.Unlock()
	}
	resp, err := req.RequestWith(ctx, t.db.client) // it begins anew with the config's brokers
	if err == nil {
		t.updateBrokers(resp)
	}
	return resp, err
}

func (t *topic) brokerOrder(now time.Time) []int32 {
	t.mu.Lock()
	defer t.mu.Unlock()
	ids := slices.Clone(t.brokers)
	rand.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
	silent := func(id int32) int {
		if at, ok := t.failedAt[id]; ok && now.Sub(at) < unresponsiveTTL {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(ids, func(a, b int32) int { return silent(a) - silent(b) })
	return ids
}

// updateBrokers notes which brokers there are, and forgets the silence of those that are
// gone.
func (t *topic) updateBrokers(resp *kmsg.MetadataResponse) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.brokers = t.brokers[:0]
	for _, b := range resp.Brokers {
		t.brokers = append(t.brokers, b.NodeID)
	}
	maps.DeleteFunc(t.failedAt, func(id int32, _ time.Time) bool { return !slices.Contains(t.brokers, id) })
}
