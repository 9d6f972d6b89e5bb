package client_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"parley/client"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

func randomBytes(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b)
	return b
}

// tusServer is a fake cell with one resumable upload. Its handlers act as edges.
type tusServer struct {
	mu       sync.Mutex
	exists   bool
	stored   []byte
	received int // bytes in all requests
	created  int
}

// edge returns a handler that, if cutAfter is positive, drops the connection after that many bytes of
// a request and then calls onCut.
func (s *tusServer) edge(cutAfter int64, onCut func()) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		defer s.mu.Unlock()
		switch {
		case r.Method == http.MethodPost:
			s.exists, s.stored = true, nil
			s.created++
			w.Header().Set("Location", "/api/v1/uploads/F1")
			w.WriteHeader(http.StatusCreated)
		case !s.exists:
			w.WriteHeader(http.StatusNotFound)
		case r.Method == http.MethodGet:
			_ = json.NewEncoder(w).Encode(chat.File{ID: "F1", Size: int64(len(s.stored))})
		case r.Method == http.MethodDelete:
			s.exists = false
		case r.Method == http.MethodPatch && r.Header.Get("Upload-Offset") != strconv.Itoa(len(s.stored)):
			w.WriteHeader(http.StatusConflict)
		default:
			body := io.Reader(r.Body)
			if cutAfter > 0 {
				body = io.LimitReader(body, cutAfter)
			}
			b, _ := io.ReadAll(body)
			s.stored, s.received = append(s.stored, b...), s.received+len(b)
			if cutAfter > 0 && len(b) > 0 {
				onCut()
				panic(http.ErrAbortHandler)
			}
			w.Header().Set("Upload-Offset", strconv.Itoa(len(s.stored)))
			w.WriteHeader(http.StatusNoContent)
		}
	})
}

func TestUpload_ContinuesAtAnotherEdge(t *testing.T) {
	content := randomBytes(5 << 20)
	for name, lost := range map[string]bool{"the upload resumes": false, "the cell has lost the upload": true} {
		t.Run(name, func(t *testing.T) {
			s := &tusServer{}
			var progress int64
			f, err := newClient(t, s.edge(1<<20, func() { s.exists = !lost })).Upload(t.Context(), "a.bin", bytes.NewReader(content), int64(len(content)),
				client.Transfer{Failover: []*client.Client{newClient(t, s.edge(0, nil))}, Progress: func(n int64) { progress = n }})
			if err != nil || f.ID != "F1" || !bytes.Equal(s.stored, content) || progress != int64(len(content)) {
				t.Fatalf("got %+v, %v; %d bytes stored, progress %d", f, err, len(s.stored), progress)
			}
			if !lost && (s.received != len(content) || s.created != 1) {
				t.Errorf("%d bytes were sent in %d uploads", s.received, s.created)
			}
		})
	}
}

func TestUpload_FileShrinks(t *testing.T) {
	s := &tusServer{}
	_, err := newClient(t, s.edge(0, nil)).Upload(t.Context(), "a.bin", strings.NewReader("short"), 5<<20, client.Transfer{})
	s.mu.Lock()
	defer s.mu.Unlock()
	if !problem.Is(err, problem.Invalid) || s.exists {
		t.Errorf("got %v; the upload still exists: %t", err, s.exists)
	}
}

func TestUpload_DoesNotRetryARefusal(t *testing.T) {
	requests := 0
	c := newClient(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests++
		problem.Write(w, problem.New(problem.TooLarge, "the quota is exceeded"))
	}))
	if _, err := c.Upload(t.Context(), "a", bytes.NewReader(make([]byte, 100<<10)), 100<<10, client.Transfer{}); !problem.Is(err, problem.TooLarge) || requests != 1 {
		t.Errorf("got %v after %d requests", err, requests)
	}
}

