package regions

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"parley/internal/sleep"
)

const (
	// surveyInterval is the interval between surveys of a client with several endpoints.
	surveyInterval = 30 * time.Second
	// splitSurveyInterval replaces surveyInterval while an endpoint is excluded.
	splitSurveyInterval = 5 * time.Second
	// minSurveyInterval rate-limits the surveys that errors trigger.
	minSurveyInterval = time.Second
	// firstSurveyGrace limits how long a hung member can delay a client's first request.
	firstSurveyGrace = 500 * time.Millisecond
)

// supervise keeps the client connected to a single etcd cluster until ctx is done.
func (c *client) supervise(ctx context.Context) {
	surveyed := c.candidates()
	if len(surveyed) > 1 {
		c.adopt(c.dialer.survey(ctx, surveyed, firstSurveyGrace))
	}
	close(c.surveyed)
	for {
		var due <-chan time.Time
		switch all := c.candidates(); {
		case len(all) == 1:
		case c.current().machine != "":
			due = time.After(machineSurveyInterval)
		case len(c.endpoints()) < len(all):
			due = time.After(splitSurveyInterval)
		default:
			due = time.After(surveyInterval)
		}
		c.awaitSurvey(ctx, due, surveyed)
		surveyed = c.candidates()
		states := c.dialer.survey(ctx, surveyed, 0)
		if ctx.Err() != nil {
			return
		}
		c.adopt(states)
		if sleep.For(ctx, minSurveyInterval) != nil {
			return
		}
	}
}

// awaitSurvey waits until a survey is due or requested, the candidates differ from those surveyed, or ctx is done.
func (c *client) awaitSurvey(ctx context.Context, due <-chan time.Time, surveyed []string) {
	var poll <-chan time.Time
	if c.more != nil {
		poll = time.Tick(minSurveyInterval)
	}
	for {
		select {
		case <-poll:
			if slices.Equal(c.candidates(), surveyed) {
				continue
			}
		case <-due:
		case <-c.resurvey:
		case <-ctx.Done():
		}
		return
	}
}

// requestSurvey schedules a survey without waiting for it.
func (c *client) requestSurvey() {
	select {
	case c.resurvey <- struct{}{}:
	default: // one is already scheduled
	}
}

// candidates returns the configured and the learned endpoints.
func (c *client) candidates() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.knownEndpoints()
}

// knownEndpoints is candidates for a caller that holds c.mu.
func (c *client) knownEndpoints() []string {
	all := mergeEndpoints(c.configured, c.learned)
	if c.more != nil {
		all = mergeEndpoints(all, c.more())
	}
	return all
}

// endpoints returns the endpoints in use.
func (c *client) endpoints() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.conn.Endpoints()
}

// learn replaces the learned endpoints and the affinity.
func (c *client) learn(endpoints []string, a affinity) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := mergeEndpoints(c.configured, c.learned)
	c.learned, c.affinity = endpoints, a
	if !slices.Equal(before, mergeEndpoints(c.configured, c.learned)) {
		c.requestSurvey()
	}
}

// adopt applies the result of a survey: it chooses a cluster and stops using learners and the
// members of other clusters. An endpoint that did not respond keeps its previous status.
func (c *client) adopt(states []endpointState) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.adoptMachine(states) {
		return
	}
	before := c.conn.cluster.Load()
	cluster := c.affinity.chooseCluster(states)
	if cluster == 0 {
		cluster = before
	}
	c.reportSplit(describeSplit(states), cluster)
	excluded := map[string]bool{}
	for _, s := range states {
		if s.cluster == 0 {
			excluded[s.endpoint] = c.excluded[s.endpoint] && cluster == before
		} else {
			excluded[s.endpoint] = s.learner || s.meta.isOtherRegion(c.affinity.region) || cluster != 0 && s.cluster != cluster
		}
	}
	c.excluded = excluded
	use := slices.DeleteFunc(c.knownEndpoints(), func(e string) bool { return excluded[e] })
	switch {
	case len(use) == 0:
	case cluster != before:
		if before != 0 {
			c.log.Warn("switching to a different etcd cluster", "etcd_cluster", hexID(cluster), "before", hexID(before), "endpoints", use)
			c.holdLeases.Store(true)
		}
		c.replace(use, cluster, "")
	case !slices.Equal(use, c.conn.Endpoints()):
		c.conn.SetEndpoints(use...)
	}
}

// reportSplit logs changes in whether the endpoints reach several clusters.
func (c *client) reportSplit(split string, chosen uint64) {
	switch was := c.split.Swap(split != ""); {
	case split != "" && !was:
		c.log.Error("the region's etcd endpoints reach more than one etcd cluster; using only one; see docs/runbooks/etcd-split.md",
			"etcd_cluster", hexID(chosen), "err", split)
	case split == "" && was:
		c.log.Info("the region's etcd endpoints reach a single etcd cluster again")
	}
}

// intercept returns an interceptor that rejects responses from any cluster other than conn's. It
// covers the time between surveys, when gRPC may reconnect to an address that has changed hands.
func (c *client) intercept(conn *connection) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if method == pb.Lease_LeaseGrant_FullMethodName && c.holdLeases.Load() {
			return status.Error(codes.FailedPrecondition, "etcd is not known to belong to this Parley cluster")
		}
		if err := invoke(ctx, method, req, reply, cc, opts...); err != nil {
			return err
		}
		resp, ok := reply.(interface{ GetHeader() *pb.ResponseHeader })
		if !ok {
			return nil
		}
		id := resp.GetHeader().GetClusterId()
		conn.cluster.CompareAndSwap(0, id)
		if want := conn.cluster.Load(); id != 0 && id != want {
			c.requestSurvey()
			return status.Errorf(codes.FailedPrecondition, "the response came from etcd cluster %x instead of %x", id, want)
		}
		return nil
	}
}
