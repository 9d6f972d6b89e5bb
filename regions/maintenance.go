package regions

import (
	"context"
	"errors"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"parley/internal/problem"
)

// Condition is the storage usage of a region's etcd.
type Condition struct {
	Bytes int64 // size of the largest member's database file
	Used  int64 // bytes in use in that file; the rest is reusable
	// Full is set if etcd has reached its quota. It then rejects writes and new leases until it is
	// compacted and defragmented and its alarm is disarmed.
	Full bool
}

// statusTimeout limits the status request to one member.
const statusTimeout = time.Second

// noSpace is the name of etcd's quota alarm.
const noSpace = "NOSPACE"

// Condition returns etcd's storage usage, ignoring members that do not respond.
func (p *Publisher) Condition(ctx context.Context) (c Condition, err error) {
	responded := false
	for _, member := range p.client.current().Endpoints() {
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
		return c, problem.Wrap(err, problem.Unavailable, "cannot get the status of region %s's etcd", p.region)
	}
	return c, nil
}

// Compact compacts etcd's history up to a revision (0 skips compaction) and returns the current
// revision. Pass that to the next call, so that readers and watchers keep one interval of history.
// By default, etcd does not compact automatically.
func (p *Publisher) Compact(ctx context.Context, upTo int64) (now int64, err error) {
	at, err := p.position(ctx)
	if now = at.revision; err != nil || upTo == 0 || upTo > now { // upTo > now means that etcd was restored from a backup
		return now, err
	}
	ctx, cancel := context.WithTimeout(ctx, syncRequestTimeout)
	defer cancel()
	via := p.client.current()
	_, err = via.Compact(ctx, upTo)
	if err != nil && !errors.Is(err, rpctypes.ErrCompacted) { // ErrCompacted means already done
		return upTo, p.writeError(p.client.checkTimeout(via, err))
	}
	return now, nil
}
