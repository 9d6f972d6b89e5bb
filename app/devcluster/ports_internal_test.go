package devcluster

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"parley/app/oneprocess"
	"parley/internal/problem"
)

// small returns the config of a single-region cluster. It uses one port for the edge, six for
// control nodes, two for etcd and two for the gateway.
func small(t *testing.T, base int, given bool) Config {
	t.Helper()
	c := Default()
	c.Regions, c.Cells, c.Gateways, c.Data, c.PortBase, c.PortBaseGiven = c.Regions[:1], 1, 1, t.TempDir(), base, given
	return c
}

const smallPorts = 11

// freeBase returns the first of n consecutive ports that are free for both TCP and UDP.
func freeBase(t *testing.T, n int) int {
	t.Helper()
	for base := 20_000; base < 60_000; base += n {
		ok := true
		for port := base; ok && port < base+n; port++ {
			addr := net.JoinHostPort(loopback, strconv.Itoa(port))
			ok = tryBind(t.Context(), listener{network: "tcp", addr: addr}) == nil && tryBind(t.Context(), listener{network: "udp", addr: addr}) == nil
		}
		if ok {
			return base
		}
	}
	t.Fatal("no free ports")
	return 0
}

// TestPorts_AnotherBaseResolvesAConflict checks that changing --port-base, as the error suggests,
// resolves a conflict on any port.
func TestPorts_AnotherBaseResolvesAConflict(t *testing.T) {
	quiet := slog.New(slog.DiscardHandler)
	for name, c := range map[string]struct {
		network string
		at      int
	}{"edge": {"tcp", 0}, "control": {"tcp", 2}, "raft": {"tcp", 5}, "etcd": {"tcp", 7}, "gateway": {"udp", smallPorts - 1}} {
		t.Run(name, func(t *testing.T) {
			base := freeBase(t, 2*smallPorts)
			addr := net.JoinHostPort(loopback, strconv.Itoa(base+c.at))
			defer occupy(t, c.network, addr)()
			conf := small(t, base, false)
			_, err := newPlan(t.Context(), conf, quiet)
			if !problem.Is(err, problem.Conflict) || !strings.Contains(problem.Show(err), addr) || !strings.Contains(problem.Show(err), "Use a different --port-base") {
				t.Fatalf("got %v", err)
			}
			if _, err := os.Stat(filepath.Join(conf.Data, portsFile)); err == nil {
				t.Error("ports file was written despite the conflict")
			}
			conf.PortBase, conf.PortBaseGiven = base+smallPorts, true
			if _, err := newPlan(t.Context(), conf, quiet); err != nil {
				t.Error(err)
			}
		})
	}
}

func occupy(t *testing.T, network, addr string) (end func()) {
	t.Helper()
	if network == "udp" {
		c, err := new(net.ListenConfig).ListenPacket(t.Context(), network, addr)
		if err != nil {
			t.Fatal(err)
		}
		return func() { _ = c.Close() }
	}
	l, err := new(net.ListenConfig).Listen(t.Context(), network, addr)
	if err != nil {
		t.Fatal(err)
	}
	return func() { _ = l.Close() }
}

// TestPorts_ChangeOnlyWithAnotherBase checks that a restart reuses its ports unless the user passes
// a different base. Ports stored by the control plane never change, so a conflict on one is an
// error.
func TestPorts_ChangeOnlyWithAnotherBase(t *testing.T) {
	base := freeBase(t, 2*smallPorts)
	conf := small(t, base, false)
	var notes bytes.Buffer
	log := slog.New(slog.NewTextHandler(&notes, nil))
	plan := func(edge, raft, etcd int) {
		t.Helper()
		p, err := newPlan(t.Context(), conf, log)
		if err != nil {
			t.Fatal(err)
		}
		at := func(port int) string { return net.JoinHostPort(loopback, strconv.Itoa(port)) }
		if e, r, k := p.regions[0].edges[0].addr, p.control[0].raft, p.regions[0].etcdClient; e != at(edge) || r != at(raft) || k != at(etcd) {
			t.Errorf("edge at %s, Raft at %s, etcd at %s; want %d, %d and %d", e, r, k, edge, raft, etcd)
		}
	}
	plan(base, base+4, base+7)
	conf.PortBase = 8400 // the default, not set explicitly
	plan(base, base+4, base+7)
	conf.PortBase, conf.PortBaseGiven = base, true
	plan(base, base+4, base+7)
	if notes.Len() > 0 {
		t.Errorf("unexpected log output with unchanged ports: %s", &notes)
	}
	if err := os.Mkdir(filepath.Join(conf.Data, "control-1"), 0o700); err != nil {
		t.Fatal(err)
	}
	conf.PortBase = base + smallPorts
	plan(base+smallPorts, base+4, base+7)
	if !strings.Contains(notes.String(), "--port-base changed; reassigning") {
		t.Errorf("port reassignment was not logged: %s", &notes)
	}
	conf.PortBaseGiven = false
	plan(base+smallPorts, base+4, base+7)
	defer occupy(t, "tcp", net.JoinHostPort(loopback, strconv.Itoa(base+4)))()
	if _, err := newPlan(t.Context(), conf, log); !problem.Is(err, problem.Conflict) || !strings.Contains(problem.Show(err), "use a different --data") {
		t.Errorf("got %v", err)
	}
}

// TestPorts_AddsRelaysToSavedPorts checks that a data directory without relay ports keeps its other
// ports.
func TestPorts_AddsRelaysToSavedPorts(t *testing.T) {
	conf := small(t, freeBase(t, 2*smallPorts), false)
	conf.Regions = Default().Regions
	file := filepath.Join(conf.Data, portsFile)
	start := func() (saved map[string]int) {
		t.Helper()
		if _, err := newPlan(t.Context(), conf, slog.New(slog.DiscardHandler)); err != nil {
			t.Fatal(err)
		}
		b, err := os.ReadFile(file)
		if err == nil {
			err = json.Unmarshal(b, &saved)
		}
		if err != nil {
			t.Fatal(err)
		}
		return saved
	}
	want := start()
	old := maps.Clone(want)
	maps.DeleteFunc(old, func(name string, _ int) bool { return strings.HasSuffix(name, "/relay") })
	if err := oneprocess.WriteJSON(file, old, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := start(); len(got) != len(old)+2 || !maps.Equal(got, want) {
		t.Errorf("got ports %v, want %v with two relays", got, want)
	}
}

func TestPorts_TooHigh(t *testing.T) {
	conf := small(t, 65_000, true)
	conf.Regions, conf.Cells, conf.Gateways = Default().Regions, 8, 8
	for range 5 {
		conf.Regions = append(conf.Regions, "r"+conf.Regions[len(conf.Regions)-1])
	}
	if _, err := newPlan(t.Context(), conf, slog.New(slog.DiscardHandler)); !problem.Is(err, problem.Invalid) || !strings.Contains(problem.Show(err), "port-base") {
		t.Errorf("got %v", err)
	}
}
