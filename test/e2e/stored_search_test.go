//go:build e2e || engines

package e2e_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"parley/client"
	"parley/internal/topology"
)

// checkStoredSearch searches the index that an earlier build wrote, and searches again after the
// index is rebuilt.
func checkStoredSearch(t *testing.T, d *dev, dir string, want stored) {
	t.Helper()
	for _, when := range []string{"at first", "in the new index"} {
		for name, ch := range want.Channels {
			reader := d.with(t, strings.TrimSpace(d.must(t, nil, "workspace", "token", "stored", "--user", string(want.People[ch.Members[0]]))), 0)
			word := strings.Fields(ch.Messages[0].Text)[0]
			var there []topology.MessageID
			for _, m := range ch.Messages {
				if slices.Contains(strings.Fields(m.Text), word) {
					there = append(there, m.ID)
				}
			}
			page, err := reader.Search(step(t), client.SearchQuery{Text: word, Channel: storedChannel(t, reader, name).ID, Limit: 100})
			if err != nil || page.Degraded {
				t.Fatalf("%s: searching #%s: degraded %v, %v", when, name, page.Degraded, err)
			}
			var found []topology.MessageID
			for _, m := range page.Messages {
				found = append(found, m.MessageID)
			}
			slices.Sort(there)
			slices.Sort(found)
			if diff := cmp.Diff(there, found); diff != "" {
				t.Errorf("%s: %q in #%s (-stored +found):\n%s", when, word, name, diff)
			}
		}
		eventually(t, "", func() string {
			left, err := filepath.Glob(filepath.Join(dir, "eu-1", "search", "*"))
			if err != nil {
				return err.Error()
			}
			return strings.Join(left, " ")
		})
	}
}
