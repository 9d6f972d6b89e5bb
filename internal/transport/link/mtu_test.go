package link_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quic-go/quic-go/testutils/simnet"

	"parley/internal/auth/pki"
	"parley/internal/testkit/testutil"
	"parley/internal/transport/h3"
	"parley/internal/transport/link"
	"parley/internal/transport/network"
	"parley/internal/transport/pathmtu"
	"parley/internal/wire/frame"
)

const (
	serverAddr = "127.0.0.1:8500" // on a simulatedPath
	// ipv6HeaderBytes is the size of the IPv6 and UDP headers. Those of IPv4 are smaller.
	ipv6HeaderBytes = 48
	// tooSmallMTU is less than QUIC needs.
	tooSmallMTU = 1200
	// recoveryTimeout limits a transfer, in simulated time.
	recoveryTimeout = 10 * time.Second
)

// simulatedPath is an in-memory network that silently drops the packets that exceed its MTU.
type simulatedPath struct {
	mu                 sync.Mutex
	sockets            map[string]simnet.PacketReceiver
	toServer, toClient int // MTUs
}

func newPath(mtu int) *simulatedPath {
	return &simulatedPath{sockets: map[string]simnet.PacketReceiver{}, toServer: mtu, toClient: mtu}
}

func (p *simulatedPath) setMTU(toServer, toClient int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.toServer, p.toClient = toServer, toClient
}

func (p *simulatedPath) AddNode(addr net.Addr, socket simnet.PacketReceiver) {
	p.sockets[addr.String()] = socket // the caller of NewSimConn holds mu
}

func (p *simulatedPath) SendPacket(packet simnet.Packet) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	mtu := p.toClient
	if packet.To.String() == serverAddr {
		mtu = p.toServer
	}
	if to := p.sockets[packet.To.String()]; to != nil && len(packet.Data)+ipv6HeaderBytes <= mtu {
		time.AfterFunc(5*time.Millisecond, func() { to.RecvPacket(packet) })
	}
	return nil
}

func (p *simulatedPath) network() network.Network {
	return network.Network{Packets: func(addr *net.UDPAddr) (net.PacketConn, error) {
		p.mu.Lock()
		defer p.mu.Unlock()
		if addr == nil {
			addr = &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 20_000 + len(p.sockets)}
		}
		return simulatedSocket{simnet.NewSimConn(addr, p)}, nil
	}}
}

// simulatedSocket accepts every socket option. quic-go discovers the path MTU only on a socket on
// which it can set the Don't Fragment bit.
type simulatedSocket struct{ *simnet.SimConn }

func (simulatedSocket) SyscallConn() (syscall.RawConn, error) { return ignoredOptions{}, nil }

type ignoredOptions struct{ syscall.RawConn }

func (ignoredOptions) Control(func(uintptr)) error { return nil }

// connectLink returns both ends of a link over the path, and their handlers.
func (w *world) connectLink(t *testing.T, p *simulatedPath) (edge, gateway *link.Conn, atEdge, atGateway *recorder) {
	t.Helper()
	atEdge, atGateway = newRecorder(), newRecorder()
	conns := make(chan *link.Conn, 1)
	w.serve(t, serverOptions{addr: serverAddr, net: p.network(), handler: connReporter{atGateway, conns}})
	edge = w.mustDial(t, serverAddr, atEdge, func(c *link.DialConfig) { c.Net = p.network() })
	testutil.Must(t, edge.Send(frame.Control, frame.Typing{}))
	edge.Flush()
	return edge, <-conns, atEdge, atGateway
}

// connReporter passes on the link on which a frame arrives on the control lane.
type connReporter struct {
	*recorder
	conns chan<- *link.Conn
}

func (r connReporter) Frames(c *link.Conn, lane int, fs []frame.Frame) {
	if lane == frame.Control {
		r.conns <- c
	}
	r.recorder.Frames(c, lane, fs)
}

func sendLargeFrame(t *testing.T, c *link.Conn) {
	t.Helper()
	testutil.Must(t, c.Send(1, frame.GroupFrame{Group: 1, From: 1, To: 1, Payload: make([]byte, 16<<10)}))
	c.Flush()
}

