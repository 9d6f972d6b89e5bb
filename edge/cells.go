package edge

import (
	"bytes"
	"cmp"
	"context"
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strconv"
	"sync"
	"time"

	"parley/internal/link"
	"parley/internal/pki"
	"parley/internal/problem"
	"parley/internal/token"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/regions"
)

// headerIdempotencyKey makes a post safe to repeat.
const headerIdempotencyKey = "Idempotency-Key"

// cellClient sends requests to gateways of cells, over HTTP/3.
type cellClient struct {
	pool     *pool
	routes   *routeTable
	requests *link.Requests
	// onKeysFetched is called when a cell has told signing keys.
	onKeysFetched func()

	mu       sync.Mutex
	suspects map[topology.GatewayID]time.Time // until when; by its requests, apart from its link
}

func newCellClient(p *pool, id *pki.Bundle) *cellClient {
	return &cellClient{
		pool: p, routes: p.routes, requests: link.NewRequests(id.Client(pki.RoleGateway), p.cfg.Net),
		suspects: map[topology.GatewayID]time.Time{},
	}
}

func (c *cellClient) close() { _ = c.requests.Close() } // on the way out: nothing depends on it

const (
	// firstAttemptTimeout and tryMax bound one try at one gateway, when another may be asked
	// after it: the first is the likeliest to wait for the dead.
	firstAttemptTimeout = 2 * time.Second
	attemptTimeout      = 4 * time.Second
	// maxAttempts bounds the gateways and epochs that one request goes through.
	maxAttempts = 5
	// responseBufferBytes is what is read of an answer before the client gets any of
	// it: pages are far smaller, and up to there another gateway can take over.
	responseBufferBytes = 1 << 20
)

// cellRequest is one request as it is sent, perhaps several times.
type cellRequest struct {
	workspace  topology.WorkspaceID
	user       topology.UserID
	method     string
	uri        string // path and query
	header     http.Header
	body       []byte
	idempotent bool // may be repeated though it may have been done
}

// cellResponse is what came back: head bytes in memory, the rest to be read from body
// by who closes it.
type cellResponse struct {
	*http.Response
	head []byte
}

// send finds the workspace's cell and one of its gateways, and tries others as
// far as that is safe.
func (c *cellClient) send(ctx context.Context, req cellRequest) (cellResponse, error) {
	failed := map[topology.GatewayID]bool{}
	for attempt := 1; ; attempt++ {
		r, err := c.routes.resolve(req.workspace)
		if err != nil {
			return cellResponse{}, err
		}
		g, others := c.pickGateway(r.Cell, req.user, failed)
		if g.ID == "" {
			return cellResponse{}, problem.New(problem.Unavailable, "no gateway is known of the workspace's cell; try again")
		}
		res, err := c.sendOnce(ctx, g, r.Epoch, req, attempt)
		retry, wait := c.shouldRetry(&res, err, g, r, req, others)
		if err != nil {
			c.pool.log.Info("a gateway did not answer a request", "gateway", string(g.ID), "addr", g.APIAddr, "try", attempt, "err", err)
		}
		if !retry || attempt == maxAttempts {
			return c.finalResult(res, err, req)
		}
		c.pool.metrics.retries.Inc()
		if err != nil || res.StatusCode != http.StatusMisdirectedRequest {
			failed[g.ID] = true
		}
		if errors.Is(err, link.ErrNotSent) {
			c.markSuspect(g.ID)
		}
		if !c.waitToRetry(ctx, wait, req.workspace, r.Epoch) {
			return c.finalResult(res, err, req)
		}
		if err == nil {
			_ = res.Body.Close() // it is asked again
		}
	}
}

// pickGateway takes the user's first gateway that has not failed this request; if all
// have, the first again. others says that one would be left to fall back on.
func (c *cellClient) pickGateway(cell topology.CellID, u topology.UserID, failed map[topology.GatewayID]bool) (g regions.Gateway, hasFallback bool) {
	now := time.Now()
	untried := 0
	ranked := rank(c.routes.gateways(cell), u, func(g regions.Gateway) bool { return c.isSuspect(g.ID, now) || c.pool.shouldAvoid(g, now) })
	for _, x := range ranked {
		if failed[x.ID] {
			continue
		}
		if untried++; untried == 1 {
			g = x
		}
	}
	if untried == 0 && len(ranked) > 0 {
		g = ranked[0]
	}
	return g, untried > 1
}

// markSuspect makes a gateway that can't be reached the last choice for a while.
func (c *cellClient) markSuspect(id topology.GatewayID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.suspects[id] = time.Now().Add(maxBackoff)
}

func (c *cellClient) isSuspect(id topology.GatewayID, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	until, ok := c.suspects[id]
	if ok && now.After(until) {
		delete(c.suspects, id)
	}
	return ok && now.Before(until)
}

