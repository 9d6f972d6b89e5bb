package pace

import (
	"context"
	"sync"
)

// batch is small pieces of work that share a turn.
type batch struct {
	started chan struct{}

	mu      sync.Mutex
	size    int // of all that ever joined
	members int // that have not left
	done    func()
}

// Together is Turn for a piece that is one of many small ones: those that wait at the same time
// go side by side, in one turn, as long as their sizes come to no more than most.
func (p *Pacer) Together(ctx context.Context, k Kind, size, limit int) (done func(), err error) {
	if p == nil {
		return func() {}, ctx.Err()
	}
	t := p.join(k, size, limit)
	select {
	case <-t.started:
		return t.leave, nil
	case <-ctx.Done():
		t.leave()
		return nil, ctx.Err()
	}
}

func (p *Pacer) join(k Kind, size, limit int) *batch {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.batches[k]; t != nil && t.join(size, limit) {
		return t
	}
	t := &batch{started: make(chan struct{}), size: size, members: 1}
	p.batches[k] = t
	go p.startBatch(k, t) // ends when the turns before it have: each rests restMax at most
	return t
}

func (t *batch) join(size, limit int) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.size+size > limit {
		return false
	}
	t.size += size
	t.members++
	return true
}

// startBatch gives a party its turn. From then on nobody joins it.
func (p *Pacer) startBatch(k Kind, t *batch) {
	done, _ := p.Turn(context.Background(), k) // which ends with its context alone
	p.mu.Lock()
	if p.batches[k] == t {
		p.batches[k] = nil
	}
	p.mu.Unlock()
	t.mu.Lock()
	t.done = done
	left := t.members == 0
	t.mu.Unlock()
	close(t.started)
	if left {
		done()
	}
}

// leave ends one's part. The turn ends with the last.
func (t *batch) leave() {
	t.mu.Lock()
	t.members--
	last := t.members == 0 && t.done != nil
	t.mu.Unlock()
	if last {
		t.done()
	}
}