// startEcho starts an HTTP/3 server that responds with the request's body.
func (w *world) startEcho(tb testing.TB, addr string, via network.Network) {
	tb.Helper()
	w.startHTTP(tb, addr, via, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the client compares the response
		_, _ = w.Write(body)
	})
}

func (w *world) startHTTP(tb testing.TB, addr string, via network.Network, h http.HandlerFunc) {
	tb.Helper()
	s := &h3.Server{Addr: addr, TLS: w.gateway.Server(pki.RoleEdge), Handler: h, Log: testutil.Logger(), Net: via}
	testutil.Run(tb, s.Run)
}

// echo sends size bytes and expects them back within recoveryTimeout.
func echo(ctx context.Context, requests *link.Requests, size int) error {
	ctx, cancel := context.WithTimeout(ctx, recoveryTimeout)
	defer cancel()
	sent := strings.Repeat("x", size)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+serverAddr, strings.NewReader(sent))
	if err != nil {
		return err
	}
	res, err := requests.RoundTrip(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }()
	got, err := io.ReadAll(res.Body)
	if err == nil && !bytes.Equal(got, []byte(sent)) {
		err = fmt.Errorf("received %d of %d bytes", len(got), size)
	}
	return err
}

// forEachMTUChange transfers data over a path whose MTU is 1280 from the start, and over one whose
// MTU drops to 1280.
func forEachMTUChange(t *testing.T, connect func(t *testing.T, w *world, p *simulatedPath) (transfer func())) {
	t.Helper()
	for name, initial := range map[string]int{"from the start": 1280, "after a drop": 1500} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPath(initial)
				transfer := connect(t, newWorld(t), p)
				for range 20 { // path MTU discovery would raise the packet size meanwhile
					transfer()
					<-time.After(100 * time.Millisecond)
				}
				p.setMTU(1280, 1280)
				transfer()
			})
		})
	}
}

func TestLink_WorksAtMTU1280(t *testing.T) {
	forEachMTUChange(t, func(t *testing.T, w *world, p *simulatedPath) func() {
		t.Helper()
		edge, gateway, atEdge, atGateway := w.connectLink(t, p)
		sent := 0
		return func() {
			sendLargeFrame(t, edge)
			sendLargeFrame(t, gateway)
			sent++
			atEdge.await(t, 1, sent)
			atGateway.await(t, 1, sent)
		}
	})
}

func TestRequests_WorkAtMTU1280(t *testing.T) {
	forEachMTUChange(t, func(t *testing.T, w *world, p *simulatedPath) func() {
		t.Helper()
		w.startEcho(t, serverAddr, p.network())
		tc := w.edge.Client(pki.RoleGateway)
		requests, bulk := link.NewRequests(tc, p.network()), link.NewBulkRequests(tc, p.network())
		t.Cleanup(func() { _, _ = requests.Close(), bulk.Close() })
		return func() {
			testutil.Must(t, echo(t.Context(), requests, 16<<10))
			testutil.Must(t, echo(t.Context(), bulk, 16<<10))
		}
	})
}

// forEachDirection calls test with a function that makes one direction of the path too small.
func forEachDirection(t *testing.T, test func(t *testing.T, w *world, p *simulatedPath, lowerMTU func())) {
	t.Helper()
	for name, mtus := range map[string][2]int{"to the server": {tooSmallMTU, 1500}, "to the client": {1500, tooSmallMTU}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPath(1500)
				test(t, newWorld(t), p, func() { p.setMTU(mtus[0], mtus[1]) })
			})
		})
	}
}

