package client_test

import (
	"context"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gorilla/websocket"

	"parley/client"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// edges is an in-memory network that maps hosts to connection handlers.
type edges map[string]func(net.Conn)

func (e edges) client(t *testing.T, host string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{URL: "http://" + host, Token: "secret", Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
		take := e[host]
		if take == nil { // simulate dropped packets
			<-ctx.Done()
			return nil, ctx.Err()
		}
		here, there := net.Pipe()
		go take(there)
		return here, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

// swallow discards all input and never responds, like a suspended process.
func swallow(c net.Conn) {
	defer func() { _ = c.Close() }()
	for b := make([]byte, 1024); ; {
		if _, err := c.Read(b); err != nil {
			return
		}
	}
}

// upgraded returns a handler that upgrades a connection to a WebSocket and passes it to f.
func upgraded(f func(*websocket.Conn)) func(net.Conn) {
	return func(c net.Conn) {
		l := &oneConn{conns: make(chan net.Conn, 1), addr: c.LocalAddr()}
		l.conns <- c
		s := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer close(l.conns)
			up := websocket.Upgrader{}
			ws, err := up.Upgrade(w, r, nil)
			if err != nil {
				return
			}
			defer func() { _ = ws.Close() }()
			f(ws)
		})}
		_ = s.Serve(l)
	}
}

// oneConn is a listener with one connection.
type oneConn struct {
	conns chan net.Conn // closed once the connection has been served
	addr  net.Addr
}

func (l *oneConn) Accept() (net.Conn, error) {
	if c, ok := <-l.conns; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

func (l *oneConn) Close() error   { return nil }
func (l *oneConn) Addr() net.Addr { return l.addr }

// mute reads from a socket and never writes to it.
func mute(ws *websocket.Conn) {
	for {
		if _, _, err := ws.ReadMessage(); err != nil {
			return
		}
	}
}

// well returns a healthy edge that sends hello after the given delay.
func well(after time.Duration) func(*websocket.Conn) {
	return func(ws *websocket.Conn) {
		t := time.AfterFunc(after, func() {
			_ = ws.WriteMessage(websocket.TextMessage, chat.Encode(chat.Hello{Type: chat.TypeHello})) // the client may have disconnected
		})
		defer t.Stop()
		mute(ws)
	}
}

// hangs returns a handler for each stage of connection setup at which an edge can hang.
func hangs() map[string]func(net.Conn) {
	return map[string]func(net.Conn){"no connection": nil, "no answer": swallow, "no hello": upgraded(mute)}
}

// TestStream_FailsOverFromAHungEdge checks that the stream fails over to the next edge within
// seconds, at whichever stage the first one hangs.
func TestStream_FailsOverFromAHungEdge(t *testing.T) {
	for name, hangs := range hangs() {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				net := edges{"a": hangs, "b": upgraded(well(time.Millisecond))}
				if took := helloAfter(t, nil, net.client(t, "a"), net.client(t, "b")); took > 5*time.Second {
					t.Errorf("the first hello came after %v", took)
				}
				if took := helloAfter(t, map[topology.ChannelID]topology.Rev{"C": 1}, net.client(t, "a"), net.client(t, "b")); took > 5*time.Second {
					t.Errorf("the hello of a resume came after %v", took)
				}
			})
		})
	}
}

// busy returns an edge that sends goaway immediately and then an event every 100 ms for the given
// lifetime.
func busy(lives time.Duration) func(*websocket.Conn) {
	return func(ws *websocket.Conn) {
		say := func(event any) { _ = ws.WriteMessage(websocket.TextMessage, chat.Encode(event)) } // the client may have disconnected
		left := make(chan struct{})
		go func() { defer close(left); mute(ws) }()
		say(chat.Hello{Type: chat.TypeHello})
		say(chat.GoawayEvent{Type: chat.TypeGoaway})
		end := time.NewTimer(lives)
		defer end.Stop()
		tick := time.NewTicker(100 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				say(chat.TypingEvent{Type: chat.TypeTyping, ChannelID: "C"})
			case <-end.C:
				return
			case <-left:
				return
			}
		}
	}
}

// TestStream_ReadsFromTheOldEdgeUntilTheNewOneIsReady checks that after a goaway the stream reads
// from the old edge until another sends hello. If the next edge hangs, the stream tries the one
// after it.
func TestStream_ReadsFromTheOldEdgeUntilTheNewOneIsReady(t *testing.T) {
	for name, hangs := range hangs() {
		for lives, quietMax := range map[time.Duration]time.Duration{time.Minute: 200 * time.Millisecond, 0: 1200 * time.Millisecond} {
			t.Run(name+", left after "+lives.String(), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					net := edges{"a": upgraded(busy(lives)), "b": hangs, "c": upgraded(well(time.Millisecond))}
					s := run(t, nil, net.client(t, "a"), net.client(t, "b"), net.client(t, "c"))
					<-s.Events() // the first edge's hello
					began := time.Now()
					for last, e := began, (client.Event{}); e.Type != chat.TypeHello; last = time.Now() {
						e = <-s.Events()
						if quiet := time.Since(last); quiet > quietMax {
							t.Errorf("no event received for %v", quiet)
						}
					}
					if took := time.Since(began); took > 2*time.Second {
						t.Errorf("the next hello came after %v", took)
					}
				})
			})
		}
	}
}

// TestStream_WaitsLongerForSlowEdges checks that the connect timeout grows, so that the stream
// connects even if every edge takes ten seconds to respond.
func TestStream_WaitsLongerForSlowEdges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := upgraded(well(10 * time.Second))
		net := edges{"a": slow, "b": slow}
		if took := helloAfter(t, nil, net.client(t, "a"), net.client(t, "b")); took > 45*time.Second {
			t.Errorf("the first hello came after %v", took)
		}
	})
}

// TestStream_ReconnectsAfterAPingTimeout checks that the stream reconnects when an edge does not
// respond to pings.
func TestStream_ReconnectsAfterAPingTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := edges{"a": upgraded(well(time.Millisecond)), "b": upgraded(well(time.Millisecond))}
		s := run(t, nil, net.client(t, "a"), net.client(t, "b"))
		<-s.Events()
		began := time.Now()
		<-s.Events() // the second edge's hello
		if took := time.Since(began); took > 30*time.Second {
			t.Errorf("failover from the unresponsive edge took %v", took)
		}
	})
}

func run(t *testing.T, cursors map[topology.ChannelID]topology.Rev, cs ...*client.Client) *client.Stream {
	t.Helper()
	s, err := client.NewStream(cs, cursors, nil)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return s
}

// helloAfter starts a stream and returns the time until its first event.
func helloAfter(t *testing.T, cursors map[topology.ChannelID]topology.Rev, cs ...*client.Client) time.Duration {
	t.Helper()
	s := run(t, cursors, cs...)
	began := time.Now()
	select {
	case <-s.Events():
	case <-time.After(5 * time.Minute):
		t.Fatal("no hello within five minutes")
	}
	return time.Since(began)
}
