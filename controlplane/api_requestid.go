package controlplane

import (
	"context"
	"net/http"

	"parley/internal/ids"
	"parley/internal/operator"
)

type requestKey struct{}

// requestID is the id of the call that ctx belongs to; "" if it is none.
func requestID(ctx context.Context) string {
	id, _ := ctx.Value(requestKey{}).(string)
	return id
}

// withRequestID gives every call an id, and tells the caller. A call that another node passes on keeps its
// own. What the call changes has the same id in the audit log.
func withRequestID(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := r.Header.Get(operator.HeaderRequest)
		if _, ok := forwardedFor(r); !ok || !ids.Valid(ids.Audit, id) {
			id = ids.New(ids.Audit)
		}
		w.Header().Set(operator.HeaderRequest, id)
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), requestKey{}, id)))
	})
}
