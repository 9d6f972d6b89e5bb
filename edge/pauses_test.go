package edge_test

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"parley/internal/wire/frame"
)

// value returns the metric with the given label value ("" matches any) and reports whether it
// exists.
func value(t *testing.T, r *prometheus.Registry, name, label string) (float64, bool) {
	t.Helper()
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			has := label == ""
			for _, l := range m.GetLabel() {
				has = has || l.GetValue() == label
			}
			if f.GetName() == name && has {
				return m.GetGauge().GetValue() + m.GetCounter().GetValue(), true
			}
		}
	}
	return 0, false
}

func awaitValue(t *testing.T, r *prometheus.Registry, name, label string, is func(float64) bool) {
	t.Helper()
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(patience); time.Now().Before(end); <-tick.C {
		if v, ok := value(t, r, name, label); ok && is(v) {
			return
		}
	}
	v, ok := value(t, r, name, label)
	t.Fatalf("timed out waiting for %s with label %q: value %v, found %v", name, label, v, ok)
}

// Pause metrics report the cause: first an unacknowledged post, then a socket without a gateway.
func TestPauses_AreReportedByCause(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	g := w.gateway(t, "gw-1", "eu-1")
	e := w.edge(t)
	s, o := w.open(t, e, g, "U1")
	const pause, homeless = "parley_workspace_pause_seconds", "parley_edge_homeless_sockets"
	if _, told := value(t, w.told, pause, "W1"); told {
		t.Error("a pause was reported although no client waited")
	}
	s.write(`{"type":"post","id":"a","channel_id":"C1","text":"x"}`)
	awaitValue(t, w.told, pause, "posts", func(v float64) bool { return v >= 1 })
	p := await[frame.Post](g, 1)[0]
	g.onC1(frame.Answer{Session: o.Session, Req: p.Req, Body: frame.AnswerBody{Channel: "C1", Message: "M", Rev: 1, Seq: 1}})
	w.unlist("gw-1")
	g.stop()
	awaitValue(t, w.told, homeless, "", func(v float64) bool { return v == 1 })
	awaitValue(t, w.told, pause, "gateway", func(v float64) bool { return v >= 1 })
	w.gateway(t, "gw-2", "eu-1")
	awaitValue(t, w.told, homeless, "", func(v float64) bool { return v == 0 })
}
