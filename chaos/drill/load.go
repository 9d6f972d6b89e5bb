package drill

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"parley/chaos/fault"
	"parley/client"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Network faults between the edges and the target cell's gateways.

func slowLink(ctx context.Context, w *cluster) error {
	conditions := fault.Conditions{Delay: 100 * time.Millisecond, Jitter: 25 * time.Millisecond, Loss: 0.005} // each way
	for _, g := range w.regions[0].cell.gateways {
		w.relays[g.id].Set(fault.Both, conditions)
	}
	err := sleep.For(ctx, 10*time.Second)
	for _, g := range w.regions[0].cell.gateways {
		w.relays[g.id].Set(fault.Both, fault.Conditions{})
	}
	return err
}

func cutOneWay(ctx context.Context, w *cluster) error {
	r := w.relays[gatewayOne]
	r.Set(fault.Down, fault.Conditions{Cut: true})
	err := w.experiment.Wait(ctx, 8*time.Second)
	r.Set(fault.Down, fault.Conditions{})
	return err
}

// stormSockets is the number of sockets in the reconnect storm.
const stormSockets = 480

// stormResult holds the reconnect times of a reconnect storm.
type stormResult struct {
	Sockets  int
	P99, Max time.Duration
}

// reconnectStorm kills an edge with many open sockets and waits until all have reconnected through
// the other edge.
func reconnectStorm(ctx context.Context, w *cluster) error {
	listen, disconnect := context.WithCancel(ctx)
	defer disconnect()
	var all sync.WaitGroup
	defer all.Wait()
	clients := make([]*passiveClient, stormSockets)
	began := time.Now()
	for i := range clients {
		p := w.swarm.People[i%users]
		b, err := newPassiveClient(p.Token, w.regions[0].edge.url(), w.regions[1].edge.url())
		if err != nil {
			return err
		}
		clients[i] = b
		defer b.close()
		all.Go(func() { b.run(listen) })
	}
	defer disconnect()
	if err := w.waitForHellos(ctx, clients, began); err != nil {
		return err
	}
	// A busy edge redirects some clients to the other edge. The kill does not affect those.
	clients = slices.DeleteFunc(clients, func(b *passiveClient) bool { return b.edge() != w.regions[0].edge.url() })
	if len(clients) == 0 {
		return fmt.Errorf("none of %d sockets is open at %s", stormSockets, targetEdge)
	}
	began = time.Now()
	if err := w.kill(targetEdge); err != nil {
		return err
	}
	err := w.waitForHellos(ctx, clients, began)
	if err == nil {
		var took []time.Duration
		for _, b := range clients {
			took = append(took, b.helloAt().Sub(began))
		}
		slices.Sort(took)
		w.mu.Lock()
		w.storm = &stormResult{Sockets: len(took), P99: took[len(took)*99/100], Max: took[len(took)-1]}
		w.mu.Unlock()
	}
	return errors.Join(err, w.start(ctx, targetEdge))
}

// waitForHellos waits until every client has received a hello event after the given time.
func (w *cluster) waitForHellos(ctx context.Context, clients []*passiveClient, after time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		back := 0
		for _, b := range clients {
			if b.helloAt().After(after) {
				back++
			}
		}
		if back == len(clients) {
			return nil
		}
		if sleep.For(ctx, 20*time.Millisecond) != nil {
			return fmt.Errorf("only %d of %d sockets connected within %s", back, len(clients), startTimeout)
		}
	}
}

// passiveClient is a client that only receives events.
type passiveClient struct {
	stream *client.Stream
	edges  []*client.Client

	mu      sync.Mutex
	edgeURL string    // edge of the most recent socket
	hello   time.Time // time of the most recent hello event
}

func newPassiveClient(token string, edges ...string) (*passiveClient, error) {
	b := &passiveClient{}
	for _, u := range edges {
		c, err := client.New(client.Config{URL: u, Token: token})
		if err != nil {
			return nil, err
		}
		b.edges = append(b.edges, c)
	}
	var err error
	if b.stream, err = client.NewStream(b.edges, nil, slog.New(slog.DiscardHandler)); err != nil {
		return nil, err
	}
	b.stream.Observe(b)
	return b, nil
}

func (b *passiveClient) run(ctx context.Context) {
	go func() { _ = b.stream.Run(ctx) }() // stops with ctx and closes the event channel
	for e := range b.stream.Events() {
		if e.Type == chat.TypeHello { // a gateway now serves the session
			b.mu.Lock()
			b.hello = time.Now()
			b.mu.Unlock()
		}
	}
}

// Opened records the edge that the socket is connected to. The other observer methods do nothing.
func (b *passiveClient) Opened(_ uint64, edge string, _ bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.edgeURL = edge
}

func (b *passiveClient) Resumed(uint64, map[topology.ChannelID]topology.Rev) {}
func (b *passiveClient) Came(uint64, []byte)                                 {}
func (b *passiveClient) Closed(uint64, error)                                {}
func (b *passiveClient) Failed(string, error)                                {}

func (b *passiveClient) edge() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.edgeURL
}

func (b *passiveClient) helloAt() time.Time {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.hello
}

func (b *passiveClient) close() {
	for _, c := range b.edges {
		c.Close()
	}
}

// slowSockets is the number of sockets that never read in the slow-readers drill.
const slowSockets = 500

// slowReaders opens sockets that never read and then posts a burst of messages to their channel.
func slowReaders(ctx context.Context, w *cluster) error {
	var held []*client.Socket
	defer func() {
		for _, s := range held {
			_ = s.Close() // errors are expected on a stalled socket
		}
	}()
	for i := range slowSockets {
		p := w.swarm.People[i%users]
		c, err := client.New(client.Config{URL: w.regions[0].edge.url(), Token: p.Token})
		if err != nil {
			return err
		}
		defer c.Close()
		s, err := c.Dial(ctx, false)
		if err != nil {
			return fmt.Errorf("slow reader %d: %w", i, err)
		}
		held = append(held, s)
	}
	hot := w.swarm.People[0].Channels[0]
	return w.postMessages(ctx, 0, hot, 400)
}
