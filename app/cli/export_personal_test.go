package cli_test

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"parley/internal/problem"
)

func TestExportPersonal_FailureLeavesNoFile(t *testing.T) {
	edge := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("after") != "" {
			problem.Write(w, problem.New(problem.NotFound, "no such workspace"))
			return
		}
		_, _ = io.WriteString(w, `{"id":"X1","sections":["drafts"],"items":[{}],"next":"more"}`)
	}))
	t.Cleanup(edge.Close)
	t.Setenv("PARLEY_EDGE", edge.URL)
	t.Setenv("PARLEY_USER_TOKEN", "a.b.c")
	t.Chdir(t.TempDir())
	step{"export personal me.zip", 3, `^$`, `no such workspace`}.run(t)
	step{"export personal - -o json", 2, `^$`, `needs standard output`}.run(t)
	step{"export personal .", 2, `^$`, `not a regular file`}.run(t)
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("the failed exports left %v, %v", left, err)
	}
}
