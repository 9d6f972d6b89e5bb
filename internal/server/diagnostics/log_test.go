package diagnostics_test

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"strings"
	"testing"

	"parley/internal/server/diagnostics"
)

func TestLog_KeepsWarningsThroughAFloodWithinItsLimit(t *testing.T) {
	var recent diagnostics.Log
	log := slog.New(recent.Handler(slog.LevelInfo))
	log.Info("oldest")
	log.Warn("the cause")
	log.Error("huge", "err", strings.Repeat("x", 1<<20))
	for i := range 20_000 {
		log.Info("WARN in a message", "number", i)
	}
	log.Error("the effect")
	var messages []string
	for line := range bytes.Lines(recent.Bytes()) {
		var record struct{ Msg string }
		if err := json.Unmarshal(line, &record); err != nil {
			t.Fatalf("%v: %s", err, line)
		}
		messages = append(messages, record.Msg)
	}
	if messages[0] != "the cause" || !strings.HasPrefix(messages[1], "omitted a line") || messages[len(messages)-1] != "the effect" {
		t.Errorf("the log starts with %q and ends with %q", messages[:2], messages[len(messages)-1])
	}
	if all := recent.Bytes(); len(all) > 1<<20 || !bytes.Contains(all, []byte(`"number":19999`)) {
		t.Errorf("the log has %d bytes, or lacks the latest line", len(all))
	}
}

func BenchmarkLog(b *testing.B) {
	log := slog.New(new(diagnostics.Log).Handler(slog.LevelInfo))
	for b.Loop() {
		log.Info("user signed in", "workspace", "W01MBXH6B5P1JYF0R7AR48PTEN3", "user", "U01MBXH6B5P1JYF0R7AR48PTEN3", "client", "10.0.0.1")
	}
}
