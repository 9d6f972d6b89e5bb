package edge

import (
	"context"
	"crypto/rand"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/throttle"
	"parley/internal/token"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
)

const (
	// Limits on concurrent uploads and large downloads.
	transfersMax          = 512
	transfersPerWorkspace = transfersMax / 2
	transfersPerUser      = 32
	// uploadBytesMax limits the memory of all uploads. It leaves two pages for each of transfersMax.
	uploadBytesMax = 256 << 20
	// transferQueueTimeout is how long a transfer waits for a slot or for memory.
	transferQueueTimeout = 10 * time.Second
	// postsIdleAfter is the time after the latest post at which uploads are no longer throttled.
	postsIdleAfter = time.Second
	// clientStallTimeout ends a transfer whose client makes no progress.
	clientStallTimeout = time.Minute
)

// transfers limits the concurrency and memory of an edge's file transfers.
type transfers struct {
	background context.Context //nolint:containedctx // Run's context for work that outlives a request
	slots      *semaphore.Weighted
	memory     *semaphore.Weighted // in pages
	pages      sync.Pool
	limiter    *throttle.Limiter // applies to what uploads send to cells
	metrics    *metrics

	mu          sync.Mutex
	byUser      map[userKey]int
	byWorkspace map[topology.WorkspaceID]int
}

func newTransfers(m *metrics) *transfers {
	return &transfers{
		slots: semaphore.NewWeighted(transfersMax), memory: semaphore.NewWeighted(uploadBytesMax / pageBytes),
		pages: sync.Pool{New: func() any { return new(page) }}, metrics: m, byUser: map[userKey]int{}, byWorkspace: map[topology.WorkspaceID]int{},
	}
}

// acquire takes a transfer slot. The caller must release it.
func (t *transfers) acquire(ctx context.Context, user userKey) (release func(), err error) {
	switch ofUser, ofWorkspace := t.count(user, 1); {
	case ofUser > transfersPerUser:
		err = problem.New(problem.Exhausted, "you already have %d file transfers in progress; try again when one has finished", transfersPerUser)
	case ofWorkspace > transfersPerWorkspace:
		err = problem.New(problem.Exhausted, "your workspace has too many file transfers in progress; try again")
	default:
		ctx, cancel := context.WithTimeout(ctx, transferQueueTimeout)
		defer cancel()
		if t.slots.Acquire(ctx, 1) != nil {
			err = errTransfersBusy()
		}
	}
	if err != nil {
		t.count(user, -1)
		return nil, err
	}
	t.metrics.transfers.Inc()
	return func() {
		t.metrics.transfers.Dec()
		t.slots.Release(1)
		t.count(user, -1)
	}, nil
}

// count changes and returns the number of transfers of a user and of the user's workspace.
func (t *transfers) count(user userKey, delta int) (ofUser, ofWorkspace int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return addCount(t.byUser, user, delta), addCount(t.byWorkspace, user.workspace, delta)
}

func addCount[K comparable](counts map[K]int, key K, delta int) int {
	n := counts[key] + delta
	if counts[key] = n; n == 0 {
		delete(counts, key)
	}
	return n
}

func errTransfersBusy() error {
	return &problem.Error{Kind: problem.Unavailable, Msg: "this edge is busy with other file transfers; try again", RetryAfter: 5 * time.Second}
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
