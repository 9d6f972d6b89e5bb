//go:build e2e

package e2e_test

import (
	"strings"
	"testing"
)

// checkDelete deletes the workspace that checkOperators created while a user is connected to it.
func checkDelete(t *testing.T, d *dev) {
	t.Helper()
	var seeded struct {
		Users []struct{ Token string }
	}
	d.must(t, &seeded, "seed", "--workspace", "initech", "--users", "2", "--channels", "2", "--members-per-channel", "2", "-o", "json")
	chat := sit(t, d.CLI.Command(t.Context(), "chat", "--user-token", seeded.Users[0].Token, "--region", "eu", "--channel", "seed-1"), chatWidth, chatHeight)
	chat.sees(t, "#seed-1 ·", "#seed-2")

	d.must(t, nil, "channel", "delete", "seed-2", "--workspace", "initech", "--yes")
	eventually(t, "seed-1 alone", func() string {
		out := d.must(t, nil, "channel", "list", "--workspace", "initech")
		if strings.Contains(out, "seed-1") && !strings.Contains(out, "seed-2") {
			return "seed-1 alone"
		}
		return out
	})

	asked := sit(t, d.CLI.Command(t.Context(), "workspace", "delete", "initech"), chatWidth, chatHeight)
	asked.sees(t, "users: 2, channels: 1", "Type initech")
	asked.enters(t, "initech")
	asked.sees(t, "workspace initech deleted")
	chat.sees(t, "error: the workspace was deleted")
	if out := d.must(t, nil, "workspace", "list"); strings.Contains(out, "initech") {
		t.Errorf("deleted workspace is still listed:\n%s", out)
	}
}
