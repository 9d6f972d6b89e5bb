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

// checkStoredSearch searches the messages that an earlier build indexed. Results may be degraded while
// the cell rebuilds a Bleve index, but the first result that is not must be complete.
func checkStoredSearch(t *testing.T, d *dev, dir string, want stored) {
	t.Helper()
	for name, ch := range want.Channels {
		reader := d.with(t, strings.TrimSpace(d.must(t, nil, "workspace", "token", "stored", "--user", string(want.People[ch.Members[0]]))), 0)
		word := strings.Fields(ch.Messages[0].Text)[0]
		var there, found []topology.MessageID
		for _, m := range ch.Messages {
			if slices.Contains(strings.Fields(m.Text), word) {
				there = append(there, m.ID)
			}
		}
		query := client.SearchQuery{Text: word, Channel: storedChannel(t, reader, name).ID, Limit: 100}
		eventually(t, "a full search", func() string {
			page, err := reader.Search(step(t), query)
			if err != nil {
				t.Fatalf("searching #%s: %v", name, err)
			}
			if page.Degraded {
				return "a degraded search"
			}
			for _, m := range page.Messages {
				found = append(found, m.MessageID)
			}
			return "a full search"
		})
		slices.Sort(there)
		slices.Sort(found)
		if diff := cmp.Diff(there, found); diff != "" {
			t.Errorf("%q in #%s (-stored +found):\n%s", word, name, diff)
		}
	}
	eventually(t, "", func() string {
		left, err := filepath.Glob(filepath.Join(dir, "eu-1", "search"))
		if err != nil {
			return err.Error()
		}
		return strings.Join(left, " ")
	})
}
