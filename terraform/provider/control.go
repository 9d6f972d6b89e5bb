package provider

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/listing"
	"parley/internal/operator"
)

// controlClient is the control plane, as all resources of one provider ask it. Terraform refreshes each
// of them by itself, ten at a time: those of one moment share a list.
type controlClient struct {
	controlv1connect.ControlServiceClient

	changes    mutationCounter
	regions    listCache[*controlv1.Region]
	cells      listCache[*controlv1.Cell]
	workspaces listCache[*controlv1.Workspace]
	tokens     listCache[*controlv1.OperatorToken]
}

func newControlClient(cfg operator.Config) (*controlClient, error) {
	c := &controlClient{}
	client, err := operator.New(cfg, connect.WithInterceptors(&c.changes))
	c.ControlServiceClient = client
	return c, err
}

func (c *controlClient) listRegions(ctx context.Context) ([]*controlv1.Region, error) {
	return c.regions.get(ctx, c, func() ([]*controlv1.Region, error) {
		return listing.All(func(p *controlv1.Page) ([]*controlv1.Region, string, error) {
			r, err := c.ListRegions(ctx, connect.NewRequest(&controlv1.ListRegionsRequest{Page: p}))
			if err != nil {
				return nil, "", err
			}
			return r.Msg.GetRegions(), r.Msg.GetNextPageToken(), nil
		})
	})
}

func (c *controlClient) listCells(ctx context.Context) ([]*controlv1.Cell, error) {
	return c.cells.get(ctx, c, func() ([]*controlv1.Cell, error) { return listing.Cells(ctx, c) })
}

func (c *controlClient) listWorkspaces(ctx context.Context) ([]*controlv1.Workspace, error) {
	return c.workspaces.get(ctx, c, func() ([]*controlv1.Workspace, error) { return listing.Workspaces(ctx, c) })
}

func (c *controlClient) listTokens(ctx context.Context) ([]*controlv1.OperatorToken, error) {
	return c.tokens.get(ctx, c, func() ([]*controlv1.OperatorToken, error) {
		return listing.All(func(p *controlv1.Page) ([]*controlv1.OperatorToken, string, error) {
			r, err := c.ListOperatorTokens(ctx, connect.NewRequest(&controlv1.ListOperatorTokensRequest{Page: p}))
			if err != nil {
				return nil, "", err
			}
			return r.Msg.GetTokens(), r.Msg.GetNextPageToken(), nil
		})
	})
}

// listCacheTTL is how old a shared list may be.
const listCacheTTL = 2 * time.Second

// listCache is a list that readers of the same moment have together. None is given one that was begun
// before a change which this provider had made by then.
type listCache[T any] struct {
	mu        sync.Mutex
	rows      []T
	fetchedAt time.Time
	version   int64 // how many changes there had been

	lastErr  error // the last try's, if an outage did not end
	failedAt time.Time
}

// get waits an outage out. A control plane that has never answered is none: its address may be wrong.
func (s *listCache[T]) get(ctx context.Context, c *controlClient, list func() ([]T, error)) ([]T, error) {
	s.mu.Lock() // held while it is asked: who comes meanwhile wants the same
	defer s.mu.Unlock()
	if c.changes.n.Load() == s.version && time.Since(s.fetchedAt) < listCacheTTL {
		return s.rows, nil
	}
	if s.lastErr != nil && time.Since(s.failedAt) < listCacheTTL { // who waited beside it does not wait again
		return nil, s.lastErr
	}
	s.lastErr = nil
	version, fetchedAt := int64(0), time.Time{}
	var rows []T
	fetch := func() (err error) {
		version, fetchedAt = c.changes.n.Load(), time.Now()
		rows, err = list()
		return err
	}
	err := fetch()
	if err != nil && isTransient(err) && (c.changes.succeeded.Load() || !operator.Silent(err)) {
		err = retry(ctx, fetch, idempotent)
		if err != nil && isTransient(err) {
			s.lastErr, s.failedAt = err, time.Now()
		}
	}
	if err != nil {
		return nil, err
	}
	s.rows, s.fetchedAt, s.version = rows, fetchedAt, version
	return rows, nil
}

// mutationCounter counts the calls that may have changed something.
type mutationCounter struct {
	n         atomic.Int64
	succeeded atomic.Bool // any call
}

// WrapUnary implements connect.Interceptor.
func (c *mutationCounter) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, r connect.AnyRequest) (connect.AnyResponse, error) {
		if !isReadOnly(r) {
			defer c.n.Add(1)
		}
		resp, err := next(ctx, r)
		if err == nil {
			c.succeeded.Store(true)
		}
		return resp, err
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (*mutationCounter) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// WrapStreamingHandler implements connect.Interceptor.
func (*mutationCounter) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}

// isReadOnly reports whether a call changes nothing: its name says so, or it is a dry run.
func isReadOnly(r connect.AnyRequest) bool {
	if c, ok := r.Any().(interface{ GetMutation() *controlv1.Mutation }); ok && c.GetMutation().GetDryRun() {
		return true
	}
	procedure := r.Spec().Procedure
	name := procedure[strings.LastIndexByte(procedure, '/')+1:]
	return strings.HasPrefix(name, "Get") || strings.HasPrefix(name, "List") || strings.HasPrefix(name, "Plan")
}
