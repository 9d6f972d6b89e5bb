// Package workerpool runs short, frequent tasks on reused goroutines. A new goroutine must grow its
// stack several times on the commit path, which costs more than encoding the message.
package workerpool

import (
	"slices"
	"sync"
	"time"
)

const (
	// maxIdle limits the goroutines that wait for a task.
	maxIdle = 256
	// A goroutine exits if it gets no task between two checks that are idleTimeout apart. Otherwise the
	// stacks from one burst would stay in memory.
	idleTimeout = 5 * time.Second
)

// Pool is like a sync.WaitGroup whose goroutines stay for later tasks. It does not limit the number
// of running tasks. The zero value is ready to use, and the owner must call Close.
type Pool struct {
	mu      sync.Mutex
	idle    []chan func() // a stack, because the collector shrinks the stacks of goroutines that stay idle
	unused  int           // the number at the bottom of idle that got no task since the last check
	check   *time.Timer   // calls stopUnused; nil if that is not scheduled
	closed  bool
	workers sync.WaitGroup
}

// Go starts task and reports true, unless the pool is closed.
func (p *Pool) Go(task func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return false
	}
	if n := len(p.idle); n > 0 {
		p.idle[n-1] <- task
		p.idle, p.unused = p.idle[:n-1], min(p.unused, n-1)
		return true
	}
	tasks := make(chan func(), 1)
	tasks <- task
	p.workers.Go(func() { p.work(tasks) })
	return true
}

func (p *Pool) work(tasks chan func()) {
	for task := range tasks {
		task()
		if !p.addIdle(tasks) {
			return
		}
	}
}

// addIdle offers a worker for the next task. It returns false if the worker should exit instead.
func (p *Pool) addIdle(tasks chan func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.idle) == maxIdle {
		return false
	}
	p.idle = append(p.idle, tasks)
	if p.check == nil {
		p.check = time.AfterFunc(idleTimeout, p.stopUnused)
	}
	return true
}

// stopUnused ends the goroutines that have been idle since its previous call.
func (p *Pool) stopUnused() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, tasks := range p.idle[:p.unused] {
		close(tasks)
	}
	p.idle = slices.Delete(p.idle, 0, p.unused)
	if p.unused = len(p.idle); p.unused == 0 {
		p.check = nil
		return
	}
	p.check.Reset(idleTimeout)
}

// Close ends the idle goroutines and refuses further tasks.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, tasks := range p.idle {
		close(tasks)
	}
	p.idle, p.unused = nil, 0
	if p.check != nil {
		p.check.Stop()
	}
}

// Closed reports whether Close has been called.
func (p *Pool) Closed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.closed
}

// Wait waits for the running tasks of a closed pool.
func (p *Pool) Wait() { p.workers.Wait() }
