package freeport_test

import (
	"net"
	"strconv"
	"sync"
	"testing"

	"parley/internal/freeport"
)

func TestNext_ReturnsUniqueFreePorts(t *testing.T) {
	var mu sync.Mutex
	given := map[int]bool{}
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 20 {
				port, err := freeport.Next(t.Context())
				if err != nil {
					t.Error(err)
					return
				}
				l, err := net.Listen("tcp", net.JoinHostPort("127.0.0.1", strconv.Itoa(port)))
				if err != nil {
					t.Error(err)
					return
				}
				t.Cleanup(func() { _ = l.Close() })
				mu.Lock()
				if given[port] {
					t.Errorf("port %d was returned twice", port)
				}
				given[port] = true
				mu.Unlock()
			}
		})
	}
	all.Wait()
}