// The proxy copies nginx, which responds with 413 and an HTML page if Content-Length exceeds
// client_max_body_size, and then discards the body for a limited time (lingering_close).
func TestUpload_FitsAProxysBodyLimit(t *testing.T) {
	for name, c := range map[string]struct {
		limit, size int64
		reset       bool
		want        string
	}{
		"a file for one request":  {limit: 1 << 20, size: 3 << 20},
		"a resumable upload":      {limit: 1 << 20, size: 5 << 20},
		"a lower limit":           {limit: 100 << 10, size: 300 << 10},
		"the response is lost":    {limit: 1 << 20, size: 3 << 20, reset: true},
		"a limit that is too low": {limit: 10 << 10, size: 300 << 10, want: "a proxy in front of Parley"},
	} {
		t.Run(name, func(t *testing.T) {
			s, content := &tusServer{}, randomBytes(int(c.size))
			proxy := newClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				switch {
				case r.ContentLength <= c.limit:
					s.edge(0, nil).ServeHTTP(w, r)
				case c.reset:
					panic(http.ErrAbortHandler)
				default:
					_, _ = io.Copy(io.Discard, r.Body)
					http.Error(w, "<html><title>413 Request Entity Too Large</title></html>", http.StatusRequestEntityTooLarge)
				}
			}))
			_, err := proxy.Upload(t.Context(), "a.bin", bytes.NewReader(content), c.size, client.Transfer{})
			s.mu.Lock()
			defer s.mu.Unlock()
			if c.want == "" && (err != nil || !bytes.Equal(s.stored, content)) {
				t.Errorf("got %v; %d bytes stored", err, len(s.stored))
			}
			if c.want != "" && (!problem.Is(err, problem.TooLarge) || !strings.Contains(err.Error(), c.want) || s.exists) {
				t.Errorf("got %v; the upload still exists: %t", err, s.exists)
			}
		})
	}
}

func TestDownload_ContinuesAfterAFailure(t *testing.T) {
	content := randomBytes(1 << 20)
	for name, second := range map[string]http.HandlerFunc{
		"with a range": func(w http.ResponseWriter, r *http.Request) {
			http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
		},
		"if the range is ignored": func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(content) },
	} {
		t.Run(name, func(t *testing.T) {
			hung := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("Content-Length", strconv.Itoa(len(content)))
				_, _ = w.Write(content[:300_000])
				<-r.Context().Done()
			}))
			defer hung.Close()
			c, err := client.New(client.Config{URL: hung.URL, Timeout: 50 * time.Millisecond})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			var got bytes.Buffer
			n, err := c.Download(t.Context(), "F1", &got, client.Transfer{Failover: []*client.Client{newClient(t, second)}})
			if err != nil || n != int64(len(content)) || !bytes.Equal(got.Bytes(), content) {
				t.Errorf("got %d bytes, %v", n, err)
			}
		})
	}
}

type fullDisk struct{}

var errFullDisk = errors.New("no space left")

func (fullDisk) Write([]byte) (int, error) { return 0, errFullDisk }

func TestDownload_ReportsAWriteError(t *testing.T) {
	c := newClient(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("content")) }))
	if _, err := c.Download(t.Context(), "F1", fullDisk{}, client.Transfer{}); !errors.Is(err, errFullDisk) {
		t.Errorf("got %v", err)
	}
}

func TestSetRetention_AddsUpADryRun(t *testing.T) {
	c := newClient(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q chat.RetentionRequest
		_ = json.NewDecoder(r.Body).Decode(&q)
		page := chat.RetentionResult{Channels: 1, Messages: 10, Files: 2, FileBytes: 100}
		if q.After == "" {
			page.Next, page.AtLeast = "C1", true
		}
		_ = json.NewEncoder(w).Encode(page)
	}))
	got, err := c.SetRetention(t.Context(), "", chat.RetentionRequest{Days: new(30), DryRun: true})
	if want := (chat.RetentionResult{Channels: 2, Messages: 20, Files: 4, FileBytes: 200, AtLeast: true}); err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
}
