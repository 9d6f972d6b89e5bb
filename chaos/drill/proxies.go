package drill

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"parley/app/roles"
	"parley/chaos/fault"
	"parley/internal/sleep"
)

// engineProxy is a way through this process to a node of an engine.
type engineProxy struct{ node, target, listen string }

// engineProxies are the ways to all nodes of a cell's engines, named as tools/engines names
// them.
func (p ports) engineProxies(e roles.Engines) (out []engineProxy) {
	add := func(engine string, addrs ...string) {
		for i, addr := range addrs {
			out = append(out, engineProxy{fmt.Sprintf("%s-%d", engine, i+1), addr, p.TCP()})
		}
	}
	host := func(addr, port string) string {
		u, err := url.Parse(addr)
		if err != nil {
			p.Err = errors.Join(p.Err, err)
			return ""
		}
		if u.Port() == "" {
			return net.JoinHostPort(u.Hostname(), port)
		}
		return u.Host
	}
	add("cassandra", e.Cassandra.Hosts...)
	add("kafka", e.Kafka.Brokers...)
	add("redis", e.Redis.Addrs...)
	add("postgres", host(e.Postgres.URL, "5432"))
	for _, addr := range e.Elasticsearch.Addresses {
		add("elasticsearch", host(addr, "9200"))
	}
	return out
}

// proxiesFor are those to an engine, or to one node of it.
func (w *cluster) proxiesFor(target string) (out []*fault.Wire) {
	for node, to := range w.proxies {
		if node == target || strings.HasPrefix(node, target+"-") {
			out = append(out, to)
		}
	}
	return out
}

// addedLatency is how much later a slow engine answers.
const addedLatency = 500 * time.Millisecond

// budget is what a spell may cost: p99 and longest pause.
type budget struct{ p99, max time.Duration }

// engineNetworkDrills are the drills of slow and broken networks between the target's
// processes and one of its engines, all its nodes at once. An engine that can't be
// heard is one that stands still; for the rest:
//
//   - Behind a slow Cassandra a turn of posts takes three half seconds: it is written, waits
//     until the read of the fence that is under way is over, and for its own; and a post
//     may come when another turn has just begun. That makes 3 s. Behind a slow Postgres a
//     fresh look at a membership takes a few answers.
//   - Resets cost no more than the loss of a node or server that comes back: what was
//     under way is made again on another connection.
func engineNetworkDrills() (out []Drill) {
	const second = time.Second
	for _, e := range []struct {
		name, title               string
		slow, resets, unreachable budget
	}{
		{"cassandra", "Cassandra", budget{4 * second, 5 * second}, budget{2 * second, 5 * second}, budget{hangDuration + 5*second, hangDuration + 5*second}},
		{"kafka", "Kafka", budget{2 * second, 2 * second}, budget{2 * second, 2 * second}, budget{2 * second, 2 * second}},
		{"redis", "Redis", budget{2 * second, 4 * second}, budget{5 * second, 12 * second}, budget{5 * second, 12 * second}},
		{"postgres", "Postgres", budget{2 * second, 3 * second}, budget{2 * second, 3 * second}, budget{postgresHangBudget, 6 * second}},
		{"elasticsearch", "Elasticsearch", budget{2 * second, 2 * second}, budget{2 * second, 2 * second}, budget{2 * second, 2 * second}},
	} {
		for _, s := range []struct {
			name, title string
			faults      fault.Weather
			duration    time.Duration
			budget      budget
		}{
			{"slow", "each answer of %s comes 500 ms later", fault.Weather{Delay: addedLatency}, outageDuration, e.slow},
			{"resets", "1 %% of the packets between the cell and %s meet a reset", fault.Weather{Reset: 0.01}, outageDuration, e.resets},
			{"blackhole", "nothing passes between the cell and %s for 30 s", fault.Weather{Cut: true}, hangDuration, e.unreachable},
		} {
			out = append(out, Drill{
				Name: e.name + "-" + s.name, Title: fmt.Sprintf(s.title, e.title), P99: s.budget.p99, Max: s.budget.max,
				Do: func(ctx context.Context, w *cluster) error {
					do := func() error { return w.injectNetworkFaults(ctx, e.name, s.faults, s.duration) }
					if e.name == "elasticsearch" {
						return w.searchDuring(ctx, s.faults.Cut, do)
					}
					return do()
				},
			})
		}
	}
	return out
}

// injectNetworkFaults lets the wires to an engine have weather for a while.
func (w *cluster) injectNetworkFaults(ctx context.Context, engine string, faults fault.Weather, d time.Duration) error {
	proxies := w.proxiesFor(engine)
	for _, to := range proxies {
		to.Set(faults)
	}
	err := sleep.For(ctx, w.outageLength(d))
	affected := int64(0)
	for _, to := range proxies {
		affected += to.Set(fault.Weather{})
	}
	if err == nil && affected == 0 {
		err = fmt.Errorf("nothing on its way to or from %s met the weather", engine)
	}
	return err
}
