package workerpool

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestPool_ReusesBoundedWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pool
		defer p.Close()
		for _, tasks := range []int{1, 1, 10 * maxIdle, 1} {
			before := len(p.idle)
			var started atomic.Int64
			release := make(chan struct{})
			for range tasks {
				p.Go(func() { started.Add(1); <-release })
			}
			synctest.Wait()
			if got := int(started.Load()); got != tasks {
				t.Fatalf("%d of %d tasks run concurrently", got, tasks)
			}
			close(release)
			synctest.Wait()
			if got, want := len(p.idle), min(max(before, tasks), maxIdle); got != want {
				t.Fatalf("%d idle workers after %d tasks, want %d", got, tasks, want)
			}
		}
	})
}

func TestPool_StopsWorkersThatStayIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pool
		defer p.Close()
		idle := func() int {
			synctest.Wait()
			p.mu.Lock()
			defer p.mu.Unlock()
			return len(p.idle)
		}
		for range 2 { // the checks start again after the last worker has exited
			for range 100 {
				p.Go(func() { <-time.After(time.Millisecond) })
			}
			for range 3 * idleTimeout / time.Second {
				<-time.After(time.Second)
				p.Go(func() {})
			}
			if n := idle(); n != 1 {
				t.Errorf("%d workers remain for one task per second", n)
			}
			<-time.After(3 * idleTimeout)
			if n := idle(); n != 0 {
				t.Errorf("%d workers remain without tasks", n)
			}
		}
	})
}

func TestPool_CloseAndWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p Pool
		var finished, nested atomic.Bool
		p.Go(func() {
			<-time.After(time.Second)
			nested.Store(p.Go(func() {}))
			finished.Store(true)
		})
		p.Close()
		p.Wait()
		if !finished.Load() {
			t.Error("Wait returned while a task was running")
		}
		if nested.Load() || !p.Closed() {
			t.Error("a closed pool accepted a task")
		}
	})
}
