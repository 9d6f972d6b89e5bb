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
