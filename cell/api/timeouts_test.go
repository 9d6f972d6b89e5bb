package api_test

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"parley/cell/api"
	"parley/internal/sleep"
	"parley/internal/wire/cellapi"
)

// slowSource takes a minute for every request of a copy.
type slowSource struct{ api.Moves }

func (slowSource) Register(mux *http.ServeMux) {
	mux.HandleFunc("POST "+cellapi.PathCopy("{id}", "{part}"), func(w http.ResponseWriter, r *http.Request) {
		if sleep.For(r.Context(), time.Minute) != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	})
}

func TestTimeouts_CopyChannelListingHasALongerTimeout(t *testing.T) {
	h := api.Handler(api.Deps{Moves: slowSource{}, Source: slowSource{}, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
	synctest.Test(t, func(t *testing.T) {
		for part, want := range map[string]int{cellapi.CopyChanged: http.StatusOK, cellapi.CopySums: http.StatusServiceUnavailable} {
			res := httptest.NewRecorder()
			h.ServeHTTP(res, httptest.NewRequestWithContext(t.Context(), http.MethodPost, cellapi.PathCopy("W1", part), http.NoBody))
			if res.Code != want {
				t.Errorf("%s: status %d, want %d", part, res.Code, want)
			}
		}
	})
}
