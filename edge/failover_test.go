package edge_test

import (
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"parley/edge"
	"parley/edge/relay"
	"parley/internal/auth/pki"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/transport/freeport"
	"parley/internal/transport/network"
	"parley/internal/wire/frame"
	"parley/regions"
)

// A cell that was failed over can stay connected to an edge without ever redirecting its sessions.
func TestFailover_SessionsFollowTheRoute(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	old, promoted := w.gateway(t, "gw-1", "eu-1"), w.gateway(t, "gw-2", "eu-2")
	s, first := w.open(t, w.edge(t), old, "U1")
	old.join(first.Session)
	old.onC1(groupFrame(11))
	s.message(11)

	w.table.Prefer(topology.Route{Workspace: "W1", Cell: "eu-2", Epoch: 2})
	second := await[frame.Open](promoted, 1)[0]
	if second.Epoch != 2 || !second.Rehomed {
		t.Errorf("the session was opened as %+v, want it resumed at epoch 2", second)
	}
	await[frame.Close](old, 1)
	old.onC1(groupFrame(12)) // must not reach the client
	promoted.onC1(frame.GroupOpen{Group: 1, Workspace: "W1", Channel: "C1", Rev: 11}, frame.Join{Group: 1, Rev: 11, Sessions: []topology.SessionID{second.Session}}, groupFrame(12))
	s.message(12)
	s.quiet()
}

