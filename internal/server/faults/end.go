package faults

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"syscall"
	"time"

	"parley/internal/problem"
)

// During a fault, a machine listens on a TCP port that the fault does not affect. The caller sends a line with the fault's ID, and
// the machine closes the connection once it has begun to end that fault. The port can do nothing else, so it needs no certificate.

// EndPortOffset is the distance of that port from the machine's first cluster port. The cell uses the same number with UDP.
const EndPortOffset = 1

const (
	endTimeout = 2 * time.Second
	maxIDLine  = 64
)

// End ends a fault on the machine that listens at addr. It reports false if the connection is refused, as it is without a fault.
func End(ctx context.Context, addr, id string) (received bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, endTimeout)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return false, nil
	}
	if err == nil {
		defer func() { _ = c.Close() }() // the response has the outcome
		deadline, _ := ctx.Deadline()
		_, err = fmt.Fprintln(c, id)
		if err = errors.Join(err, c.SetDeadline(deadline)); err == nil {
			_, err = io.Copy(io.Discard, io.LimitReader(c, maxIDLine))
		}
	}
	if err != nil {
		return false, problem.Wrap(err, problem.Unavailable, "no response from TCP port %s", addr)
	}
	return true, nil
}

// endListener waits for End.
type endListener struct {
	*net.TCPListener

	served sync.WaitGroup
}

func listenForEnd(ctx context.Context, addr string) (*endListener, error) {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, problem.Wrap(err, problem.Precond, "cannot listen on %s, through which a fault is ended: %v", addr, err)
	}
	tcp, _ := l.(*net.TCPListener) // always this type
	return &endListener{TCPListener: tcp}, nil
}

// serve calls end when a caller sends id, until close. It handles one caller at a time.
func (l *endListener) serve(id string, end func()) {
	l.served.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return // the deadline still ends the fault
			}
			_ = c.SetDeadline(time.Now().Add(endTimeout / 2)) // the read then fails
			if line, _ := bufio.NewReader(io.LimitReader(c, maxIDLine)).ReadString('\n'); strings.TrimSpace(line) == id {
				end()
			}
			_ = c.Close() // that is the response
		}
	})
}

func (l *endListener) close() {
	_ = l.Close() // nothing is buffered
	l.served.Wait()
}
