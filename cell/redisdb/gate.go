package redisdb

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"parley/internal/problem"
	"parley/internal/sleep"
)

// gates is what this process knows of the buckets' generations. A bucket whose
// gate is not open, or whose server does not know the script of the generation,
// has lost what it had, unless its slot was moved (moved.go): somebody fills it again
// from the journal, and until then nothing is answered (R1).
type gates struct {
	s    *readStateStore
	name string        // of the gates' keys
	wake chan struct{} // holds one: something was lost

	open [readBuckets]atomic.Pointer[generation] // nil = not known to be open

	mu      sync.Mutex    // for changed
	changed chan struct{} // closed and renewed when one opens
}

// Pace of looking at the gates.
const (
	gatePollInterval = time.Second
	gateRetryDelay   = 100 * time.Millisecond // at least, between two looks
	gatePollTimeout  = 2 * commandTimeout
)

func (g *gates) init(s *readStateStore) {
	g.s, g.wake, g.changed = s, make(chan struct{}, 1), make(chan struct{})
	g.name = "gate:" + shaOf(readScript)[:8]
}

// key names a bucket's gate. Processes of two versions, with two scripts, have two:
// neither knows the other's, and would take it for lost.
func (g *gates) key(bucket int) string { return g.s.buckets.tags[bucket] + g.name }

// server is the one that has a bucket, and in a cluster its address. A cluster's client would
// load scripts at replicas, too, which must not know them: they may lag.
//
//nolint:ireturn // one of two kinds of client
func (g *gates) server(ctx context.Context, bucket int) (client redis.Cmdable, addr string, err error) {
	c, ok := g.s.d.client.(*redis.ClusterClient)
	if !ok {
		return g.s.d.client, "", nil
	}
	primary, err := c.MasterForKey(ctx, g.key(bucket))
	if err != nil {
		return nil, "", err
	}
	return primary, primary.Options().Addr, nil
}

// current is a bucket's generation, nil if it is not known to be open.
func (g *gates) current(bucket int) *generation { return g.open[bucket].Load() }

// opened is closed when one opens that was not open before.
func (g *gates) opened() <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.changed
}

// await waits for a bucket's gate to be open, for a while.
func (g *gates) await(ctx context.Context, bucket int) (*generation, error) {
	if gen := g.current(bucket); gen != nil {
		return gen, nil
	}
	t := time.NewTimer(gateWaitTimeout)
	defer t.Stop()
	for {
		changed := g.opened() // before the look: what opens after it closes this one
		if gen := g.current(bucket); gen != nil {
			return gen, nil
		}
		select {
		case <-changed:
		case <-t.C:
			return nil, withRetryAfter(problem.New(problem.Unavailable, "read state is not there yet: Redis is away, or is being filled again"))
		case <-ctx.Done():
			return nil, contextError(ctx)
		}
	}
}

// invalidate takes that a bucket is no longer of a generation.
func (g *gates) invalidate(bucket int, gen *generation) {
	g.open[bucket].CompareAndSwap(gen, nil)
	notify(g.wake)
}

// run looks at the gates until ctx ends, and has filled what was lost.
func (g *gates) run(ctx context.Context) {
	t := time.NewTicker(gatePollInterval)
	defer t.Stop()
	for {
		missing := g.poll(ctx)
		if len(missing) > 0 {
			if err := g.rebuild(ctx, missing); err != nil && ctx.Err() == nil {
				g.s.d.log.Warn("read state is not filled yet; trying again", "err", err)
			}
		}
		if sleep.For(ctx, gateRetryDelay) != nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		case <-g.wake:
		}
	}
}

// poll asks for all gates and tells which buckets have lost what they had. Of a
// server that does not answer nothing is known.
func (g *gates) poll(ctx context.Context) (missing []int) {
	ctx, cancel := context.WithTimeout(ctx, gatePollTimeout)
	defer cancel()
	get := g.s.d.client.Pipeline()
	gates := make([]*redis.StringCmd, readBuckets)
	for b := range gates {
		gates[b] = get.Get(ctx, g.key(b))
	}
	_, _ = get.Exec(ctx) // each has its error
	check := g.s.d.client.Pipeline()
	checks := make([]*redis.Cmd, readBuckets)
	gens := make([]*generation, readBuckets)
	for b, gate := range gates {
		name := openGeneration(gate.Val())
		switch {
		case name != "":
			if gens[b] = g.current(b); gens[b] == nil || gens[b].name != name {
				gens[b] = newGeneration(name)
			}
			checks[b] = g.s.script(ctx, check, b, gens[b], gateOpen, opCheck, nil, nil)
		case gate.Err() == nil || errors.Is(gate.Err(), redis.Nil):
			missing = append(missing, b)
		}
	}
	_, _ = check.Exec(ctx) // each has its error
	opened, suspects := false, map[int]*generation{}
	for b, c := range checks {
		switch {
		case c == nil:
		case c.Err() == nil:
			opened = g.open[b].Swap(gens[b]) != gens[b] || opened
		case isGenerationLost(c.Err()):
			g.open[b].Store(nil)
			suspects[b] = gens[b]
		}
	}
	missing = append(missing, g.resolveMigrations(ctx, suspects)...)
	for _, b := range missing {
		g.open[b].Store(nil)
	}
	if opened {
		g.mu.Lock()
		close(g.changed)
		g.changed = make(chan struct{})
		g.mu.Unlock()
	}
	slices.Sort(missing)
	return missing
}

// rebuild fills buckets, unless another process is at it.
func (g *gates) rebuild(ctx context.Context, missing []int) error {
	lock := rebuildLock{client: g.s.d.client, key: g.s.buckets.tags[missing[0]] + "lock", token: rand.Text()}
	if taken, err := lock.tryAcquire(ctx); err != nil || !taken {
		return err
	}
	defer lock.release(ctx)
	if missing = g.poll(ctx); len(missing) == 0 { // another was at it, just before
		return nil
	}
	began := time.Now()
	f := rebuilder{g: g, name: rand.Text(), lock: lock, renewed: began, failed: map[int]error{}}
	if err := f.run(ctx, missing); err != nil {
		return err
	}
	g.s.d.metrics.rebuilds.Inc()
	g.s.d.log.Info("read state was filled from its journal", "entries", f.entries, "buckets", len(missing)-len(f.failed), "dur", time.Since(began))
	g.poll(ctx)
	return nil
}

// rebuildLock has one process at a time fill. Two would do no harm, but work twice.
type rebuildLock struct {
	client     redis.UniversalClient
	key, token string
}

// lockTTL is after how long another goes on in the place of one that died.
const lockTTL = 10 * time.Second

func (l rebuildLock) tryAcquire(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	err := l.client.SetArgs(ctx, l.key, l.token, redis.SetArgs{Mode: "NX", TTL: lockTTL}).Err()
	if errors.Is(err, redis.Nil) {
		return false, nil
	}
	return err == nil, err
}

const (
	renewScript   = `if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('PEXPIRE', KEYS[1], ARGV[2]) end return 0`
	releaseScript = `if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0`
)

func (l rebuildLock) renew(ctx context.Context) error {
	held, err := redis.NewScript(renewScript).Run(ctx, l.client, []string{l.key}, l.token, lockTTL.Milliseconds()).Bool()
	if err == nil && !held {
		err = errors.New("another process fills read state")
	}
	return err
}

func (l rebuildLock) release(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTimeout)
	defer cancel()
	_ = redis.NewScript(releaseScript).Run(ctx, l.client, []string{l.key}, l.token).Err() // it ends by itself
}
