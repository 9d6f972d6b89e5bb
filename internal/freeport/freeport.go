// Package freeport finds ports for those who have to name an address before anybody listens there.
package freeport

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
)

// Ports are taken below those that systems give to outgoing connections, which could have one before
// it is listened at.
const (
	first = 15_000
	last  = 32_000
)

// Next is a port of 127.0.0.1 that is free for TCP and UDP. All processes of this machine that ask
// get one after the other: nobody else is given it for a while.
func Next(ctx context.Context) (int, error) {
	f, err := os.OpenFile(filepath.Join(os.TempDir(), fmt.Sprintf("parley-ports-%d", os.Getuid())), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return 0, err
	}
	defer func() { _ = f.Close() }() // and with it the lock
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX); err != nil {
		return 0, err
	}
	b := make([]byte, 8)
	n, _ := f.ReadAt(b, 0) // a new file is empty
	prev, err := strconv.Atoi(string(b[:n]))
	if err != nil || prev < first || prev >= last {
		prev = first + os.Getpid()%(last-first)
	}
	for port := prev + 1; port != prev; port++ {
		if port > last {
			port = first
		}
		if !isFree(ctx, port) {
			continue
		}
		_, err := f.WriteAt([]byte(strconv.Itoa(port)), 0) // all have five digits
		return port, err
	}
	return 0, problem.New(problem.Unavailable, "all ports from %d to %d are in use", first, last)
}

func isFree(ctx context.Context, port int) bool {
	addr := net.JoinHostPort("127.0.0.1", strconv.Itoa(port))
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return false
	}
	defer func() { _ = l.Close() }()
	c, err := new(net.ListenConfig).ListenPacket(ctx, "udp", addr)
	if err != nil {
		return false
	}
	_ = c.Close()
	return true
}
