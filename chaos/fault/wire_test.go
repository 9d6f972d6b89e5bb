package fault_test

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"testing"
	"time"

	"parley/chaos/fault"
)

// target is a TCP echo server that reports each closed connection on ended.
type target struct {
	at    string
	ended chan error
}

func newTarget(t *testing.T) target {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := target{at: l.Addr().String(), ended: make(chan error, 100)}
	var all sync.WaitGroup
	all.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // closed
			}
			all.Go(func() {
				_, err := io.Copy(c, c)
				_ = c.Close() // usually closed by the peer already
				s.ended <- err
			})
		}
	})
	t.Cleanup(func() { _ = l.Close(); all.Wait() })
	return s
}

func newWire(t *testing.T, to target) (*fault.Wire, string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	w, err := fault.NewWire(at, to.at)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w, at
}

func dial(t *testing.T, at string) net.Conn {
	t.Helper()
	c, err := net.Dial("tcp", at)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// exchange sends a byte and waits for the echo.
func exchange(t *testing.T, c net.Conn, within time.Duration) error {
	t.Helper()
	if err := c.SetDeadline(time.Now().Add(within)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Write([]byte{1}); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, 1))
	return err
}

func isReset(err error) bool {
	return errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}

func TestWire_DelaysResponses(t *testing.T) {
	w, at := newWire(t, newTarget(t))
	c := dial(t, at)
	if err := exchange(t, c, patience); err != nil {
		t.Fatal(err)
	}
	const delay = 150 * time.Millisecond
	w.Set(fault.StreamFaults{Delay: delay})
	began := time.Now()
	if err := exchange(t, c, patience); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(began); took < delay {
		t.Errorf("response arrived after %s, less than the configured delay", took)
	}
	if met := w.Set(fault.StreamFaults{}); met != 1 {
		t.Errorf("%d chunks were delayed, want 1", met)
	}
}

func TestWire_Resets(t *testing.T) {
	to := newTarget(t)
	w, at := newWire(t, to)
	c := dial(t, at)
	if err := exchange(t, c, patience); err != nil {
		t.Fatal(err)
	}
	w.Set(fault.StreamFaults{Reset: 1})
	if err := exchange(t, c, patience); !isReset(err) {
		t.Errorf("the client got %v", err)
	}
	if err := <-to.ended; !isReset(err) {
		t.Errorf("the target got %v", err)
	}
}

func TestWire_ApproximatesTheResetRate(t *testing.T) {
	w, at := newWire(t, newTarget(t))
	w.Set(fault.StreamFaults{Reset: 0.1})
	const count = 300
	reset, c := 0, dial(t, at)
	for range count {
		if exchange(t, c, patience) != nil {
			reset++
			_ = c.Close() // already reset
			c = dial(t, at)
		}
	}
	if reset < count/10 || reset > count*3/10 { // 19% expected, because each exchange has two chunks
		t.Errorf("%d of %d exchanges were reset", reset, count)
	}
}

func TestWire_PartitionReturnsNoError(t *testing.T) {
	w, at := newWire(t, newTarget(t))
	busy, idle := dial(t, at), dial(t, at)
	for _, c := range []net.Conn{busy, idle} {
		if err := exchange(t, c, patience); err != nil {
			t.Fatal(err)
		}
	}
	w.Set(fault.StreamFaults{Cut: true})
	late := dial(t, at)
	for _, c := range []net.Conn{busy, late} {
		if err := exchange(t, c, 50*time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("got %v during the partition, want a timeout", err)
		}
	}
	w.Set(fault.StreamFaults{})
	if err := exchange(t, busy, patience); !isReset(err) {
		t.Errorf("connection that lost data got %v, want a reset", err)
	}
	for _, c := range []net.Conn{idle, dial(t, at)} {
		if err := exchange(t, c, patience); err != nil {
			t.Error(err)
		}
	}
}

func TestWire_PartitionHidesAClosedConnection(t *testing.T) {
	to := newTarget(t)
	w, at := newWire(t, to)
	c := dial(t, at)
	if err := exchange(t, c, patience); err != nil {
		t.Fatal(err)
	}
	w.Set(fault.StreamFaults{Cut: true})
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	select {
	case err := <-to.ended:
		t.Fatalf("target saw the connection close during the partition: %v", err)
	case <-time.After(100 * time.Millisecond):
	}
	w.Set(fault.StreamFaults{})
	t.Log("after the partition the target saw", <-to.ended)
}

func TestWire_Refuses(t *testing.T) {
	w, at := newWire(t, newTarget(t))
	c := dial(t, at)
	if err := exchange(t, c, patience); err != nil {
		t.Fatal(err)
	}
	w.Refuse()
	w.Refuse()
	if err := exchange(t, c, patience); err == nil {
		t.Error("existing connection survived Refuse")
	}
	if _, err := net.Dial("tcp", at); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("Dial returned %v, want ECONNREFUSED", err)
	}
	for range 2 {
		if err := w.Accept(); err != nil {
			t.Fatal(err)
		}
	}
	if err := exchange(t, dial(t, at), patience); err != nil {
		t.Error(err)
	}
}

func TestNewWire_RejectsAnAddressInUse(t *testing.T) {
	taken := newTarget(t)
	if _, err := fault.NewWire(taken.at, taken.at); err == nil {
		t.Error("NewWire accepted an address that is in use")
	}
}
