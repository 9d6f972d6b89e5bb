package drill

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"parley/chaos/fault"
	"parley/chaos/report"
	"parley/internal/sleep"
)

// block drops the packets between a cell's gateways and the clients that blocks selects. The returned
// function ends that and returns the number of dropped packets.
func (w *cluster) block(c cell, blocks func(netip.AddrPort) bool) (unblock func() int64) {
	for _, g := range c.gateways {
		w.relays[g.id].Block(blocks)
	}
	return func() (dropped int64) {
		for _, g := range c.gateways {
			dropped += w.relays[g.id].Block(nil)
		}
		return dropped
	}
}

// sentBy returns a function that reports whether an address belongs to one of the named processes.
func (w *cluster) sentBy(names ...string) func(netip.AddrPort) bool {
	return func(from netip.AddrPort) bool {
		return slices.ContainsFunc(names, func(name string) bool { return w.Node(name).HasUDPPort(from.Port()) })
	}
}

// isolateFirstRegion cuts off the first region's cell, edge and etcd from all other processes. heal fails
// if the partition dropped nothing on one of its paths.
func (w *cluster) isolateFirstRegion() (heal func() error) {
	r := w.regions[0]
	inside, etcd := w.sentBy(string(r.cell.id), string(r.edge.id)), w.proxies[r.etcd[0].Name]
	etcd.Set(fault.StreamFaults{Cut: true})
	inbound := w.block(r.cell, func(from netip.AddrPort) bool { return !inside(from) })
	toStandby, toThird := w.block(w.standbyCell(), inside), w.block(w.controlRegion().cell, inside)
	return func() error {
		toThird()
		if in, out, held := inbound(), toStandby(), etcd.Set(fault.StreamFaults{}); in == 0 || out == 0 || held == 0 {
			return fmt.Errorf("the partition is incomplete: it dropped %d packets to the primary and %d to the standby, and held %d to etcd", in, out, held)
		}
		return nil
	}
}

const (
	formerPrimaryWait = 3 * time.Second  // how long the drill offers a request to a partitioned former primary
	promisedLease     = 10 * time.Second // how long the manual allows such a primary to serve reads
)

// partitionPrimary isolates the primary together with an edge. After the failover, users of the other edge
// can post. The former primary must acknowledge nothing, and must refuse reads once its lease has expired.
func partitionPrimary(ctx context.Context, w *cluster) error {
	f, err := w.beginFailover(ctx)
	if err != nil {
		return err
	}
	heal := w.isolateFirstRegion()
	leaseEnds := time.Now().Add(promisedLease)
	if err = f.waitAndNote(ctx); err == nil {
		err = w.useBothSides(ctx, leaseEnds)
	}
	if err := errors.Join(err, heal()); err != nil {
		return err
	}
	if err := w.postThrough(ctx, w.regions[0].edge, opTimeout); err != nil {
		return err
	}
	f.record(time.Now())
	return w.proveStandby(ctx)
}

// useBothSides sends requests to both sides of the partition, and verifies that only the new primary serves them.
func (w *cluster) useBothSides(ctx context.Context, leaseEnds time.Time) error {
	if err := w.postThrough(ctx, w.regions[1].edge, opTimeout); err != nil {
		return err
	}
	if w.postThrough(ctx, w.regions[0].edge, formerPrimaryWait) == nil {
		w.reportViolation("fence", false, "a post through %s was acked, although that edge can reach only the former primary", targetEdge)
	}
	if err := sleep.For(ctx, time.Until(leaseEnds)); err != nil {
		return err
	}
	c, p, err := w.client(0)
	if err != nil {
		return err
	}
	defer c.Close()
	limited, cancel := context.WithTimeout(ctx, formerPrimaryWait)
	defer cancel()
	if _, err := c.Before(limited, p.Channels[0], "", 1); err == nil {
		w.reportViolation("fence", false, "the former primary served a read through %s after its lease had expired", targetEdge)
	}
	return ctx.Err()
}

// relayThroughThirdRegion drops all packets between the second region's edge and the swarm's cell.
func relayThroughThirdRegion(ctx context.Context, w *cluster) error {
	e, began := w.regions[1].edge, time.Now()
	unblock := w.block(w.targetCell(), w.sentBy(string(e.id)))
	err := w.waitForRelayed(ctx, e, gatewaysPerCell)
	if err == nil {
		w.reportNote("relaying after %s", report.Duration(time.Since(began)))
		err = errors.Join(w.postThrough(ctx, e, opTimeout), sleep.For(ctx, w.scaled(2*outageTail)))
	}
	if dropped := unblock(); err == nil && dropped == 0 {
		err = fmt.Errorf("no packet of %s was dropped", e.id)
	}
	if err != nil {
		return err
	}
	return w.waitForRelayed(ctx, e, 0)
}

// waitForRelayed waits until an edge reaches n gateways through a relay.
func (w *cluster) waitForRelayed(ctx context.Context, e edge, n int) error {
	const metric = "parley_edge_relayed_gateways"
	return eventually(ctx, fmt.Sprintf("wait for %s of %s to be %d", metric, e.id, n), func() error {
		b, err := w.call(ctx, http.MethodGet, string(e.id), "/metrics", nil)
		for line := range strings.Lines(string(b)) {
			if strings.HasPrefix(line, metric) && strings.HasSuffix(line, fmt.Sprintf(" %d\n", n)) {
				return nil
			}
		}
		return errors.Join(err, errors.New("it has another value"))
	})
}
