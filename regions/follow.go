package regions

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"

	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
)

const (
	backoffMin = 50 * time.Millisecond
	backoffMax = 2 * time.Second
)

// errReload ends a watch that cannot go on: everything must be read again.
var errReload = errors.New("the registry must be read again")

// etcdPosition is the moment of etcd that a load saw. A later answer from before it
// means that etcd has lost data.
type etcdPosition struct {
	cluster  uint64
	revision int64
	term     uint64
}

// follow loads and watches until ctx ends; loaded is closed after the first
// load. Each return of the watch, whatever the cause, means to load again: that
// is always right, and rare.
func (r *Registry) follow(ctx context.Context, loaded chan<- struct{}) {
	first, wait := true, backoffMin
	for ctx.Err() == nil {
		at, err := r.load(ctx)
		if err == nil {
			if first {
				first = false
				close(loaded)
			}
			wait = backoffMin
			err = r.watch(ctx, at)
		}
		if ctx.Err() != nil {
			return
		}
		r.setConnected(false)
		r.log.Debug("reading the region's etcd again", "err", err)
		if !sleepBackoff(ctx, &wait) {
			return
		}
	}
}

// sleepBackoff waits, with jitter, and doubles the next wait up to backoffMax. It
// reports whether ctx still lives.
func sleepBackoff(ctx context.Context, wait *time.Duration) bool {
	d := *wait/2 + rand.N(*wait)
	*wait = min(*wait*2, backoffMax)
	return sleep.For(ctx, d) == nil
}

// rangeEnd is the end of the range of keys that this registry reads.
func (r *Registry) rangeEnd() string {
	if r.cfg.WithoutRoutes {
		return prefix + routesPrefix
	}
	return clientv3.GetPrefixRangeEnd(prefix)
}

// load reads everything page by page at one revision, and sweeps what is gone.
func (r *Registry) load(ctx context.Context) (etcdPosition, error) {
	began := time.Now()
	r.beginLoad()
	var at etcdPosition
	from, keys := prefix, 0
	for {
		resp, err := r.readPage(ctx, from, at.revision)
		if err != nil {
			return at, err
		}
		if at.revision == 0 {
			at = etcdPosition{cluster: resp.Header.ClusterId, revision: resp.Header.Revision, term: resp.Header.RaftTerm}
		}
		us := make([]update, len(resp.Kvs))
		for i, kv := range resp.Kvs {
			us[i] = update{key: strings.TrimPrefix(string(kv.Key), prefix), value: kv.Value}
			if us[i].key == keyProof {
				r.requireSignature.Store(true)
			}
		}
		r.applyUpdates(us)
		r.pages.Add(1)
		keys += len(us)
		if !resp.More || len(us) == 0 {
			break
		}
		from = string(resp.Kvs[len(us)-1].Key) + "\x00"
	}
	swept := r.sweepPublished(!r.cfg.WithoutRoutes)
	r.complete.Store(true)
	r.setConnected(true)
	r.log.Info("loaded the region's registry", "rev", at.revision, "keys", keys, "swept", swept, "dur", time.Since(began))
	return at, nil
}

func (r *Registry) readPage(ctx context.Context, from string, rev int64) (*clientv3.GetResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	via := r.client.current()
	resp, err := via.Get(ctx, from, clientv3.WithRange(r.rangeEnd()), clientv3.WithLimit(int64(r.cfg.PageSize)), clientv3.WithRev(rev))
	if r.client.checkTimeout(via, err) != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "region %s's etcd cannot be read", r.cfg.Region)
	}
	return resp, nil
}

func (r *Registry) applyUpdates(us []update) {
	for _, key := range r.apply(us) {
		r.log.Error("unreadable entry in the region's etcd; keeping what was known of it", "key", key)
	}
}

// watch applies what happens after at until it cannot go on, and notices when
// etcd is away or has lost data.
func (r *Registry) watch(ctx context.Context, at etcdPosition) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	lost := make(chan struct{})
	go func() { // ends with cancel, and is waited for below
		defer close(lost)
		r.probe(ctx, at)
	}()
	events := r.client.watch(clientv3.WithRequireLeader(ctx), prefix, r.rangeEnd(), at.revision)
	defer func() {
		cancel()
		<-lost
		for range events { // until it has ended, too
		}
	}()

	grace := time.NewTimer(2 * r.cfg.LeaseTTL)
	defer grace.Stop()
	for {
		select {
		case resp, ok := <-events:
			if !ok {
				return errReload
			}
			if err := resp.Err(); err != nil {
				return err
			}
			r.applyEvents(resp.Events)
		case <-grace.C:
			// Only while etcd is there: its lack of an entry must mean something.
			if r.Connected() {
				r.sweepLive()
			} else {
				grace.Reset(2 * r.cfg.LeaseTTL)
			}
		case <-lost:
			return errReload
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (r *Registry) applyEvents(events []*clientv3.Event) {
	var us []update
	for _, t := range transactions(events) {
		us = append(us, r.filterUnsigned(t)...)
	}
	r.applyUpdates(us)
}

// filterUnsigned leaves out of a transaction the known routes that somebody else than the control plane
// has changed. An earlier build of it signs nothing: all count until its first signature was seen.
func (r *Registry) filterUnsigned(us []update) []update {
	if r.cfg.Verify == nil || len(workspacesOf(us)) == 0 {
		return us
	}
	err := verifyRoutes(r.cfg.Region, us, r.cfg.Verify)
	if err == nil {
		r.requireSignature.Store(true)
		for i := range us {
			us[i].signed = true
		}
		return us
	}
	if !r.requireSignature.Load() {
		return us
	}
	return slices.DeleteFunc(us, func(u update) bool {
		ws, isRoute := strings.CutPrefix(u.key, routesPrefix)
		if _, known := r.Route(topology.WorkspaceID(ws)); !isRoute || !known {
			return false
		}
		r.log.Warn("a route is not taken", "workspace", ws, "err", err)
		return true
	})
}

// probe asks etcd every probeEvery whether it is there, and keeps Connected. It
// returns when ctx ends, or when etcd turns out to be another one than at: wiped
// or restored from a backup, so that the watch would wait for revisions that
// were already given out.
func (r *Registry) probe(ctx context.Context, at etcdPosition) {
	tick := time.NewTicker(probeInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		now, err := r.readPosition(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			r.setConnected(false)
			continue
		}
		if now.cluster != at.cluster || now.revision < at.revision || now.term < at.term {
			r.log.Warn("region's etcd has lost data; reading it again", "rev", now.revision, "before", at.revision)
			return
		}
		at = now
		r.setConnected(true)
	}
}

// readPosition is a linearizable read of one key: only a majority can answer it.
func (r *Registry) readPosition(ctx context.Context) (etcdPosition, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	via := r.client.current()
	resp, err := via.Get(ctx, prefix+keyMeta, clientv3.WithCountOnly())
	if r.client.checkTimeout(via, err) != nil {
		return etcdPosition{}, err
	}
	return etcdPosition{cluster: resp.Header.ClusterId, revision: resp.Header.Revision, term: resp.Header.RaftTerm}, nil
}
