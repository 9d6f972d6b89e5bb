package workload

import (
	"context"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"parley/bench/cluster"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Presence compares the presence traffic per client in a large workspace and a small one. All users
// are online in one channel, and each switches between active and idle once per run.
type Presence struct {
	Users, BaselineUsers int
	Subscribed           int // users in each client's subscription
}

// PresenceSize returns the parameters used for the published results.
func PresenceSize() Presence { return Presence{Users: 5_000, BaselineUsers: 500, Subscribed: 50} }

// presenceSettleDelay is long enough for a status change to be stored and delivered.
const presenceSettleDelay = 4 * time.Second

// Run measures the bytes of presence events that each client receives. Byte counts do not depend on
// the machine's load, so the two workspaces run one after the other.
func (p Presence) Run(ctx context.Context, e *Env) ([]Row, error) {
	if p.Subscribed < 1 || p.Subscribed > min(chat.PresenceUsersMax, p.Users, p.BaselineUsers) {
		return nil, problem.Field("subscribed", "must be 1 to %d, and at most the number of users", chat.PresenceUsersMax)
	}
	r := Row{
		Workload: fmt.Sprintf("presence, %d users online", p.Users), Measure: "bytes per client while every user changes status once",
		Against: fmt.Sprintf("%d users online", p.BaselineUsers), Targets: atMost(1.5),
	}
	var bytes [2][]float64
	for i, n := range []int{p.Users, p.BaselineUsers} {
		var err error
		if bytes[i], err = p.measure(ctx, e, n, &r); err != nil {
			return nil, err
		}
	}
	r.set(bytes[0], bytes[1])
	return []Row{r}, nil
}

// measure returns the bytes per client of each run with n users, and adds a note to r.
func (p Presence) measure(ctx context.Context, e *Env, n int, r *Row) (perClient []float64, err error) {
	dir, remove, err := e.tempDir("presence")
	if err != nil {
		return nil, err
	}
	defer remove()
	e.Say(fmt.Sprintf("parley: connecting %d users", n))
	c, err := cluster.Start(ctx, cluster.Config{Binary: e.Parley, Dir: filepath.Join(dir, "data")})
	if err != nil {
		return nil, err
	}
	defer c.Stop()
	seeded, err := c.Seed(ctx, cluster.Seed{Prefix: "presence", Users: n, Channels: 1, Members: n})
	if err != nil {
		return nil, err
	}
	var clients presenceClients
	defer clients.close()
	for i, u := range seeded.Users {
		watched := make([]topology.UserID, p.Subscribed)
		for j := range watched {
			watched[j] = seeded.Users[(i+j*n/p.Subscribed)%n].ID
		}
		if err := clients.connect(ctx, c, u.Token, watched); err != nil {
			return nil, err
		}
	}
	r.Notes = append(r.Notes, fmt.Sprintf("%d users: from connecting to the first batch p50 %.1f ms, p99 %.1f ms", n, quantile(clients.firstMS, 0.5), quantile(clients.firstMS, 0.99)))
	if err := sleep.For(ctx, presenceSettleDelay); err != nil {
		return nil, err
	}
	for run := range e.Runs {
		e.Say(fmt.Sprintf("run %d of %d: %d users", run+1, e.Runs, n))
		bytes, err := clients.setActive(ctx, run%2 == 1, e.For)
		if err != nil {
			return nil, err
		}
		perClient = append(perClient, float64(bytes)/float64(n))
	}
	return perClient, nil
}

// presenceClients is a set of sockets that count the presence events they receive.
type presenceClients struct {
	sockets []*client.Socket
	bytes   []*atomic.Int64 // per socket
	firstMS []float64       // each socket's wait for its first batch
	readers sync.WaitGroup
}

// connect opens a socket, subscribes and waits for the first batch.
func (p *presenceClients) connect(ctx context.Context, c *cluster.Cluster, token string, watched []topology.UserID) error {
	api, err := c.ClientWithToken(token)
	if err != nil {
		return err
	}
	began := time.Now()
	s, err := api.Dial(ctx, false)
	if err != nil {
		return err
	}
	bytes, first := new(atomic.Int64), make(chan struct{})
	p.sockets, p.bytes = append(p.sockets, s), append(p.bytes, bytes)
	p.readers.Go(func() {
		gotBatch := sync.OnceFunc(func() { close(first) })
		for raw, event, err := s.Read(); err == nil; raw, event, err = s.Read() {
			if event.Type != chat.TypePong {
				bytes.Add(int64(len(raw)))
			}
			if event.Type == chat.TypePresenceBatch {
				gotBatch()
			}
		}
	})
	if err := s.SubscribePresence(watched...); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	select {
	case <-first:
		p.firstMS = append(p.firstMS, time.Since(began).Seconds()*1000)
		return nil
	case <-ctx.Done():
		return problem.Wrap(ctx.Err(), problem.Unavailable, "socket %d received no presence batch", len(p.sockets))
	}
}

// setActive reports every user as active or idle, spread over d, and returns the total bytes that
// the sockets received as a result.
func (p *presenceClients) setActive(ctx context.Context, active bool, d time.Duration) (total int64, err error) {
	for _, bytes := range p.bytes {
		bytes.Store(0)
	}
	began := time.Now()
	for i, s := range p.sockets {
		if err := sleep.For(ctx, d*time.Duration(i)/time.Duration(len(p.sockets))-time.Since(began)); err != nil {
			return 0, err
		}
		if err := s.Send(chat.ClientFrame{Type: chat.TypePing, Active: &active}); err != nil {
			return 0, err
		}
	}
	if err := sleep.For(ctx, presenceSettleDelay); err != nil {
		return 0, err
	}
	for i, bytes := range p.bytes {
		if bytes.Load() == 0 {
			return 0, problem.New(problem.Internal, "socket %d received no presence changes", i+1)
		}
		total += bytes.Load()
	}
	return total, nil
}

func (p *presenceClients) close() {
	for _, s := range p.sockets {
		_ = s.Close() // the measurement is complete
	}
	p.readers.Wait()
}
