//go:build e2e

package testcluster_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"parley/client"
	"parley/internal/problem"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/internal/wire/chat"
)

// newNetwork skips the test if this host cannot create a network. When the test ends, it checks that
// the host has the same interfaces as before.
func newNetwork(t *testing.T) (_ *testcluster.Network, addMachine func(mtu int) *testcluster.Machine) {
	t.Helper()
	before := fmt.Sprint(net.Interfaces())
	network, err := testcluster.NewNetwork(t.Context())
	if problem.Is(err, problem.Unsupported) {
		t.Skip(err)
	}
	testutil.Must(t, err)
	t.Cleanup(func() {
		if after := fmt.Sprint(net.Interfaces()); after != before {
			t.Errorf("the host's interfaces changed from %s to %s", before, after)
		}
		testutil.Must(t, network.Close())
	})
	return network, func(mtu int) *testcluster.Machine {
		m, err := network.AddMachine(t.Context(), mtu)
		testutil.Must(t, err)
		return m
	}
}

const (
	receiverPort = ":7000"
	headerBytes  = 28 // IPv4 and UDP
)

// TestMain acts as a receiver if its first argument says so. The receiver prints <> when it listens,
// and then the text of each datagram in angle brackets. It can also run holdFrozenDisk.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "frozen-disk" {
		panic(holdFrozenDisk(os.Args[2]))
	}
	if len(os.Args) < 3 || os.Args[1] != "receiver" {
		os.Exit(m.Run())
	}
	conn, err := net.ListenPacket("udp", os.Args[2])
	for buf, n := make([]byte, 1<<16), 0; err == nil; n, _, err = conn.ReadFrom(buf) {
		fmt.Fprintf(os.Stdout, "<%s>\n", strings.TrimSpace(string(buf[:n])))
	}
	panic(err)
}

// startReceiver starts a receiver process on a machine.
func startReceiver(t *testing.T, on *testcluster.Machine) *testcluster.Node {
	t.Helper()
	n := clustertest.New(t, testcluster.Config{Binary: os.Args[0], Machine: func(string) *testcluster.Machine { return on }}).AddControl("receiver")
	n.Command = []string{os.Args[0], "receiver", on.IP + receiverPort}
	testutil.Must(t, n.Launch())
	testutil.Eventually(t, "the receiver listens", func() bool { return received(n, "") })
	return n
}

func received(n *testcluster.Node, text string) bool {
	return strings.Contains(n.Output(), "<"+text+">")
}

// send sends text in an IP packet of the given size.
func send(t *testing.T, from *testcluster.Machine, to *testcluster.Node, text string, size int) {
	t.Helper()
	conn, err := from.Dial(t.Context(), "udp", to.Machine.IP+receiverPort)
	testutil.Must(t, err)
	defer func() { _ = conn.Close() }()
	_, err = fmt.Fprintf(conn, "%-*s", size-headerBytes, text)
	testutil.Must(t, err)
}

// deliver sends text until it arrives.
func deliver(t *testing.T, from *testcluster.Machine, to *testcluster.Node, text string, size int) {
	t.Helper()
	testutil.Eventually(t, text+" arrives", func() bool { send(t, from, to, text, size); return received(to, text) })
}

func TestNetwork_MTU(t *testing.T) {
	t.Parallel()
	network, addMachine := newNetwork(t)
	wide, narrow := startReceiver(t, addMachine(1500)), startReceiver(t, addMachine(1280))
	link, err := testcluster.CLI{Binary: "ip", Machine: narrow.Machine}.Run(t.Context(), "link", "show", "eth0")
	if err != nil || !strings.Contains(link.Stdout, " mtu 1280 ") {
		t.Errorf("the machine's link is %q, %v; want MTU 1280", link.Stdout, err)
	}
	deliver(t, wide.Machine, narrow, "fits", 1280)
	send(t, wide.Machine, narrow, "too large", 1300)
	deliver(t, wide.Machine, narrow, "later", 100)
	if received(narrow, "too large") {
		t.Error("a packet of 1,300 bytes crossed a link with MTU 1280")
	}
	deliver(t, narrow.Machine, wide, "fragmented by the sender", 1500)

	if _, err := network.AddMachine(t.Context(), 0); !problem.Is(err, problem.Invalid) {
		t.Errorf("MTU 0: got %v, want an invalid argument", err)
	}
}

func TestNetwork_LatencyAndLoss(t *testing.T) {
	const roundTrip, sent = 400 * time.Millisecond, 200
	network, addMachine := newNetwork(t)
	a, b := addMachine(1500), addMachine(1500)
	receiver := startReceiver(t, b)
	err := network.AddLatency(t.Context(), a, b, roundTrip)
	if problem.Is(err, problem.Unsupported) {
		t.Skip(err)
	}
	testutil.Must(t, err)
	began := time.Now()
	if deliver(t, a, receiver, "delayed", 1500); time.Since(began) < roundTrip/2 {
		t.Errorf("a packet arrived after %s", time.Since(began))
	}

	testutil.Must(t, network.SetLoss(t.Context(), 50))
	for range sent {
		send(t, a, receiver, "lossy", 100)
	}
	deliver(t, a, receiver, "last", 100)
	if n := strings.Count(receiver.Output(), "<lossy>"); n == 0 || n > sent*3/4 {
		t.Errorf("%d of %d packets arrived at a loss of 50 %%", n, sent)
	}
}