func (c *cellClient) sendOnce(ctx context.Context, g regions.Gateway, e topology.Epoch, req cellRequest, attempt int) (cellResponse, error) {
	cancel := func() {}
	if req.idempotent {
		timeout := attemptTimeout
		if attempt == 1 {
			timeout = firstAttemptTimeout
		}
		ctx, cancel = context.WithTimeout(ctx, timeout)
		if gone := c.pool.linkDone(g); gone != nil {
			go func() { // the link's pings find a dead gateway sooner than a request does
				select {
				case <-gone:
					cancel()
				case <-ctx.Done():
				}
			}()
		}
	}
	q, err := http.NewRequestWithContext(ctx, req.method, "https://"+g.APIAddr+req.uri, bytes.NewReader(req.body))
	if err != nil {
		cancel()
		return cellResponse{}, errors.Join(link.ErrNotSent, err)
	}
	q.Header = req.header.Clone()
	q.Header.Set(cellapi.HeaderEpoch, strconv.FormatUint(uint64(e), 10))
	res, err := c.requests.RoundTrip(q)
	if err == nil && res.TLS != nil {
		if id, idErr := pki.PeerIdentity(*res.TLS); idErr != nil || !validForCell(id, g.Cell) { // what it says is not the cell's word
			_ = res.Body.Close()
			err = problem.New(problem.Unavailable, "a gateway of cell %s answers there", id.Cell)
		}
	}
	if err != nil {
		cancel()
		return cellResponse{}, err
	}
	head, err := io.ReadAll(io.LimitReader(res.Body, responseBufferBytes))
	if err != nil {
		cancel()
		_ = res.Body.Close() // the read has failed before
		return cellResponse{}, err
	}
	res.Body = &cancelOnClose{ReadCloser: res.Body, cancel: cancel}
	return cellResponse{Response: res, head: head}, nil
}

// cancelOnClose ends a request's context with its body.
type cancelOnClose struct {
	io.ReadCloser
	cancel context.CancelFunc
}

func (b *cancelOnClose) Close() error {
	defer b.cancel()
	return b.ReadCloser.Close()
}

// shouldRetry decides whether to go on to another try, and how long to wait for a
// change of the route before it.
func (c *cellClient) shouldRetry(res *cellResponse, err error, g regions.Gateway, r topology.Route, req cellRequest, hasFallback bool) (retry bool, wait time.Duration) {
	const soon, later = 10 * time.Millisecond, 500 * time.Millisecond
	wait = later
	if hasFallback {
		wait = soon
	}
	if err != nil {
		return req.idempotent || errors.Is(err, link.ErrNotSent), wait
	}
	switch res.StatusCode {
	case http.StatusMisdirectedRequest:
		epoch, perr := strconv.ParseUint(res.Header.Get(cellapi.HeaderEpoch), 10, 64)
		if perr == nil && topology.Epoch(epoch) > r.Epoch {
			owner := cmp.Or(topology.CellID(res.Header.Get(cellapi.HeaderCell)), g.Cell)
			c.routes.Prefer(topology.Route{Workspace: r.Workspace, Cell: owner, Epoch: topology.Epoch(epoch)})
			return true, 0
		}
		return true, later // nothing was done, and the table will know more
	case http.StatusServiceUnavailable, http.StatusBadGateway:
		return req.idempotent && hasFallback, wait
	default:
		return false, 0
	}
}

// waitToRetry waits, at most until the route has a higher epoch.
func (c *cellClient) waitToRetry(ctx context.Context, wait time.Duration, ws topology.WorkspaceID, e topology.Epoch) bool {
	t := time.NewTimer(wait)
	defer t.Stop()
	for {
		changed := c.routes.Changed()
		if r, ok := c.routes.Route(ws); ok && r.Epoch > e {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-t.C:
			return true
		case <-changed:
		}
	}
}

// finalResult is how the last try ends: with its answer, or with what the client is
// told in its place. Which cell it should have been is no business of a client.
func (c *cellClient) finalResult(res cellResponse, err error, req cellRequest) (cellResponse, error) {
	switch {
	case err == nil && res.StatusCode != http.StatusMisdirectedRequest:
		return res, nil
	case err == nil:
		_ = res.Body.Close() // nothing in it is for the client
		return cellResponse{}, &problem.Error{Kind: problem.Unavailable, Msg: "the workspace is being moved; try again", RetryAfter: time.Second}
	case req.method == http.MethodGet || req.method == http.MethodHead || errors.Is(err, link.ErrNotSent):
		return cellResponse{}, problem.Wrap(err, problem.Unavailable, "the workspace's cell did not answer; try again")
	default:
		return cellResponse{}, problem.Wrap(err, problem.Unknown, "the cell did not answer in time: it may have been done")
	}
}

