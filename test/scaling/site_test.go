package scaling_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"

	"parley/app/cli"
	"parley/app/roles"
	"parley/app/serve"
	"parley/bench/backlog"
	"parley/bench/skewed"
	"parley/cell/directory"
	"parley/cell/feature/notify/push/pushtest"
	"parley/cell/feature/sso/ssotest"
	"parley/cell/store/blob"
	"parley/client"
	"parley/internal/sleep"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
)

const (
	slug = "acme"
	// patience only detects a hang.
	patience = 5 * time.Minute
)

// site is a `parley serve` in the test's process, with one workspace.
type site struct {
	t     *testing.T
	size  skewed.Size
	dir   string
	meter *meter

	url, adminURL string
	directory     atomic.Pointer[directory.Cache]
	provider      *ssotest.Provider
	push          *pushtest.Service
	routes        map[string]routeSpec
	// vars has the values of the placeholders in steps.
	vars map[string]string
	// deactivated is when the users that the script erases were deactivated.
	deactivated time.Time

	mu   sync.Mutex
	jobs map[string]func(context.Context) error
}

func newSite(t *testing.T, size skewed.Size) *site {
	t.Helper()
	dir := t.TempDir()
	return &site{size: size, dir: dir, meter: newMeter(dir), jobs: map[string]func(context.Context) error{}}
}

// start runs the server until t ends, and generates the workspace.
func (s *site) start(t *testing.T) {
	t.Helper()
	s.t, s.provider, s.push = t, ssotest.Start(t), pushtest.Start()
	t.Cleanup(s.push.Close)
	s.vars = map[string]string{"dir": s.dir, "workspace": slug, "issuer": s.provider.URL}
	cfg := s.config()
	testutil.Run(t, func(ctx context.Context, ready func()) error {
		return serve.Run(ctx, cfg, testutil.Logger(), func(serve.Started) { ready() })
	})
	s.mustRun("workspace", "create", "--slug", slug, "--name", "Acme", "--region", "main")
	s.signIn("service", "--role", "admin")
	testutil.Eventually(t, "the workspace is served", func() bool {
		_, err := s.run("user", "list", "--workspace", slug)
		return err == nil
	})
	w, err := skewed.Generate(t.Context(), skewed.Config{
		Size: s.size, Seed: 1, Edge: client.Config{URL: s.url, Token: s.vars["service_token"], Timeout: patience}, Say: func(string) {},
		IssueToken: func(_ context.Context, u topology.UserID, admin bool) (string, error) {
			if admin {
				return s.issueToken("--user", string(u), "--role", "admin"), nil
			}
			return s.issueToken("--user", string(u)), nil
		},
	})
	testutil.Must(t, err)
	s.define(w)
	s.routes = s.readRoutes()
	s.settle()
}

func (s *site) config() serve.Config {
	key, err := age.GenerateHybridIdentity()
	testutil.Must(s.t, err)
	s.writeFile("backup.key", key.String()+"\n")
	cfg := serve.Default()
	cfg.Data, cfg.URL, cfg.Admin = filepath.Join(s.dir, "data"), "http://"+testutil.FreeAddr(s.t), testutil.FreeAddr(s.t)
	cfg.BackupTo, cfg.BackupKey, cfg.Backup.Interval = filepath.Join(s.dir, "continuous"), []string{key.Recipient().String()}, time.Second
	email := &cfg.Notifications.Email
	email.Folder, email.From, email.Rate = filepath.Join(s.dir, "mail"), "parley@example.com", 1000
	cfg.Notifications.Push.AllowPrivate, cfg.Notifications.Push.Delay = true, 0
	cfg.Hooks = roles.Hooks{
		OnPebbleRead: s.meter.onPebbleRead, OnIndexRead: s.meter.onIndexRead, OnDirectory: s.directory.Store, ManualJobs: s.addJob,
		WrapBlobs: func(store blob.Store) blob.Store { return meteredBlobs{store, s.meter} },
	}
	s.url, s.adminURL, s.vars["url"] = cfg.URL, "http://"+cfg.Admin, cfg.URL
	return cfg
}

