//go:build e2e

package e2e_test

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// One cell has the standbys of three busy workspaces. An operator's plan moves one out, and automatic rebalancing another.
func TestRebalance_MovesStandbys(t *testing.T) {
	t.Parallel()
	d := start(t, t.TempDir(), "--regions", "eu", "--cells", "6", "--gateways", "1", "--servers", "1")
	d.must(t, nil, "policy", "set", "--automatic=false")
	eachCell := func(cells string, args ...string) {
		for cell := range strings.FieldsSeq(cells) {
			d.must(t, nil, append(args, cell)...)
		}
	}
	slugs := []string{"busy-1", "busy-2", "busy-3"}
	for i, slug := range slugs {
		d.must(t, nil, "workspace", "create", "--slug", slug, "--region", "eu", "--pin", fmt.Sprint("eu-", i+1))
	}
	eachCell("eu-1 eu-2 eu-3 eu-5 eu-6", "cell", "cordon")
	for _, slug := range slugs {
		d.must(t, nil, "workspace", "update", slug, "--standby", "auto")
	}
	eachCell("eu-1 eu-2 eu-3 eu-5 eu-6", "cell", "uncordon")
	eachCell("eu-1 eu-2 eu-3 eu-4 eu-5 eu-6", "cell", "update", "--max-posts-per-s", "20")
	for _, slug := range slugs {
		keepPosting(t, d, slug)
	}
	// readyOutside counts the ready standbys that have left eu-4, and checks that none is unprotected meanwhile.
	readyOutside := func() string {
		n := 0
		for _, slug := range slugs {
			var w struct {
				StandbyPolicy string `json:"standby_policy"`
				Standby       struct {
					Cell, Status string
					ReplacesCell string `json:"replaces_cell"`
				}
			}
			d.must(t, &w, "workspace", "show", slug, "-o", "json")
			if w.StandbyPolicy != "auto" || w.Standby.Cell != "eu-4" && w.Standby.Status != "ready" && w.Standby.ReplacesCell == "" {
				t.Fatalf("workspace %s: %+v", slug, w)
			}
			if w.Standby.Cell != "eu-4" && w.Standby.Status == "ready" {
				n++
			}
		}
		return strconv.Itoa(n)
	}

	// Until every cell has reported its load, a primary's cell can look as idle as eu-5 and eu-6.
	toIdleCell := regexp.MustCompile(`STANDBY OF .*\nbusy-\d +eu-4 +eu-[56] `)
	eventually(t, "a move to an idle cell", func() string {
		if out := d.must(t, nil, "cell", "why", "eu-4"); !toIdleCell.MatchString(out) {
			return out
		}
		return "a move to an idle cell"
	})
	var plan struct{ ID string }
	eventually(t, "true", func() string {
		d.must(t, &plan, "rebalance", "--max-moves", "1", "-o", "json")
		return strconv.FormatBool(plan.ID != "")
	})
	d.must(t, nil, "rebalance", "--apply", plan.ID)
	if got := readyOutside(); got != "1" {
		t.Fatalf("the plan has moved %s standbys, want 1", got)
	}
	d.must(t, nil, "policy", "set", "--automatic")
	eventually(t, "2", readyOutside)
}

// keepPosting sends ten posts per second to a workspace until the test ends. None may fail.
func keepPosting(t *testing.T, d *dev, slug string) {
	t.Helper()
	const users = 10
	var seeded struct {
		Users    []struct{ Token string }
		Channels []struct{ ID topology.ChannelID }
	}
	d.must(t, &seeded, "seed", "--workspace", slug, "--users", strconv.Itoa(users), "--channels", "1",
		"--members-per-channel", strconv.Itoa(users), "-o", "json")
	var posters sync.WaitGroup
	for _, user := range seeded.Users {
		c := d.with(t, user.Token, 0)
		posters.Go(func() {
			for sleep.For(t.Context(), time.Second) == nil {
				ctx, cancel := context.WithTimeout(t.Context(), stepMax)
				if _, err := c.Post(ctx, seeded.Channels[0].ID, chat.PostRequest{Text: "busy"}); err != nil && t.Context().Err() == nil {
					t.Errorf("a post to %s failed: %v", slug, err)
				}
				cancel()
			}
		})
	}
	t.Cleanup(posters.Wait)
}