// Sessions and requests that wait for a connection to a failed cell must reach the new one.
func TestFailover_RouteChangesDuringADial(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.gateway(t, "gw-2", "eu-2").answer(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	dead, err := network.Network{}.UDP(&net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	testutil.Must(t, err)
	defer func() { _ = dead.Close() }()
	w.list(regions.Gateway{ID: "gw-1", Cell: "eu-1", LinkAddr: dead.LocalAddr().String(), APIAddr: dead.LocalAddr().String()})
	e := w.edge(t)
	s := w.connect(t, e, "U1", "")
	_, _, err = dead.ReadFrom(make([]byte, 2048)) // the edge is dialing
	testutil.Must(t, err)
	defer time.AfterFunc(100*time.Millisecond, func() { w.table.Prefer(topology.Route{Workspace: "W1", Cell: "eu-2", Epoch: 2}) }).Stop()

	if r := w.request(t, e, http.MethodGet, "/api/v1/channels", "", "Authorization", "Bearer "+w.token(t, "U1")); r.code != http.StatusNoContent {
		t.Errorf("the request returned %d %s", r.code, r.body)
	}
	s.read()
}

// severable is a UDP socket whose outgoing packets are lost while cut is set.
type severable struct {
	net.PacketConn
	cut *atomic.Bool
}

func (s severable) WriteTo(b []byte, to net.Addr) (int, error) {
	if s.cut.Load() {
		return len(b), nil
	}
	return s.PacketConn.WriteTo(b, to)
}

func severableNetwork(cut *atomic.Bool) network.Network {
	return network.Network{Packets: func(addr *net.UDPAddr) (net.PacketConn, error) {
		c, err := network.Network{}.UDP(addr)
		return severable{c, cut}, err
	}}
}

// relayEdge starts an edge in a third region that relays for the others, and returns its address.
func (w *world) relayEdge(t *testing.T, via network.Network) string {
	t.Helper()
	port, err := freeport.Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	addr := "127.0.0.1:" + strconv.Itoa(port)
	w.now.Cells = []regions.Cell{{ID: "eu-1", Region: "us"}}
	w.now.Edges = append(w.now.Edges, regions.Edge{ID: "ap-edge-1", Region: "ap", RelayAddr: addr})
	w.list()
	w.edge(t, func(c *edge.Config) { c.ID, c.Region, c.RelayListen, c.Net = "ap-edge-1", "ap", addr, via })
	return addr
}

func TestRelay_CarriesSocketsAndRequestsUntilTheDirectPathReturns(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.quick = true
	g := w.gateway(t, "gw-1", "eu-1")
	g.answer(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	var cut, relayCut atomic.Bool
	w.relayEdge(t, severableNetwork(&relayCut))
	e := w.edge(t, func(c *edge.Config) { c.Net, c.DirectEvery = severableNetwork(&cut), 200*time.Millisecond })
	s, _ := w.open(t, e, g, "U1")
	expectService := func(opens, rev int) {
		t.Helper()
		for began := time.Now(); len(all[frame.Open](g)) < opens; <-time.After(10 * time.Millisecond) {
			if time.Since(began) > 5*patience {
				t.Fatalf("the session was not opened %d times", opens)
			}
		}
		session := all[frame.Open](g)[opens-1].Session
		head := topology.Rev(rev - 1)
		g.onC1(frame.GroupOpen{Group: 1, Workspace: "W1", Channel: "C1", Rev: head}, frame.Join{Group: 1, Rev: head, Sessions: []topology.SessionID{session}}, groupFrame(rev))
		s.message(rev)
		if r := w.request(t, e, http.MethodGet, "/api/v1/channels", "", "Authorization", "Bearer "+w.token(t, "U1")); r.code != http.StatusNoContent {
			t.Fatalf("the request returned %d %s", r.code, r.body)
		}
	}
	expectService(1, 11)
	cut.Store(true)
	expectService(2, 12)
	cut.Store(false)
	expectService(3, 13)
	relayCut.Store(true) // the edge no longer depends on the relay
	g.onC1(groupFrame(14))
	s.message(14)
}

func TestRelay_IsNotChosenAfterAnErrorFromTheGateway(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	g.answer(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	w.relayEdge(t, network.Network{})
	log := w.recordLog()
	e := w.edge(t)
	if r := w.request(t, e, http.MethodPost, "/api/v1/channels", "{}", "Authorization", "Bearer "+w.token(t, "U1")); r.code < 500 {
		t.Fatalf("the aborted request returned %d %s", r.code, r.body)
	}
	w.open(t, e, g, "U1")
	testutil.Eventually(t, "the link is logged", func() bool { return strings.Contains(log.String(), "relayed=") })
	if !strings.Contains(log.String(), "relayed=false") {
		t.Errorf("the edge has left a direct path that works:\n%s", log)
	}
}

func TestRelay_IsNotDialedAgainAfterItsLinkDies(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.quick = true
	g := w.gateway(t, "gw-1", "eu-1")
	var cut, relayCut atomic.Bool
	w.relayEdge(t, severableNetwork(&relayCut))
	log := w.recordLog()
	cut.Store(true)
	w.connect(t, w.edge(t, func(c *edge.Config) { c.Net, c.DirectEvery = severableNetwork(&cut), time.Hour }), "U1", "")
	testutil.Eventually(t, "the session is opened through the relay", func() bool { return len(all[frame.Open](g)) > 0 })
	cut.Store(false)
	before := len(log.String())
	relayCut.Store(true)
	testutil.Eventually(t, "the link is direct", func() bool { return strings.Contains(log.String()[before:], "relayed=false") })
	if after := log.String()[before:]; strings.Contains(after, "failed to connect") {
		t.Errorf("the edge has waited for the dead relay:\n%s", after)
	}
}

func TestRelay_ServesOnlyEdgesAndReachesOnlyGateways(t *testing.T) {
	w := newWorld(t)
	addr := w.relayEdge(t, network.Network{})
	listen := func() net.PacketConn {
		c, err := network.Network{}.UDP(&net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	gateway, other := listen(), listen()
	w.list(regions.Gateway{ID: "gw-1", Cell: "eu-1", LinkAddr: gateway.LocalAddr().String()})
	send := func(role pki.Role, to net.PacketConn, text string) net.PacketConn {
		c, err := relay.Through(network.Network{}, w.issue(t, role, "sender").Client(pki.RoleEdge), addr, to.LocalAddr().String()).UDP(nil)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		_, _ = c.WriteTo([]byte(text), to.LocalAddr()) // fails if the relay has already refused
		return c
	}
	b := make([]byte, 64)
	for _, refused := range []net.PacketConn{send(pki.RoleGateway, gateway, "wrong role"), send(pki.RoleEdge, other, "not a gateway")} {
		if _, _, err := refused.ReadFrom(b); err == nil {
			t.Error("the relay kept a tunnel open that it should refuse")
		}
	}
	send(pki.RoleEdge, gateway, "allowed")
	_ = gateway.SetReadDeadline(time.Now().Add(patience))
	if n, _, err := gateway.ReadFrom(b); err != nil || string(b[:n]) != "allowed" {
		t.Errorf("the gateway received %q, %v; want only the edge's packet", b[:n], err)
	}
	_ = other.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
	if n, _, err := other.ReadFrom(b); err == nil {
		t.Errorf("the relay sent %q to an address that is not a gateway's", b[:n])
	}
}
