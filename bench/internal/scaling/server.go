package scaling

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	"parley/bench/backlog"
	"parley/bench/internal/launch"
	"parley/internal/sleep"
	"parley/internal/testkit/process"
	"parley/internal/testkit/testcluster"
)

// server is a running `parley serve`.
type server struct {
	process       *process.Process
	cli           testcluster.CLI
	http          *http.Client
	data          string
	url, adminURL string
}

func (p *Prepared) startServer(ctx context.Context, binary string) (*server, error) {
	admin, err := testcluster.FreeAddr(ctx)
	if err != nil {
		return nil, err
	}
	s := &server{data: filepath.Join(p.workDir(), filepath.Base(p.snapshot())), url: p.URL, adminURL: "http://" + admin}
	s.cli = testcluster.CLI{Binary: binary, Flags: []string{"--data", s.data}, Dir: p.workDir(), Timeout: launch.Timeout}
	s.http = &http.Client{Transport: &http.Transport{}, Timeout: launch.Timeout}
	log := filepath.Join(p.workDir(), "serve.log")
	s.process = process.New(process.Config{
		Name: "parley serve", Binary: binary, Args: []string{"serve", "--data", s.data, "--url", s.url, "--admin", admin},
		Env: s.cli.Environ(), OnlyEnv: true, LogFile: log, Ready: process.Line(log, "Parley is up", new(string)),
	})
	ctx, cancel := context.WithTimeout(ctx, launch.Timeout)
	defer cancel()
	if err := s.process.Start(ctx); err != nil {
		return nil, errors.Join(err, s.process.Kill())
	}
	return s, nil
}

// close kills the server. Its data is a disposable copy.
func (s *server) close() {
	s.http.CloseIdleConnections()
	_ = s.process.Kill() // it may have exited already
}

func (s *server) backlog(ctx context.Context) (float64, error) {
	page, err := launch.Metrics(ctx, s.adminURL)
	if err != nil {
		return 0, err
	}
	waiting, err := backlog.Read(page)
	return waiting.All, err
}

// A server is idle once it has used at most idleCPU in an idleInterval.
const idleInterval, idleCPU = 500 * time.Millisecond, 50 * time.Millisecond

// awaitIdle waits for the background work that a start or an operation has caused.
func (s *server) awaitIdle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, launch.Timeout)
	defer cancel()
	for {
		before, err := s.process.CPU()
		if err = errors.Join(err, sleep.For(ctx, idleInterval)); err != nil {
			return fmt.Errorf("the server did not become idle: %w", err)
		}
		if after, err := s.process.CPU(); err != nil || after-before <= idleCPU {
			return err
		}
	}
}

// send makes a request and reads its response, which must be a success.
func (s *server) send(ctx context.Context, token, method, path, body string) error {
	req, err := http.NewRequestWithContext(ctx, method, s.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	res, err := s.http.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }() // it was only read
	text, err := io.ReadAll(res.Body)
	if res.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s %s: %s: %.300s", method, path, res.Status, text)
	}
	return err
}
