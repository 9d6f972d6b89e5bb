//go:build e2e

package adoption_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"parley/internal/testcluster"
	"parley/internal/testcluster/clustertest"
	"parley/internal/testutil"
	"parley/test/workload"
)

// manualBlocks returns the code blocks in the numbered steps of a section of the manual.
func manualBlocks(t *testing.T, heading string, local *strings.Replacer) (blocks []string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/operations/serve.md")
	testutil.Must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, m := range regexp.MustCompile("(?s)```[a-z]*(\n.*?)```").FindAllStringSubmatch(section, -1) {
		blocks = append(blocks, local.Replace(strings.ReplaceAll(m[1], "\n   ", "\n")))
	}
	return blocks
}

// Each machine is a loopback address with the ports of the manual.
func TestServe_AddSecondMachine(t *testing.T) {
	t.Parallel()
	s, second := startServe(t), t.TempDir()
	s.createWorkspace("acme")
	seeded := s.Parley(append(workload.SeedArgs("acme"), "-o", "json")...).Stdout
	certs := filepath.Join(second, "certs")
	steps := manualBlocks(t, "Add a second machine", strings.NewReplacer(
		"10.0.0.", valueOf(testcluster.LoopbackSubnet(t.Context()))+".", "https://chat.example.com", s.url,
		"/var/lib/parley/serve", s.dir, "/var/lib/parley", second, "/etc/parley/certs/main-2", certs, "--out main-2", "--out "+certs,
	))
	if len(steps) != 4 {
		t.Fatalf("the manual has %d code blocks, and this test follows 4", len(steps))
	}
	configFile := func(text string) string {
		file := filepath.Join(t.TempDir(), "config.yaml")
		testutil.Must(t, os.WriteFile(file, []byte(text), 0o600))
		return file
	}
	run := func(commands string) {
		for line := range strings.Lines(strings.TrimSpace(commands)) {
			s.Parley(strings.Fields(line)[1:]...)
		}
	}

	s.Stop()
	advertised := configFile(steps[0])
	s.start("--config", advertised)
	users := workload.Start(t, []byte(seeded), s.url)
	run(steps[1])
	clustertest.Start(t, exec.Command(clustertest.Binary(t, "parley"), "cell", "--config", configFile(steps[2])))
	s.Eventually(append(strings.Fields(steps[3])[1:], "--dry-run")...)
	run(steps[3])
	if closed := users.Verify(); closed != 0 {
		t.Errorf("%d sockets closed during the move", closed)
	}
	if shown := s.Parley("workspace", "show", "acme", "-o", "json").Stdout; !regexp.MustCompile(`"cell":\s*"main-2"`).MatchString(shown) {
		t.Errorf("the workspace is not in main-2: %s", shown)
	}

	s.Stop()
	s.start("--config", advertised)
	s.Eventually("user", "create", "ann", "--workspace", "acme")
	s.Eventually("status")
}
