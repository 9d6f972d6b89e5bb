package edge

import (
	"context"
	"crypto/rand"
	"net/http"
	"sync"
	"time"

	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/throttle"
	"parley/internal/token"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

const (
	// Limits on concurrent uploads and large downloads.
	transfersMax     = 512
	transfersPerUser = 32
	// Limits on concurrent small downloads, of which a page starts many at once.
	smallDownloadsMax     = 512
	smallDownloadsPerUser = 128
	// Limits on the memory of uploads. A user's share lets two uploads run at full speed.
	uploadBytesMax     = 256 << 20
	uploadBytesPerUser = 2 * (chunksInFlight + 1) * cellapi.ChunkBytesMax
	// postsIdleAfter is the time after the latest post at which uploads are no longer throttled.
	postsIdleAfter = time.Second
	// clientStallTimeout ends a transfer whose client makes no progress.
	clientStallTimeout = time.Minute
)

// transfers limits the concurrency and memory of an edge's file transfers.
type transfers struct {
	background context.Context //nolint:containedctx // Run's context for work that outlives a request
	slots      *budget
	smallSlots *budget
	memory     *budget // in pages
	pages      sync.Pool
	metrics    *metrics

	// Uploads are throttled on both sides, because reading a whole chunk at once would delay posts too.
	receiveLimiter, sendLimiter *throttle.Limiter
}

func newTransfers(m *metrics) *transfers {
	return &transfers{
		slots: newBudget(transfersMax, transfersPerUser), smallSlots: newBudget(smallDownloadsMax, smallDownloadsPerUser),
		memory: newBudget(uploadBytesMax/pageBytes, uploadBytesPerUser/pageBytes),
		pages:  sync.Pool{New: func() any { return new(page) }}, metrics: m,
	}
}

// acquire takes a transfer slot from a budget. The caller must release it.
func (t *transfers) acquire(ctx context.Context, from *budget, user userKey) (release func(), err error) {
	if !from.withinShare(user) {
		return nil, problem.New(problem.Exhausted, "you or your workspace have too many file transfers in progress; try again when one has finished")
	}
	if err := from.acquire(ctx, user); err != nil {
		return nil, err
	}
	t.metrics.transfers.Inc()
	return func() {
		t.metrics.transfers.Dec()
		from.release(user, 1)
	}, nil
}

// routeFiles adds the routes whose bodies the edge streams.
func (e *Edge) routeFiles(mux *http.ServeMux) {
	for pattern, handle := range map[string]func(http.ResponseWriter, *http.Request) error{
		"POST " + apiPrefix + "files":               e.uploadFile,
		"GET " + apiPrefix + "files/{id}/content":   e.download,
		"GET " + apiPrefix + "files/{id}/thumbnail": e.download,
		apiPrefix + "uploads":                       e.serveTus,
		apiPrefix + "uploads/{$}":                   e.serveTus,
		apiPrefix + "uploads/{id}":                  e.serveTus,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			if err := handle(w, r); err != nil {
				e.log.Debug("file transfer failed", "err", err)
				_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout)) // the server's deadline may have passed
				problem.Write(w, err)
			}
		})
	}
}

// transfer is an authenticated request to upload or download a file.
type transfer struct {
	edge    *Edge
	claims  token.Claims
	id      topology.FileID
	header  http.Header // sent with every request to the cell
	control *http.ResponseController
}

func (e *Edge) newTransfer(w http.ResponseWriter, r *http.Request) (*transfer, error) {
	c, err := e.authenticate(r)
	if err != nil {
		return nil, err
	}
	if err := e.checkRateLimits(r, c); err != nil {
		return nil, err
	}
	id := r.PathValue("id")
	if id != "" && !ids.Valid(ids.File, id) {
		return nil, problem.New(problem.NotFound, "no such file")
	}
	t := &transfer{edge: e, claims: c, id: topology.FileID(id), header: identityHeaders(c), control: http.NewResponseController(w)}
	requestID := rand.Text()
	t.header.Set(cellapi.HeaderRequestID, requestID)
	w.Header().Set(cellapi.HeaderRequestID, requestID)
	_ = t.control.SetWriteDeadline(time.Time{}) // each write sets its own; an expired one cannot be extended in HTTP/2
	return t, nil
}

func (t *transfer) user() userKey { return userKey{t.claims.Workspace, t.claims.User} }

func (t *transfer) request(method, uri string) cellRequest {
	return cellRequest{workspace: t.claims.Workspace, user: t.claims.User, method: method, uri: uri, header: t.header, idempotent: true}
}

// extendWriteDeadline gives the client time for the next write.
func (t *transfer) extendWriteDeadline() {
	_ = t.control.SetWriteDeadline(time.Now().Add(clientStallTimeout)) // fails only if the connection is closed
}
