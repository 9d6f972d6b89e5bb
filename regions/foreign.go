package regions

import (
	"context"

	clientv3 "go.etcd.io/etcd/client/v3"

	"parley/internal/problem"
	"parley/internal/topology"
)

// Foreign watches for route changes that the control plane did not sign, and sends the affected
// workspaces to out. It returns when ctx is done or the watch is compacted; only Sync detects the
// changes that it then misses.
func (p *Publisher) Foreign(ctx context.Context, out chan<- []topology.WorkspaceID) error {
	if p.verify == nil {
		<-ctx.Done()
		return ctx.Err()
	}
	now, err := p.position(ctx)
	if err != nil {
		return err
	}
	// Start at the proof key to skip the leased entries, which sort before it and change
	// constantly.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for resp := range p.client.watch(ctx, prefix+keyProof, clientv3.GetPrefixRangeEnd(prefix), now) {
		if err := resp.Err(); err != nil {
			return p.writeError(err)
		}
		var unsigned []topology.WorkspaceID
		for _, us := range transactions(resp.Events) {
			if ids := workspacesOf(us); len(ids) > 0 && verifyRoutes(p.region, us, p.verify) != nil {
				unsigned = append(unsigned, ids...)
			}
		}
		if len(unsigned) == 0 {
			continue
		}
		select {
		case out <- unsigned:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return problem.New(problem.Unavailable, "region %s's etcd closed the watch", p.region)
}

func (p *Publisher) position(ctx context.Context) (etcdPosition, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	via := p.client.current()
	resp, err := via.Get(ctx, prefix+keyMeta, clientv3.WithCountOnly())
	if p.client.checkTimeout(via, err) != nil {
		return etcdPosition{}, problem.Wrap(err, problem.Unavailable, "region %s's etcd cannot be read", p.region)
	}
	return positionOf(resp), nil
}
