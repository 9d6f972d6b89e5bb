package regions

import "testing"

// A full load removes the limits that were withdrawn while the reader was disconnected, and keeps those
// whose new value is invalid.
func TestLimits_AfterAFullLoad(t *testing.T) {
	table := NewTable("eu")
	load := func(values map[string]string) (bad []string) {
		table.beginLoad()
		us := []update{{key: keyMeta, value: []byte(meta{Index: 1, Complete: true}.text())}}
		for ws, v := range values {
			us = append(us, update{key: limitsPrefix + ws, value: []byte(v)})
		}
		defer table.sweepPublished(false)
		return table.apply(us)
	}
	load(map[string]string{"W1": `{"weight":4}`, "W2": `{"posts_per_s":5}`})
	if got := table.Limits("W2"); got != (Limits{PostsPerS: 5}) {
		t.Errorf("published limits: %+v", got)
	}
	if bad := load(map[string]string{"W1": `{`}); len(bad) != 1 || table.Limits("W1").Weight != 4 || table.Limits("W2") != (Limits{}) {
		t.Errorf("invalid keys %v, limits %+v", bad, table.limits.all())
	}
}
