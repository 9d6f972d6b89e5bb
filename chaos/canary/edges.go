package canary

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"parley/client"
	"parley/internal/problem"
)

// edgeCheckTimeout limits the wait for the first response of any edge.
const edgeCheckTimeout = 10 * time.Second

// respondingFirst returns the edges, starting with the first one to respond. If none does, its error names each with the cause.
func (c Cluster) respondingFirst(ctx context.Context, edges []string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, edgeCheckTimeout)
	defer cancel()
	responded := make(chan int, len(edges))
	failures := make([]string, len(edges))
	var checks sync.WaitGroup
	for i, edge := range edges {
		checks.Go(func() {
			if err := c.checkEdge(ctx, edge); err != nil {
				failures[i] = fmt.Sprintf("%s (%s)", edge, causeOf(err))
				return
			}
			responded <- i
			cancel()
		})
	}
	checks.Wait()
	select {
	case i := <-responded:
		return slices.Concat(edges[i:], edges[:i]), nil
	default:
		return nil, problem.New(problem.Unavailable, "cannot reach an edge at %s; make it reachable from here, or set --edge to the "+
			"machine_url of running edges", strings.Join(failures, ", "))
	}
}

// checkEdge returns nil once an edge responds, even with a refusal.
func (c Cluster) checkEdge(ctx context.Context, edge string) error {
	anonymous, err := client.New(c.ClientConfig(edge, ""))
	if err != nil {
		return err
	}
	defer anonymous.Close()
	return Retry(ctx, transient, func() error {
		_, err := anonymous.Edges(ctx)
		if kind := problem.KindOf(err); kind == problem.Unavailable || kind == problem.Unknown {
			return err
		}
		return nil
	})
}

// causeOf returns the innermost cause of err, such as "connection refused".
func causeOf(err error) string {
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return "no response in time"
	}
	return err.Error()
}