func TestNetwork_ChangeSourceAddress(t *testing.T) {
	t.Parallel()
	network, addMachine := newNetwork(t)
	a, b := startReceiver(t, addMachine(1500)), startReceiver(t, addMachine(1500))
	source, err := network.ChangeSourceAddress(t.Context(), a.Machine)
	testutil.Must(t, err)
	conn, err := a.Machine.Dial(t.Context(), "udp", b.Machine.IP+receiverPort)
	testutil.Must(t, err)
	testutil.CloseAtEnd(t, conn)
	if got, _, _ := net.SplitHostPort(conn.LocalAddr().String()); got != source || got == a.Machine.IP {
		t.Errorf("machine %s connects from %s, want the new address %s", a.Machine.IP, got, source)
	}
	deliver(t, a.Machine, b, "from the new address", 100)
	deliver(t, b.Machine, a, "to the listener", 100)
}

func TestNetwork_PartitionAndHeal(t *testing.T) {
	t.Parallel()
	network, addMachine := newNetwork(t)
	a, b, c := startReceiver(t, addMachine(1500)), startReceiver(t, addMachine(1500)), startReceiver(t, addMachine(1500))
	// check sends a datagram on every path, then heals the network, and compares the paths that lost theirs.
	check := func(phase, wantLost string) {
		t.Helper()
		nodes := map[rune]*testcluster.Node{'a': a, 'b': b, 'c': c}
		paths := [][2]rune{{'a', 'b'}, {'a', 'c'}, {'b', 'a'}, {'b', 'c'}, {'c', 'a'}, {'c', 'b'}}
		for _, p := range paths {
			if path := string(p[:]); strings.Contains(wantLost, path) {
				send(t, nodes[p[0]].Machine, nodes[p[1]], phase+" "+path, 100)
			} else {
				deliver(t, nodes[p[0]].Machine, nodes[p[1]], phase+" "+path, 100)
			}
		}
		testutil.Must(t, network.Heal(t.Context()))
		for _, p := range paths {
			path, to := string(p[:]), nodes[p[1]]
			deliver(t, nodes[p[0]].Machine, to, "healed after "+phase+" "+path, 100)
			if strings.Contains(wantLost, path) && received(to, phase+" "+path) {
				t.Errorf("%s: the path %s was not blocked", phase, path)
			}
		}
	}
	check("connected", "")
	testutil.Must(t, network.Partition(t.Context(), a.Machine))
	check("partition", "ab ac ba ca")
	testutil.Must(t, network.Block(t.Context(), []*testcluster.Machine{b.Machine}, []*testcluster.Machine{c.Machine}))
	check("one direction", "bc")

	if err := network.Partition(t.Context(), testcluster.LoopbackMachine("127.0.0.1")); !problem.Is(err, problem.Invalid) {
		t.Errorf("a machine outside the network: got %v, want an invalid argument", err)
	}
}

// TestNetwork_Cluster runs each role on its own machine. Posts fail while the cell is cut off.
func TestNetwork_Cluster(t *testing.T) {
	t.Parallel()
	const mtu = 1400
	network, addMachine := newNetwork(t)
	desktop := addMachine(mtu)
	c := clustertest.New(t, testcluster.Config{Machine: func(string) *testcluster.Machine { return addMachine(mtu) }, Operator: desktop})
	c.AddEtcdCluster("eu", 1, nil)
	c.AddControlPlane(1)
	cell, edge := c.AddCell("eu", "eu-1"), c.AddEdge("eu", "eu-edge-1", 0)
	testutil.Must(t, c.Boot(t.Context()))

	operator := clustertest.NewCommands(t, c.CLI)
	operator.Eventually("workspace", "create", "--slug", "acme", "--region", "eu")
	operator.Eventually("user", "create", "ann", "--workspace", "acme")
	token := strings.TrimSpace(operator.Parley("workspace", "token", "acme", "--user", "ann").Stdout)
	ann, err := client.New(client.Config{URL: edge.URL(), Token: token, Dial: desktop.Dial})
	testutil.Must(t, err)
	defer ann.Close()
	channel, err := ann.CreateChannel(t.Context(), chat.CreateChannelRequest{Name: "team"})
	testutil.Must(t, err)
	posts := func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		_, err := ann.Post(ctx, channel.ID, chat.PostRequest{Text: strings.Repeat("several packets ", 500)})
		return err == nil
	}
	testutil.Eventually(t, "ann can post", posts)
	testutil.Must(t, network.Partition(t.Context(), cell.Machine))
	if posts() {
		t.Error("a post succeeded while the cell was cut off")
	}
	testutil.Must(t, network.Heal(t.Context()))
	testutil.Eventually(t, "ann can post again", posts)
}
