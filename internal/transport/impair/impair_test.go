package impair_test

import (
	"io"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"parley/internal/testkit/testutil"
	"parley/internal/transport/impair"
)

const envInside = "IMPAIR_TEST_IN_NAMESPACE"

// inNamespace reruns a test in a process with a network of its own. There it returns pairs of IPv4 and IPv6 addresses, and here none.
// A rule affects every socket of that process, so the tests tell the two ends by their addresses.
func inNamespace(t *testing.T) map[netip.Addr]netip.Addr {
	t.Helper()
	if addr := netip.MustParseAddr; os.Getenv(envInside) != "" {
		impair.Enable()
		return map[netip.Addr]netip.Addr{addr("10.9.0.1"): addr("10.9.0.2"), addr("fd09::1"): addr("fd09::2")}
	}
	const setUp = `ip link set lo up && for a in 10.9.0.1 10.9.0.2 fd09::1 fd09::2; do ip address add $a dev lo || exit; done`
	if out, err := exec.CommandContext(t.Context(), "unshare", "--net", "sh", "-c", setUp).CombinedOutput(); err != nil {
		t.Skipf("cannot create a network namespace: %v: %s", err, out)
	}
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "sh", "-c", setUp+` && exec "$@"`, "sh",
		os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), envInside+"=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v:\n%s", err, out)
	}
	return nil
}

func valueOf[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func begin(t *testing.T, r impair.Rule) (end func()) {
	t.Helper()
	if r.Covers == nil {
		r.Covers = func(impair.Socket) bool { return true }
	}
	i := valueOf(impair.Begin(r))
	return func() { testutil.Must(t, i.End()) }
}

type udpSocket interface {
	net.PacketConn
	WriteMsgUDP(b, oob []byte, to *net.UDPAddr) (n, oobn int, err error)
}

func udpAt(t *testing.T, addr netip.Addr) udpSocket {
	t.Helper()
	c, _ := valueOf(impair.ListenUDP(net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 0)))).(udpSocket)
	testutil.CloseAtEnd(t, c)
	return c
}

func send(t *testing.T, from, to udpSocket, text string) {
	t.Helper()
	addr, _ := to.LocalAddr().(*net.UDPAddr)
	_, _, err := from.WriteMsgUDP([]byte(text), nil, addr)
	testutil.Must(t, err)
}

// receive returns the datagrams before the one that says "last".
func receive(t *testing.T, c udpSocket) (all string) {
	t.Helper()
	testutil.Must(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
	for b := make([]byte, 16); ; {
		n, _, err := c.ReadFrom(b)
		if testutil.Must(t, err); string(b[:n]) == "last" {
			return all
		}
		all += string(b[:n])
	}
}

func TestLoss_DropsItsShareExceptFromSomeAddressesUntilItEnds(t *testing.T) {
	for own, other := range inNamespace(t) {
		const sent = 100
		older, spared, lossy := udpAt(t, own), udpAt(t, own), udpAt(t, other)
		end := begin(t, impair.Rule{Loss: 50, Except: []netip.Addr{own}})
		count := func(receiver udpSocket) (fromSpared, fromLossy int) {
			for range sent {
				send(t, spared, receiver, "s")
				send(t, lossy, receiver, "l")
			}
			send(t, spared, receiver, "last")
			got := receive(t, receiver)
			return strings.Count(got, "s"), strings.Count(got, "l")
		}
		newer := udpAt(t, own)
		for _, receiver := range []udpSocket{older, newer} {
			if s, l := count(receiver); s != sent || l < sent/5 || l > sent*4/5 {
				t.Errorf("of %d datagrams each, %d arrived from the excepted address and %d from the other", sent, s, l)
			}
		}
		end()
		if _, l := count(newer); l != sent {
			t.Errorf("%d of %d datagrams arrived after the end", l, sent)
		}
	}
}

func TestMute_DropsTheDatagramsThatAreSent(t *testing.T) {
	for own, other := range inNamespace(t) {
		from, to := udpAt(t, own), udpAt(t, other)
		end := begin(t, impair.Rule{Mute: true})
		send(t, from, to, "muted")
		end()
		if send(t, from, to, "last"); receive(t, to) != "" {
			t.Error("a datagram arrived")
		}
	}
}

func echoAt(t *testing.T, addr netip.Addr) *net.TCPAddr {
	t.Helper()
	l := valueOf(net.ListenTCP("tcp", net.TCPAddrFromAddrPort(netip.AddrPortFrom(addr, 0))))
	testutil.CloseAtEnd(t, l)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() { _, _ = io.Copy(c, c) }() // the client detects a failure
		}
	}()
	at, _ := l.Addr().(*net.TCPAddr)
	return at
}

func readWithin(c net.Conn, timeout time.Duration, bytes int) (string, error) {
	b := make([]byte, bytes)
	_ = c.SetReadDeadline(time.Now().Add(timeout)) // the read fails too
	_, err := io.ReadFull(c, b)
	return string(b), err
}

func TestLoss_StallsOldAndNewConnectionsWithoutBreakingThem(t *testing.T) {
	for own, other := range inNamespace(t) {
		const patience = 200 * time.Millisecond
		server := echoAt(t, other)
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: own.AsSlice()}}
		c := valueOf(impair.Dial(dialer)(t.Context(), "tcp", server.String()))
		testutil.CloseAtEnd(t, c)
		end := begin(t, impair.Rule{Loss: 100, Except: []netip.Addr{own}})
		valueOf(io.WriteString(c, "hello"))
		if _, err := readWithin(c, patience, 5); !os.IsTimeout(err) {
			t.Errorf("reading from an old connection: %v", err)
		}
		dialer.Timeout = patience
		if _, err := impair.Dial(dialer)(t.Context(), "tcp", server.String()); !os.IsTimeout(err) {
			t.Errorf("opening a connection: %v", err)
		}
		end()
		if got, err := readWithin(c, time.Minute, 5); got != "hello" {
			t.Errorf("after the end, read %q, %v", got, err)
		}
	}
}

func TestLatency_DelaysButKeepsTheData(t *testing.T) {
	for own, other := range inNamespace(t) {
		const latency = 50 * time.Millisecond
		from, to := udpAt(t, own), udpAt(t, other)
		c := valueOf(impair.Dial(net.Dialer{})(t.Context(), "tcp", echoAt(t, other).String()))
		testutil.CloseAtEnd(t, c)
		end := begin(t, impair.Rule{Latency: latency})
		began := time.Now()
		for _, text := range []string{"1", "2", "3", "last"} {
			send(t, from, to, text)
		}
		if got := receive(t, to); got != "123" || time.Since(began) < latency {
			t.Errorf("received %q after %s", got, time.Since(began))
		}
		began, sent := time.Now(), strings.Repeat("0123456789", 1000)
		valueOf(io.WriteString(c, sent))
		first, _ := readWithin(c, time.Minute, 7)
		if rest, err := readWithin(c, time.Minute, len(sent)-7); first+rest != sent || time.Since(began) < latency {
			t.Errorf("read other data after %s: %v", time.Since(began), err)
		}
		end()
	}
}