// getFromAnyCell asks the cells, one after the other, for something that they all know.
func (c *cellClient) getFromAnyCell(ctx context.Context, uri string) (cellResponse, error) {
	err := error(problem.New(problem.Unavailable, "no cell is known yet; try again"))
	tried := 0
	for _, id := range c.routes.cellIDs() {
		for _, g := range c.routes.gateways(id) {
			if tried++; tried > maxAttempts {
				return cellResponse{}, err
			}
			var res cellResponse
			res, err = c.sendOnce(ctx, g, 0, cellRequest{method: http.MethodGet, uri: uri, header: http.Header{}, idempotent: true}, 1)
			if err == nil && res.StatusCode == http.StatusOK {
				return res, nil
			}
			if err == nil {
				_ = res.Body.Close() // another is asked
				err = problem.New(problem.Unavailable, "a cell answered %d", res.StatusCode)
				continue
			}
			err = problem.Wrap(err, problem.Unavailable, "no cell answered; try again")
		}
	}
	return cellResponse{}, err
}

// bootstrapPageSize is how many routes a cell is asked for at once.
const (
	bootstrapPageSize = 1000
	bootstrapPagesMax = 2000 // more workspaces than a cell ever has
)

// bootstrap asks the cells of the config for their open workspaces, each until it
// has answered once, as long as etcd is away. Cells tell what is theirs, so this
// does no harm beside a table from disk.
func (c *cellClient) bootstrap(ctx context.Context, interval time.Duration) {
	done := map[topology.CellID]bool{}
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for len(done) < len(c.routes.seeds) {
		for _, s := range c.routes.seeds {
			if done[s.Cell] || c.routes.Connected() || ctx.Err() != nil {
				continue
			}
			n, err := c.bootstrapFrom(ctx, s)
			if err != nil {
				c.pool.log.Info("a cell of the config did not tell its workspaces", "cell", string(s.Cell), "err", err)
				continue
			}
			done[s.Cell] = true
			c.pool.log.Info("routes learned from a cell", "cell", string(s.Cell), "routes", n)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

// bootstrapFrom asks one cell, by whichever of its gateways answers.
func (c *cellClient) bootstrapFrom(ctx context.Context, s CellSeed) (n int, err error) {
	for _, g := range s.gateways() {
		if n, err = c.fetchRoutes(ctx, g); err == nil {
			return n, c.fetchKeys(ctx, g)
		}
	}
	return 0, err
}

func (c *cellClient) fetchRoutes(ctx context.Context, g regions.Gateway) (int, error) {
	after, n := topology.WorkspaceID(""), 0
	for range bootstrapPagesMax {
		rows, err := c.fetchRoutePage(ctx, g, after)
		if err != nil {
			return n, err
		}
		rs := make([]topology.Route, len(rows))
		for i, r := range rows {
			rs[i] = topology.Route{Workspace: r.Workspace, Cell: r.Cell, Epoch: r.Epoch}
		}
		c.routes.Merge(rs)
		n += len(rows)
		if len(rows) < bootstrapPageSize {
			break
		}
		after = rows[len(rows)-1].Workspace
	}
	return n, nil
}

// fetchKeys asks a gateway for the signing keys.
func (c *cellClient) fetchKeys(ctx context.Context, g regions.Gateway) error {
	res, err := c.sendOnce(ctx, g, 0, cellRequest{method: http.MethodGet, uri: cellapi.PathKeys, header: http.Header{}, idempotent: true}, 1)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }() // read as far as it counts
	if res.StatusCode == http.StatusNotFound {
		return nil // a cell of an earlier version
	}
	var rows []cellapi.Key
	if err := json.Unmarshal(res.head, &rows); err != nil || res.StatusCode != http.StatusOK {
		return problem.New(problem.Unavailable, "status %d, or no keys", res.StatusCode)
	}
	var keys []token.Key
	for _, k := range rows {
		if len(k.Public) == ed25519.PublicKeySize {
			keys = append(keys, token.Key{KID: k.KID, Public: k.Public, NotBefore: k.NotBefore, NotAfter: k.NotAfter, Signer: k.Signer, Signature: k.Signature})
		}
	}
	if len(keys) > 0 {
		c.routes.bootstrapKeys.Store(&keys)
		c.onKeysFetched()
	}
	return nil
}

func (c *cellClient) fetchRoutePage(ctx context.Context, g regions.Gateway, after topology.WorkspaceID) ([]cellapi.Route, error) {
	uri := cellapi.PathWorkspaces + "?limit=" + strconv.Itoa(bootstrapPageSize) + "&after=" + string(after)
	res, err := c.sendOnce(ctx, g, 0, cellRequest{method: http.MethodGet, uri: uri, header: http.Header{}, idempotent: true}, 1)
	if err != nil {
		return nil, err
	}
	defer func() { _ = res.Body.Close() }() // read as far as it counts
	if res.StatusCode != http.StatusOK {
		return nil, problem.New(problem.Unavailable, "status %d", res.StatusCode)
	}
	var rows []cellapi.Route
	if err := json.Unmarshal(res.head, &rows); err != nil {
		return nil, problem.Wrap(err, problem.Internal, "the answer can't be read")
	}
	return rows, nil
}
