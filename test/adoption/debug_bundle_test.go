//go:build e2e

package adoption_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/test/workload"
)

// debugBundle is the output of `parley debug bundle`, with the archive's files.
type debugBundle struct {
	t        *testing.T
	File     string
	AuditID  string `json:"audit_id"`
	Machines []struct{ Name, Version string }
	Missing  []struct{ Name, Reason string }
	files    map[string]string // decompressed, by path below the archive's directory
}

// takeBundle runs the command, expects an exit code, and unpacks the archive.
func takeBundle(t *testing.T, c clustertest.Commands, code int, flags ...string) *debugBundle {
	t.Helper()
	r := c.Run(append([]string{"debug", "bundle", filepath.Join(t.TempDir(), "bundle.tar.gz"), "--cpu-profile", "300ms", "-o", "json"}, flags...)...)
	b := &debugBundle{t: t, files: map[string]string{}}
	if err := json.Unmarshal([]byte(r.Stdout), b); err != nil || r.Code != code {
		t.Fatalf("got exit code %d, want %d:\n%s%s", r.Code, code, r.Stdout, r.Stderr)
	}
	t.Logf("missing: %q", b.Missing)
	archive := tar.NewReader(valueOf(gzip.NewReader(bytes.NewReader(valueOf(os.ReadFile(b.File))))))
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return b
		}
		testutil.Must(t, err)
		var content io.Reader = archive
		if strings.HasSuffix(header.Name, ".pprof") {
			content = valueOf(gzip.NewReader(archive))
		}
		_, name, _ := strings.Cut(header.Name, "/")
		b.files[name] = string(valueOf(io.ReadAll(content)))
	}
}

func (b *debugBundle) has(file string, texts ...string) {
	b.t.Helper()
	for _, text := range texts {
		if !strings.Contains(b.files[file], text) {
			b.t.Errorf("%s (%d bytes) lacks %q", file, len(b.files[file]), text)
		}
	}
}

// hasMachines expects every file of each machine.
func (b *debugBundle) hasMachines(names ...string) {
	b.t.Helper()
	for _, name := range names {
		for file, text := range map[string]string{
			"machine.json": `"go": "go1.`, "settings.json": `"cluster_port": 8410`, "log.jsonl": "collecting diagnostics", "metrics.txt": "go_goroutines ",
			"goroutines.txt": "parley/app/serve", "heap.pprof": "inuse_space", "cpu.pprof": "nanoseconds",
		} {
			b.has("machines/"+name+"/"+file, text)
		}
	}
}

// lacks expects the output and the manifest to list exactly these names as missing, in sorted order.
func (b *debugBundle) lacks(names ...string) {
	b.t.Helper()
	var got []string
	for _, m := range b.Missing {
		got = append(got, m.Name)
		b.has("manifest.json", string(valueOf(json.Marshal(m.Name))), string(valueOf(json.Marshal(m.Reason))))
	}
	if !slices.Equal(got, names) {
		b.t.Errorf("missing are %q, want %q", b.Missing, names)
	}
}

func TestDebugBundle_OfOneMachine(t *testing.T) {
	t.Parallel()
	s := startServe(t)
	b := takeBundle(t, s.Commands, 0)
	b.hasMachines("single")
	b.has("machines/single/log.jsonl", "edge started") // although the process logs only warnings
	b.has("cluster/status.json", `"healthy"`)
	if mode := valueOf(os.Stat(b.File)).Mode(); mode != 0o600 {
		t.Errorf("the file has the mode %s", mode)
	}
	if audit := s.Parley("audit", "--action", "debug.bundle").Stdout; b.AuditID == "" || !strings.Contains(audit, b.AuditID) {
		t.Errorf("the audit log lacks the record %q:\n%s", b.AuditID, audit)
	}

	before := valueOf(os.ReadFile(b.File))
	if r := s.Fails("already exists", "debug", "bundle", b.File); r.Code != 4 || !bytes.Equal(before, valueOf(os.ReadFile(b.File))) {
		t.Errorf("with an existing file, the exit code is %d, or the file has changed", r.Code)
	}
	dir := t.TempDir()
	reader := strings.TrimSpace(s.Parley("token", "create", "reader").Stdout)
	s.Fails("lacks the required scope all", "debug", "bundle", filepath.Join(dir, "refused"), "--token", reader)
	s.Kill()
	if r := s.Run("debug", "bundle", filepath.Join(dir, "down")); r.Code != 5 {
		t.Errorf("without a server, the exit code is %d: %s", r.Code, r.Stderr)
	}
	if left := valueOf(os.ReadDir(dir)); len(left) > 0 {
		t.Errorf("the failed commands have left %v", left)
	}
}

func TestDebugBundle_ListsSeparateProcesses(t *testing.T) {
	t.Parallel()
	s, _, _ := startDev(t)
	b := takeBundle(t, s.Commands, 1)
	b.has("cluster/cells.json", `"eu-1"`)
	b.has("manifest.json", "control node control-1", "cell eu-1", "edge ", "admin endpoints")
}

func TestDebugBundle_WithoutAQuorum(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.first()
	b, c := f.join(a, "main"), f.join(a, "main")
	edge := valueOf(f.joinWith(a, "--roles", "edge").MachineName())
	a.Parley("node", "wait")
	testutil.Must(t, b.Pause())
	testutil.Must(t, c.Kill())
	workload.Until(t, "there is no leader", func() bool { return strings.Contains(a.Run("status", "--control-only").Stderr, "there is no leader") })
	got := takeBundle(t, a.Commands, 1)
	got.hasMachines("main-1", edge)
	got.lacks("machines/main-2", "machines/main-3")
	got.has("cluster/status.json", "there is no leader")
	got.has("cluster/cells.json", "main-3")

	// After a restart without a quorum, the control node knows neither the machines nor the operator tokens.
	testutil.Must(t, errors.Join(b.Kill(), a.Kill()))
	testutil.Must(t, a.Launch())
	workload.Until(t, "the control node responds", func() bool { return strings.Contains(a.Run("node", "list").Stderr, "no quorum") })
	got = takeBundle(t, a.Commands, 1)
	got.hasMachines("main-1")
	got.has("manifest.json", "machines/main-2", "machines/main-3", "list of machines", "no quorum")
}
