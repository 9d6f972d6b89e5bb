package serve

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"connectrpc.com/connect"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/common/expfmt"

	"parley/controlplane/node"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/redact"
	"parley/internal/server/diagnostics"
)

// withRecentLog returns a logger that also keeps its recent lines for debug bundles. It keeps the level info even if log drops it.
func withRecentLog(ctx context.Context, log *slog.Logger) (*slog.Logger, *diagnostics.Log) {
	recent, level := new(diagnostics.Log), slog.LevelInfo
	if log.Enabled(ctx, slog.LevelDebug) {
		level = slog.LevelDebug
	}
	return slog.New(slog.NewMultiHandler(recent.Handler(level), log.Handler())), recent
}

// diagnosticsService returns the path and the handler of DiagnosticsService.
func (s *server) diagnosticsService() (string, http.Handler) {
	const maxRequest = 16 << 10
	return controlv1connect.NewDiagnosticsServiceHandler(&diagnostics.Service{Machine: s.id.Name, Log: s.log, Files: diagnostics.Files{
		"machine.json": s.writeDescription, "settings.json": s.writeSettings, "log.jsonl": s.writeLog, "metrics.txt": s.writeMetrics,
	}}, connect.WithReadMaxBytes(maxRequest))
}

// description is the content of machine.json.
type description struct {
	Name     string            `json:"name"`
	Hostname string            `json:"hostname"`
	Region   string            `json:"region"`
	Zone     string            `json:"zone,omitempty"`
	Version  string            `json:"version"`
	Build    map[string]string `json:"build"`
	CPUs     int               `json:"cpus"`
	Time     time.Time         `json:"time"`
	Started  *time.Time        `json:"started,omitempty"`
	NotReady string            `json:"not_ready,omitempty"`
}

func (s *server) writeDescription(_ context.Context, w io.Writer) error {
	d := description{
		Name: s.id.Name, Region: s.id.Region, Zone: s.id.Zone, Version: s.Build, CPUs: runtime.GOMAXPROCS(0), Time: time.Now(), Started: s.startedAt.Load(),
		Build: map[string]string{"go": runtime.Version(), "platform": runtime.GOOS + "/" + runtime.GOARCH},
	}
	d.Hostname, _ = os.Hostname() // it stays empty
	if build, ok := debug.ReadBuildInfo(); ok {
		for _, setting := range build.Settings {
			if strings.HasPrefix(setting.Key, "vcs.") {
				d.Build[setting.Key] = setting.Value
			}
		}
	}
	if err := s.checkServing(); err != nil {
		d.NotReady = s.redactor().Text(s.summarize(err))
	}
	return writeIndented(w, d)
}

func (s *server) writeSettings(_ context.Context, w io.Writer) error {
	return writeIndented(w, publicSettings(s.allSettings()))
}

func writeIndented(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

func (s *server) writeLog(_ context.Context, w io.Writer) error {
	lines, err := s.redactor().JSON(s.recent.Bytes())
	if err == nil {
		_, err = w.Write(lines)
	}
	return err
}

// redactor returns a Redactor that knows the secrets of this machine's settings.
func (s *server) redactor() *redact.Redactor {
	return redact.New(append(secretsOf(s.allSettings()), s.replicaCredentials()...)...)
}

func (s *server) writeMetrics(_ context.Context, w io.Writer) error {
	families, failed := s.monitor.Gather()
	if len(families) == 0 && failed == nil { // no role has started
		process := prometheus.NewRegistry()
		process.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
		families, failed = process.Gather()
	}
	for _, f := range families {
		if _, err := expfmt.MetricFamilyToText(w, f); err != nil {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}

// Diagnostics returns clients for this machine and the other machines with the control role that it knows, by name. They work
// while no control node knows the cluster's state or an operator token.
func (l *Local) Diagnostics() map[string]controlv1connect.DiagnosticsServiceClient {
	addrs := map[string]string{l.id.Name: l.addr}
	for _, p := range l.id.Peers {
		addrs[p.Name] = p.ControlAddr
	}
	clients := map[string]controlv1connect.DiagnosticsServiceClient{}
	for name, addr := range addrs {
		clients[name] = controlv1connect.NewDiagnosticsServiceClient(l.web, "https://"+addr+node.PathLocal, connect.WithReadMaxBytes(diagnostics.MaxMessageBytes))
	}
	return clients
}
