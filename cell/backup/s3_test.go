package backup_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"parley/cell/backup"
	"parley/cell/blob/s3"
	"parley/internal/testutil"
)

func TestBucketErrorsNameTheCause(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	for cause, handler := range map[string]http.HandlerFunc{
		"it is full": func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodPut {
				w.WriteHeader(http.StatusInsufficientStorage)
			}
			fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
		},
		"did not respond within":             func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
		"connection to the S3 server failed": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		server := httptest.NewServer(handler)
		cfg := s3.Config{Endpoint: server.URL, Region: "test", AccessKey: "access", SecretKey: "secret", Timeout: time.Minute}
		if strings.Contains(cause, "respond") {
			cfg.Timeout = 100 * time.Millisecond
		}
		var err error
		c.location, err = backup.OpenS3("s3://bucket/prefix", cfg)
		testutil.Must(t, err)
		_, err = c.tryBackup()
		wantError(t, err, "s3://bucket/prefix")
		wantError(t, err, cause)
		c.location.Close()
		server.Close()
	}
}
