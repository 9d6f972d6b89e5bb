package edge

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/sync/singleflight"

	"parley/internal/problem"
)

const (
	// openAPITTL is how long the edge may serve the document of the cells' previous release.
	openAPITTL      = time.Minute
	openAPIBytesMax = 16 << 20
)

// openAPICache holds the OpenAPI document, which clients can request without a credential.
type openAPICache struct {
	fetches singleflight.Group
	current atomic.Pointer[openAPIDocument]
}

type openAPIDocument struct {
	body    []byte
	etag    string
	expires time.Time
}

func (e *Edge) openAPI(w http.ResponseWriter, r *http.Request) {
	if d := e.document.current.Load(); d == nil || time.Now().After(d.expires) {
		_, err, _ := e.document.fetches.Do("", func() (any, error) { return nil, e.refreshOpenAPI(context.WithoutCancel(r.Context())) })
		if err != nil {
			problem.Write(w, err)
			return
		}
	}
	d := e.document.current.Load()
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-cache")
	w.Header().Set("ETag", d.etag)
	http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(d.body))
}

// refreshOpenAPI fetches the document from a cell. If none responds, it keeps the previous document.
func (e *Edge) refreshOpenAPI(ctx context.Context) error {
	body, err := e.cells.getFromAnyCell(ctx, apiPrefix+"openapi.json")
	if err != nil {
		stale := e.document.current.Load()
		if stale == nil {
			return err
		}
		body = stale.body
	}
	sum := sha256.Sum256(body)
	e.document.current.Store(&openAPIDocument{body: body, etag: `"` + hex.EncodeToString(sum[:12]) + `"`, expires: time.Now().Add(openAPITTL)})
	return nil
}

// getFromAnyCell fetches a resource that every cell serves, trying gateways in sequence.
func (c *cellClient) getFromAnyCell(ctx context.Context, uri string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	err := error(problem.New(problem.Unavailable, "this edge has not discovered any cells yet; try again"))
	tried := 0
	for _, id := range c.routes.cellIDs() {
		for _, g := range c.routes.gateways(id) {
			if tried++; tried > maxAttempts {
				return nil, err
			}
			res, sendErr := c.sendOnce(ctx, g, 0, cellRequest{method: http.MethodGet, uri: uri, header: http.Header{}, idempotent: true})
			if sendErr != nil {
				err = problem.Wrap(sendErr, problem.Unavailable, "no cell responded; try again")
				continue
			}
			rest, readErr := io.ReadAll(io.LimitReader(res.Body, openAPIBytesMax))
			_ = res.Body.Close() // it was only read
			if readErr == nil && res.StatusCode == http.StatusOK {
				return append(res.head, rest...), nil
			}
			err = problem.Wrap(readErr, problem.Unavailable, "a cell returned an incomplete response or HTTP status %d", res.StatusCode)
		}
	}
	return nil, err
}
