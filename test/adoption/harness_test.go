//go:build e2e

package adoption_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"parley/client"
	"parley/internal/freeport"
	"parley/internal/wire/chat"
	"parley/test/workload"
)

// binary returns the program under test: PARLEY_BIN, or bin/parley.
func binary(t *testing.T) string {
	t.Helper()
	b, err := filepath.Abs(cmp.Or(os.Getenv("PARLEY_BIN"), "../../bin/parley"))
	if err == nil {
		_, err = os.Stat(b)
	}
	if err != nil {
		t.Fatalf("%v: run make build first", err)
	}
	return b
}

// enginePath returns the path of a program that tools/engines installs.
func enginePath(t *testing.T, name string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "../../tools/engines/engines", "path", name)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("engines path %s: %v", name, err)
	}
	return strings.TrimSpace(string(out))
}

// freePort returns a loopback port that is free for TCP and UDP.
func freePort(t *testing.T) int {
	t.Helper()
	port, err := freeport.Next(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// freeAddr is like freePort, but returns 127.0.0.1:PORT.
func freeAddr(t *testing.T) string {
	t.Helper()
	return fmt.Sprintf("127.0.0.1:%d", freePort(t))
}

// process is a program that runs in the background. It is killed when the test ends.
type process struct {
	t    *testing.T
	cmd  *exec.Cmd
	log  string
	done chan struct{}
}

// startProcess starts cmd. Its output is logged if the test fails.
func startProcess(t *testing.T, cmd *exec.Cmd) *process {
	t.Helper()
	p := &process{t: t, cmd: cmd, log: filepath.Join(t.TempDir(), "output"), done: make(chan struct{})}
	f, err := os.Create(p.log)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }() // the child has its own descriptor
	cmd.Stdout, cmd.Stderr = f, f
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { _ = cmd.Wait(); close(p.done) }() // wait reports the exit code
	t.Cleanup(func() {
		if p.kill(); t.Failed() {
			out := p.output()
			t.Logf("output of %s:\n%s", cmd, out[max(0, len(out)-8<<10):])
		}
	})
	return p
}

// output returns what the process has written to standard output and standard error.
func (p *process) output() string {
	b, _ := os.ReadFile(p.log) // startProcess has created it
	return string(b)
}

func (p *process) exited() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// awaitOutput waits until the process has written text, and fails the test if it exits instead.
func (p *process) awaitOutput(text string) {
	p.t.Helper()
	workload.Until(p.t, "the output contains "+text, func() bool { return p.exited() || strings.Contains(p.output(), text) })
	if !strings.Contains(p.output(), text) {
		p.t.Fatalf("%s exited without writing %q", p.cmd, text)
	}
}

// wait waits until the process has exited, and returns its exit code.
func (p *process) wait() int {
	p.t.Helper()
	workload.Until(p.t, "the process exits", p.exited)
	return p.cmd.ProcessState.ExitCode()
}

// stop sends SIGTERM and expects a clean exit.
func (p *process) stop() {
	p.t.Helper()
	if err := p.cmd.Process.Signal(syscall.SIGTERM); err != nil {
		p.t.Fatal(err)
	}
	if code := p.wait(); code != 0 {
		p.t.Errorf("exit code %d after SIGTERM", code)
	}
}

// kill sends SIGKILL and waits for the process to exit.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // it may have exited already
	<-p.done
}

// installation is a data directory and the `parley serve` that runs on it.
type installation struct {
	*process
	t         *testing.T
	dir, url  string
	setupLink string // as printed by the latest start, or empty
}

// newInstallation returns an installation on a loopback port that has not been started.
func newInstallation(t *testing.T) *installation {
	t.Helper()
	return &installation{t: t, dir: filepath.Join(t.TempDir(), "data"), url: "http://" + freeAddr(t)}
}

// startServe starts `parley serve` in an empty directory, with additional flags.
func startServe(t *testing.T, flags ...string) *installation {
	t.Helper()
	s := newInstallation(t)
	s.start(flags...)
	return s
}

// launch starts `parley serve` without waiting for it.
func (s *installation) launch(flags ...string) *process {
	s.t.Helper()
	return startProcess(s.t, exec.Command(binary(s.t), append([]string{"serve", "--data", s.dir, "--url", s.url}, flags...)...))
}

// start starts `parley serve`, also after stop or kill, and waits until it is ready.
func (s *installation) start(flags ...string) {
	s.t.Helper()
	s.process = s.launch(flags...)
	s.awaitOutput("Parley is up")
	s.setupLink = regexp.MustCompile(`\S+#setup=\S+`).FindString(s.output())
}

// tryParley runs an operator command with --data and returns its standard output.
func (s *installation) tryParley(args ...string) (string, error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), workload.Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, binary(s.t), append([]string{"--data", s.dir}, args...)...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("parley %s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	}
	return string(out), err
}

// parley runs an operator command that must succeed.
func (s *installation) parley(args ...string) string {
	s.t.Helper()
	out, err := s.tryParley(args...)
	if err != nil {
		s.t.Fatal(err)
	}
	return out
}

// parleyUntilOK repeats an operator command until it succeeds.
func (s *installation) parleyUntilOK(args ...string) {
	s.t.Helper()
	var err error
	defer func() {
		if err != nil {
			s.t.Log(err)
		}
	}()
	workload.Until(s.t, "the command succeeds", func() bool { _, err = s.tryParley(args...); return err == nil })
}

// parleyJSON runs an operator command with -o json and decodes its output.
func (s *installation) parleyJSON(into any, args ...string) {
	s.t.Helper()
	out := s.parley(append(args, "-o", "json")...)
	if err := json.Unmarshal([]byte(out), into); err != nil {
		s.t.Fatalf("parley %s: %v\n%s", strings.Join(args, " "), err, out)
	}
}

// createWorkspace creates a workspace with operator commands. Its users are members of #general,
// and the first one is the owner. It returns that channel and a client for each user.
func (s *installation) createWorkspace(slug string, users ...string) (chat.AdminChannel, []*client.Client) {
	s.t.Helper()
	s.parley("workspace", "create", "--slug", slug, "--name", slug, "--region", "main")
	s.parleyUntilOK("user", "list", "--workspace", slug)
	admin := s.client(slug, "")
	general := chat.AdminChannelRequest{Name: "general"}
	var clients []*client.Client
	for i, name := range users {
		made, err := admin.PutUsers(s.t.Context(), []chat.NewUser{{Name: name, Email: name + "@example.com", Admin: i == 0, Owner: i == 0}})
		if err != nil {
			s.t.Fatal(err)
		}
		general.Members = append(general.Members, made[0].ID)
		clients = append(clients, s.client(slug, string(made[0].ID)))
	}
	channel, err := admin.AdminCreateChannel(s.t.Context(), general)
	if err != nil {
		s.t.Fatal(err)
	}
	return channel, clients
}

// client returns a client for a user's name or ID, or with a service token if user is empty.
func (s *installation) client(workspace, user string) *client.Client {
	s.t.Helper()
	who := []string{"--user", user}
	if user == "" {
		who = []string{"--role", "admin"}
	}
	var issued struct{ Token string }
	s.parleyJSON(&issued, append([]string{"workspace", "token", workspace}, who...)...)
	c, err := client.New(client.Config{URL: s.url, Token: issued.Token})
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(c.Close)
	return c
}
