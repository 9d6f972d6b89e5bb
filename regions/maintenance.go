package regions

import (
	"context"
	"errors"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"parley/internal/problem"
)

// Condition is how full a region's etcd is.
type Condition struct {
	Bytes int64 // of the largest member's file
	Used  int64 // of those: the rest is free for what is written next
	// Full: etcd has reached its quota, and takes no writes and no leases until it was
	// compacted and defragmented and its alarm disarmed.
	Full bool
}

// statusTimeout bounds the look at one member.
const statusTimeout = time.Second

// noSpace is how etcd names the alarm.
const noSpace = "NOSPACE"

// Condition asks each member; those that don't answer are left out.
func (p *Publisher) Condition(ctx context.Context) (c Condition, err error) {
	responded := false
	for _, member := range p.client.endpoints {
		ctx, cancel := context.WithTimeout(ctx, statusTimeout)
		resp, failed := p.client.current().Status(ctx, member)
		cancel()
		if failed != nil {
			err = failed
			continue
		}
		responded = true
		if resp.DbSize > c.Bytes {
			c.Bytes, c.Used = resp.DbSize, resp.DbSizeInUse
		}
		for _, alarm := range resp.Errors {
			c.Full = c.Full || strings.Contains(alarm, noSpace)
		}
	}
	if !responded {
		return c, problem.Wrap(err, problem.Unavailable, "region %s's etcd does not say how it is", p.region)
	}
	return c, nil
}

// Compact drops what was overwritten up to a revision (0: nothing), and gives the present one: that is
// for the next call, so that who reads or follows the registry finds what has happened
// meanwhile. etcd does so by itself only if it is told to.
func (p *Publisher) Compact(ctx context.Context, upTo int64) (now int64, err error) {
	if now, err = p.revision(ctx); err != nil || upTo == 0 || upTo > now { // it went back to a backup
		return now, err
	}
	ctx, cancel := context.WithTimeout(ctx, syncRequestTimeout)
	defer cancel()
	via := p.client.current()
	_, err = via.Compact(ctx, upTo)
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) { // that has been done
		return upTo, p.writeError(p.client.checkTimeout(via, err))
	}
	return now, nil
}
