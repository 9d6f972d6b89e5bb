package workload

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"parley/bench/load"
	"parley/internal/problem"
	"parley/internal/sleep"
)

// profile records a CPU profile of Parley in an extra run, so that profiling overhead does not
// affect the results.
func (e *Env) profile(ctx context.Context, s *subject, p load.Plan, file string) ([]Share, error) {
	if e.Profile <= 0 {
		return nil, nil
	}
	p.For = e.Profile + time.Second
	if e.Profiles != "" {
		file = filepath.Join(e.Profiles, filepath.Base(file))
	}
	e.Say("parley: profiling")
	if err := s.recordUnderLoad(ctx, p, func() error { return s.parley.Profile(ctx, e.Profile, file) }); err != nil {
		return nil, err
	}
	return profileShares(ctx, file)
}

// recordUnderLoad runs p on s, and calls record once the warm-up is over.
func (s *subject) recordUnderLoad(ctx context.Context, p load.Plan, record func() error) error {
	recorded := make(chan error, 1)
	go func() {
		err := sleep.For(ctx, p.Warm)
		if err == nil {
			err = record()
		}
		recorded <- err
	}()
	_, err := s.measure(ctx, p, nil)
	return errors.Join(err, <-recorded)
}

// rule assigns a profile sample to a category if a function name in its stack contains text.
type rule struct{ text, category string }

// rules returns the classification rules. The first match wins, so specific rules come first.
// Renamed edge symbols are also listed under their old names, for profiles of older builds.
func rules() []rule {
	return []rule{
		{"runtime.gcBgMarkWorker", "garbage collection"},
		{"runtime.gcAssistAlloc", "garbage collection"},
		{"runtime.bgsweep", "garbage collection"},
		{"runtime.bgscavenge", "garbage collection"},
		{"edge.(*sendQueue).tryWrite", "edge: writing to the client sockets"},
		{"edge.(*queue).tryWrite", "edge: writing to the client sockets"},
		{"edge.(*sendQueue).write", "edge: writing to the client sockets"},
		{"edge.(*queue).write", "edge: writing to the client sockets"},
		{"edge.(*directWriter)", "edge: writing to the client sockets"},
		{"edge.(*direct)", "edge: writing to the client sockets"},
		{"edge.(*tlsTransport).encrypt", "edge: writing to the client sockets"},
		{"edge.(*session).handleClientFrame", "edge: client frames"},
		{"edge.(*session).take", "edge: client frames"},
		{"websocket.(*Conn).", "edge: reading the client sockets"},
		{"edge.(*socketReader)", "edge: reading the client sockets"},
		{"edge.(*readBuffer)", "edge: reading the client sockets"},
		{"edge.(*intake)", "edge: reading the client sockets"},
		{"edge.(*session).turn", "edge: client frames"},
		{"edge.(*session).waitOn", "edge: client frames"},
		{"edge.(*session).read", "edge: client frames"},
		{"edge.(*pollLoop)", "edge: reading the client sockets"},
		{"edge.(*gatewayLink)", "edge: frames from the links (decode, groups, queues)"},
		{"edge.(*wire)", "edge: frames from the links (decode, groups, queues)"},
		{"link.(*Conn).readLane", "link: reading lanes"},
		{"link.(*Conn).writeLane", "link: writing lanes"},
		{"parley/cell/feature/notify/webpush", "notifications: encrypting and sending"},
		{"quic-go.(*ReceiveStream).Read", "QUIC: packets, crypto, acknowledgements"},
		{"quic-go.(*SendStream).Write", "QUIC: packets, crypto, acknowledgements"},
		{"parley/cell/store/blob", "blob store"},
		{"parley/cell/feature/files", "files"},
		{"quic-go", "QUIC: packets, crypto, acknowledgements"},
		{"modernc.org/sqlite", "directory (SQLite)"},
		{"database/sql", "directory (SQLite)"},
		{"parley/cell/feature/notify", "notifications: choosing recipients and queueing"},
		{"parley/cell/feature/worker", "workers (event log to mentions)"},
		{"pebble", "message store (Pebble)"},
		{"parley/cell/chat/channel", "channel server"},
		{"parley/cell/chat/gateway", "gateway"},
		{"parley/cell", "cell: other"},
		{"parley/edge", "edge: other"},
		{"hashicorp/raft", "control plane"},
		{"go.etcd.io", "etcd"},
		{"runtime.schedule", "Go scheduler"},
		{"runtime.mcall", "Go scheduler"},
		{"runtime.mstart", "Go scheduler"},
	}
}

const pprofTimeout = time.Minute

// profileShares breaks a CPU profile down by category. It requires the go tool.
func profileShares(ctx context.Context, file string) ([]Share, error) {
	ctx, cancel := context.WithTimeout(ctx, pprofTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "go", "tool", "pprof", "-traces", file).Output() //nolint:gosec // the benchmark wrote this file
	if err != nil {
		return nil, problem.Wrap(err, problem.Unavailable, "cannot read the CPU profile with go tool pprof")
	}
	return parseTraces(out), nil
}

// parseTraces parses the output of `go tool pprof -traces`: stacks separated by lines of dashes,
// each starting with its CPU time.
func parseTraces(traces []byte) []Share {
	var (
		sum   = map[string]time.Duration{}
		total time.Duration
		spent time.Duration
		stack strings.Builder
	)
	flush := func() {
		if spent > 0 {
			sum[categoryOf(stack.String())] += spent
			total += spent
		}
		spent = 0
		stack.Reset()
	}
	lines := bufio.NewScanner(bytes.NewReader(traces))
	for lines.Scan() {
		line := lines.Text()
		if strings.HasPrefix(line, "---") {
			flush()
			continue
		}
		fields := strings.Fields(line)
		if len(fields) > 1 && spent == 0 && stack.Len() == 0 {
			if d, err := time.ParseDuration(strings.TrimSuffix(fields[0], "mins")); err == nil {
				spent = d
				fields = fields[1:]
			}
		}
		if spent > 0 {
			stack.WriteString(strings.Join(fields, " ") + "\n")
		}
	}
	flush()
	var out []Share
	for what, d := range sum {
		out = append(out, Share{What: what, Percent: 100 * float64(d) / float64(total)})
	}
	sortShares(out)
	return out
}

func categoryOf(stack string) string {
	for _, r := range rules() {
		if strings.Contains(stack, r.text) {
			return r.category
		}
	}
	return "other"
}