// TestLink_ClosesIfFullSizePacketsAreDropped checks I6.
func TestLink_ClosesIfFullSizePacketsAreDropped(t *testing.T) {
	forEachDirection(t, func(t *testing.T, w *world, p *simulatedPath, lowerMTU func()) {
		t.Helper()
		edge, gateway, atEdge, _ := w.connectLink(t, p)
		<-time.After(time.Second + link.PingEvery/2)
		lowerMTU()
		for _, c := range []*link.Conn{edge, gateway} { // one lost packet leaves room for pings in the congestion window
			testutil.Must(t, c.Send(1, frame.GroupFrame{Group: 1, From: 1, To: 1, Payload: make([]byte, pathmtu.PacketBytes)}))
			c.Flush()
		}
		if err := atEdge.awaitClosed(t); !errors.Is(err, link.ErrDead) {
			t.Errorf("the link closed with %v, want %v", err, link.ErrDead)
		}
	})
}

// The gateway refuses a flood only once it sees that the link is behind.
func TestLink_ReportsABacklogOfSmallFlushes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPath(1500)
		_, gateway, atEdge, _ := newWorld(t).connectLink(t, p)
		p.setMTU(1500, tooSmallMTU)
		const frames = 256
		for range frames {
			testutil.Must(t, gateway.Send(1, frame.GroupFrame{Group: 1, From: 1, To: 1, Payload: make([]byte, 1<<10)}))
			gateway.Flush()
			synctest.Wait()
		}
		if gateway.UnsentSince().IsZero() {
			t.Error("the link reports no backlog, although the network has carried none of 256 KiB")
		}
		p.setMTU(1500, 1500)
		atEdge.await(t, 1, frames)
		synctest.Wait()
		if since := gateway.UnsentSince(); !since.IsZero() {
			t.Errorf("the link still reports a backlog since %v", since)
		}
	})
}

func TestLink_SurvivesBriefLossOfFullSizePackets(t *testing.T) {
	forEachDirection(t, func(t *testing.T, w *world, p *simulatedPath, lowerMTU func()) {
		t.Helper()
		edge, gateway, atEdge, atGateway := w.connectLink(t, p)
		lowerMTU()
		sendLargeFrame(t, edge)
		sendLargeFrame(t, gateway)
		<-time.After(300 * time.Millisecond)
		p.setMTU(1500, 1500)
		atEdge.await(t, 1, 1)
		atGateway.await(t, 1, 1)
		<-time.After(recoveryTimeout)
		testutil.Must(t, errors.Join(edge.Err(), gateway.Err()))
	})
}

func TestRequests_PaddedRequestNeedsFullSizePackets(t *testing.T) {
	forEachDirection(t, func(t *testing.T, w *world, p *simulatedPath, lowerMTU func()) {
		t.Helper()
		w.startEcho(t, serverAddr, p.network())
		requests := link.NewRequests(w.edge.Client(pki.RoleGateway), p.network())
		t.Cleanup(func() { _ = requests.Close() })
		padded := pathmtu.WithPadding(t.Context())
		testutil.Must(t, echo(padded, requests, 1))
		lowerMTU()
		testutil.Must(t, echo(t.Context(), requests, 1))
		if echo(padded, requests, 1) == nil {
			t.Error("a padded request succeeded although the path drops full-size packets")
		}
	})
}

func TestRequests_RecoverWhenTheMTUIsRaised(t *testing.T) {
	forEachDirection(t, func(t *testing.T, w *world, p *simulatedPath, lowerMTU func()) {
		t.Helper()
		w.startEcho(t, serverAddr, p.network())
		requests := link.NewRequests(w.edge.Client(pki.RoleGateway), p.network())
		t.Cleanup(func() { _ = requests.Close() })
		heartbeat := func() error {
			<-time.After(500 * time.Millisecond)
			ctx, cancel := context.WithTimeout(pathmtu.WithPadding(t.Context()), 1500*time.Millisecond)
			defer cancel()
			return echo(ctx, requests, 1)
		}
		testutil.Must(t, heartbeat())
		lowerMTU()
		for range 60 {
			if heartbeat() == nil {
				t.Fatal("a heartbeat succeeded although the path drops full-size packets")
			}
		}
		p.setMTU(1280, 1280)
		for raised := time.Now(); heartbeat() != nil; {
			if time.Since(raised) > recoveryTimeout {
				t.Fatalf("heartbeats still fail %v after the MTU was raised", time.Since(raised))
			}
		}
	})
}