// define sets the placeholders for the generated data. Those of paths default to the largest of their kind.
func (s *site) define(w *skewed.Workspace) {
	for _, u := range append([]skewed.User{w.Owner, w.Busiest, w.Typical, w.Light}, w.Colleagues...) {
		s.vars[u.Name], s.vars[u.Name+"_token"] = string(u.ID), u.Token
	}
	maps.Copy(s.vars, map[string]string{
		"channel_id": string(w.Largest()), "message_id": string(w.LongThread), "group_id": w.Group, "file_id": string(w.Files[0]),
		"user_id": string(w.Light.ID), "bot_id": string(w.Bot), "robot": string(w.Bot),
		"last_page": strconv.Itoa(s.size.Users - 10),
		"quiet":     string(w.Quiet()), "conversation": string(w.Conversations[0]),
	})
	s.signIn("robot", "--user", string(w.Bot))
}

func (s *site) addJob(name string, step func(context.Context) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.jobs[name] = step
}

func (s *site) jobNames() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Sorted(maps.Keys(s.jobs))
}

// runJob runs one step of a background job. No job runs otherwise.
func (s *site) runJob(name string) error {
	s.mu.Lock()
	step := s.jobs[name]
	s.mu.Unlock()
	if step == nil {
		return fmt.Errorf("there is no job %s", name)
	}
	return step(s.t.Context())
}

func (s *site) repeatJob(ctx context.Context, name string) {
	for sleep.For(ctx, retryDelay) == nil {
		if err := s.runJob(name); err != nil {
			s.t.Errorf("job %s failed: %v", name, err)
		}
	}
}

// run runs a command as the operator, and returns its JSON output.
func (s *site) run(args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), patience)
	defer cancel()
	var out, errs bytes.Buffer
	args = append([]string{"--data", filepath.Join(s.dir, "data"), "-o", "json"}, args...)
	if code := cli.Run(ctx, args, strings.NewReader(""), &out, &errs); code != 0 {
		return nil, fmt.Errorf("exit code %d: %.300s%.300s", code, errs.String(), out.String())
	}
	return out.Bytes(), nil
}

func (s *site) mustRun(args ...string) []byte {
	s.t.Helper()
	out, err := s.run(args...)
	testutil.Must(s.t, err)
	return out
}

func (s *site) issueToken(flags ...string) string {
	var issued struct{ Token string }
	testutil.Must(s.t, json.Unmarshal(s.mustRun(append([]string{"workspace", "token", slug}, flags...)...), &issued))
	return issued.Token
}

// signIn issues the token that steps use for a caller.
func (s *site) signIn(caller string, flags ...string) {
	s.vars[caller+"_token"] = s.issueToken(flags...)
}

func (s *site) writeFile(name, content string) {
	testutil.Must(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(content), 0o600))
}

func (s *site) metrics(ctx context.Context) (string, error) {
	page, err := testcluster.Get(ctx, patience, s.adminURL+"/metrics")
	return string(page), err
}

// metric returns the sum of a metric's series.
func (s *site) metric(name string) (sum float64) {
	page, err := s.metrics(s.t.Context())
	testutil.Must(s.t, err)
	for line := range strings.Lines(page) {
		if fields := strings.Fields(line); strings.HasPrefix(line, name) {
			value, err := strconv.ParseFloat(fields[len(fields)-1], 64)
			testutil.Must(s.t, err)
			sum += value
		}
	}
	return sum
}

// settle waits until history and the workers have processed all changes.
func (s *site) settle() {
	testutil.Must(s.t, backlog.Settle(s.t.Context(), 0, func(ctx context.Context) (float64, error) {
		page, err := s.metrics(ctx)
		if err != nil {
			return 0, err
		}
		waiting, err := backlog.Read(page)
		return waiting.All, err
	}, nil))
}
