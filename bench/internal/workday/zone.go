package workday

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"parley/internal/sleep"
)

// Drained describes the drain of a zone.
type Drained struct {
	// Unused is the time until the zone had neither a primary nor a socket, and Empty that until its standbys had left too.
	Unused, Empty time.Duration
	Description   string
}

// zoneOf returns the zone of a machine. Each has its own.
func zoneOf(machine int) string { return fmt.Sprint("zone-", machine+1) }

// DrainZone drains the zone of the machine with the most primaries, and returns when it is empty.
func (s *Site) DrainZone(ctx context.Context, g *Generator) (out Drained, _ error) {
	machine, roles, err := s.choose(ctx, Primary)
	if err != nil {
		return out, err
	}
	s.operator = (machine + 1) % len(s.nodes)
	operator, sockets := s.operatorOn(s.operator), g.socketsAt(machine)
	g.EdgeStopping(machine, false)
	began := time.Now()
	watching, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	var socketsLeft, primariesLeft time.Duration
	watcher.Go(func() {
		for g.socketsAt(machine) > 0 && sleep.For(watching, silenceCheckInterval) == nil {
			socketsLeft = time.Since(began)
		}
	})
	err = operator.Run(ctx, copyTimeout, "zone", "drain", zoneOf(machine))
	out.Empty = time.Since(began)
	stop()
	watcher.Wait()
	var moves struct {
		Migrations []struct {
			EndedUS int64 `json:"ended_us,string"`
		}
	}
	var failovers struct {
		Events []struct {
			AtUS int64 `json:"at_us,string"`
		}
	}
	if err = cmp.Or(err, operator.JSON(ctx, statusTimeout, &moves, "migration", "list"),
		operator.JSON(ctx, statusTimeout, &failovers, "events", "--kind", "failover")); err != nil {
		return out, err
	}
	for _, m := range moves.Migrations {
		primariesLeft = max(primariesLeft, time.UnixMicro(m.EndedUS).Sub(began))
	}
	for _, e := range failovers.Events {
		primariesLeft = max(primariesLeft, time.UnixMicro(e.AtUS).Sub(began))
	}
	out.Unused = max(socketsLeft, primariesLeft)
	out.Description = fmt.Sprintf("%d sockets left the zone in %.1f s, and %d primaries in %.1f s, by %d moves and %d failovers",
		sockets, socketsLeft.Seconds(), roles.Workspaces, primariesLeft.Seconds(), len(moves.Migrations), len(failovers.Events))
	return out, nil
}

// socketsAt counts the users who are connected to an edge.
func (g *Generator) socketsAt(edge int) (n int) {
	for _, s := range g.sockets {
		s.mu.Lock()
		if s.conn != nil && s.edge == edge {
			n++
		}
		s.mu.Unlock()
	}
	return n
}
