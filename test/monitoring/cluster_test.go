package monitoring_test

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"parley/app/cli"
	"parley/app/devcluster"
	"parley/internal/topology"
)

// cluster is a dev cluster with one region and two cells that exports metrics.
type cluster struct {
	devcluster.Info
	file string // its dev.json
}

// launch runs parley dev or parley serve until the test ends, and returns when it is up.
func launch(t *testing.T, args ...string) {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	out, in := io.Pipe()
	var log bytes.Buffer // read only after the cluster has stopped
	ended := make(chan int, 1)
	go func() {
		ended <- cli.Run(ctx, args, strings.NewReader(""), in, &log)
		_ = in.Close()
	}()
	t.Cleanup(func() {
		stop()
		<-ended
		if t.Failed() {
			t.Logf("the cluster's log:\n%s", log.String())
		}
	})
	lines := bufio.NewScanner(out)
	for lines.Scan() && !strings.Contains(lines.Text(), "Parley is up") {
	}
	go func() { _, _ = io.Copy(io.Discard, out) }() // until the cluster stops
}

func start(t *testing.T) cluster {
	t.Helper()
	dir := t.TempDir()
	launch(t, "dev", "--admin", "--data", dir, "--port-base", "0", "--regions", "eu")
	c := cluster{file: filepath.Join(dir, devcluster.InfoFile)}
	var err error
	if c.Info, err = devcluster.LoadInfo(c.file); err != nil {
		t.Fatal(err)
	}
	return c
}

// startWithBackups runs parley serve with continuous backups, which a dev cluster lacks, and returns the
// URL of its metrics server.
func startWithBackups(t *testing.T) string {
	t.Helper()
	var out bytes.Buffer
	if code := cli.Run(t.Context(), []string{"backup", "keygen", filepath.Join(t.TempDir(), "key")}, strings.NewReader(""), &out, &out); code != cli.ExitOK {
		t.Fatal(out.String())
	}
	key, metrics := regexp.MustCompile(`age1\w{58}`).FindString(out.String()), free(t)
	launch(t, "serve", "--data", t.TempDir(), "--url", "http://"+free(t), "--metrics-listen", metrics, "--backup-to", t.TempDir(), "--backup-key", key)
	return "http://" + metrics
}

// free returns an unused local address.
func free(t *testing.T) string {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = ln.Close() }() // release the port for the caller
	return ln.Addr().String()
}

// run runs an operator command.
func (c cluster) run(t *testing.T, args ...string) (code int, said string) {
	t.Helper()
	var out bytes.Buffer
	code = cli.Run(t.Context(), append(args, "--dev-file", c.file), strings.NewReader(""), &out, &out)
	return code, out.String()
}

// move moves the first workspace to the other cell. It retries because a move can abort on a
// heavily loaded machine.
func (c cluster) move(t *testing.T) {
	t.Helper()
	ws := c.Workspaces[0]
	to := map[topology.CellID]string{"eu-1": "eu-2", "eu-2": "eu-1"}[ws.Cell]
	eventually(t, "the workspace has moved", func() bool {
		code, said := c.run(t, "workspace", "move", ws.Slug, "--to", to)
		if code != cli.ExitOK && code != cli.ExitConflict {
			t.Fatalf("exit code %d: %s", code, said)
		}
		return code == cli.ExitOK
	})
}

const patience = 2 * time.Minute

func eventually(t *testing.T, what string, is func() bool) {
	t.Helper()
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(patience); time.Now().Before(end); <-tick.C {
		if is() {
			return
		}
	}
	t.Fatalf("timed out after %s waiting for: %s", patience, what)
}

func get(t *testing.T, url string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	res, err := (&http.Client{}).Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = res.Body.Close() }()
	b, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: %d, %v\n%s", url, res.StatusCode, err, b)
	}
	return string(b)
}
