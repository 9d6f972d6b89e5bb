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

// engineProxy describes a TCP proxy in this process that forwards to one engine node.
type engineProxy struct{ node, target, listen string }

// engineProxies allocates a proxy address for each engine node of a cell. Node names match those in
// tools/engines.
func (l *layout) engineProxies(e roles.Engines) (out []engineProxy, errs error) {
	add := func(engine string, addrs ...string) {
		for i, addr := range addrs {
			out = append(out, engineProxy{fmt.Sprintf("%s-%d", engine, i+1), addr, l.FreeAddr()})
		}
	}
	host := func(addr, port string) string {
		u, err := url.Parse(addr)
		if err != nil {
			errs = errors.Join(errs, err)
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
	return out, errs
}

// proxiesFor returns the proxies of an engine, or of one of its nodes.
func (w *cluster) proxiesFor(target string) (out []*fault.Wire) {
	for node, to := range w.proxies {
		if node == target || strings.HasPrefix(node, target+"-") {
			out = append(out, to)
		}
	}
	return out
}

// addedLatency is the response delay of a slow engine.
const addedLatency = 500 * time.Millisecond

// budget limits the p99 and maximum client pause during a network fault.
type budget struct{ p99, max time.Duration }

// engineNetworkDrills returns the drills that degrade the network between the target cell and all
// nodes of one engine. An unreachable engine is budgeted like a hung one. The other budgets are
// derived as follows:
//
//   - With slow Cassandra, a group commit takes three 500 ms round trips: the write, the fence read
//     already in flight, and its own fence read. A post may also arrive just after another group
//     commit has begun, for a total of 3 s. With slow Postgres, an uncached membership lookup takes
//     a few round trips.
//   - Resets cost no more than a restart of a node or server, because requests in flight are retried
//     on another connection.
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
			faults      fault.StreamFaults
			duration    time.Duration
			budget      budget
		}{
			{"slow", "every response from %s is delayed by 500 ms", fault.StreamFaults{Delay: addedLatency}, outageDuration, e.slow},
			{"resets", "1 %% of the packets between the cell and %s trigger a connection reset", fault.StreamFaults{Reset: 0.01}, outageDuration, e.resets},
			{"blackhole", "all traffic between the cell and %s is dropped for 30 s", fault.StreamFaults{Cut: true}, hangDuration, e.unreachable},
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

// maxFaultPeriods limits the repetitions of a network fault. Under a light load, one period of random resets may hit no packet.
const maxFaultPeriods = 8

// injectNetworkFaults applies faults to an engine's proxies for periods of length d, until they have affected traffic.
func (w *cluster) injectNetworkFaults(ctx context.Context, engine string, faults fault.StreamFaults, d time.Duration) error {
	proxies := w.proxiesFor(engine)
	for range maxFaultPeriods {
		for _, to := range proxies {
			to.Set(faults)
		}
		err := sleep.For(ctx, w.outageLength(d))
		affected := int64(0)
		for _, to := range proxies {
			affected += to.Set(fault.StreamFaults{})
		}
		if err != nil || affected > 0 {
			return err
		}
	}
	return fmt.Errorf("the injected network fault affected no traffic to or from %s", engine)
}
