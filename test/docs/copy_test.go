package docs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"parley/internal/testkit/testutil"
	"parley/test/internal/guide"
)

func TestHostATeam_CopiesAndRestoresTheData(t *testing.T) {
	const page = "../../docs/guides/host-a-team.md"
	for name, create := range map[string]string{"directory": "mkdir lib/serve", "link": "mkdir disk; ln -s ../disk lib/serve"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			local := strings.NewReplacer("/var/lib/parley", "lib", "/backups", "backups", "parley:", strconv.Itoa(os.Getuid()))
			script := strings.Join([]string{
				"systemctl() { :; }; apt() { :; }; mkdir lib backups", create, "echo old > lib/serve/serve.json",
				local.Replace(guide.Block(t, page, "systemctl stop")),
				"echo new > lib/serve/serve.json; touch lib/serve/later",
				local.Replace(guide.Block(t, page, "tar -tzf")),
			}, "\n")
			sh := exec.CommandContext(t.Context(), "sh", "-ec", script)
			sh.Dir = dir
			out, err := sh.CombinedOutput()
			testutil.Mustf(t, err, "%s", out)
			data := filepath.Join(dir, map[string]string{"directory": "lib/serve", "link": "disk"}[name])
			files, err := os.ReadDir(data)
			testutil.Must(t, err)
			if content, _ := os.ReadFile(filepath.Join(data, "serve.json")); string(content) != "old\n" || len(files) != 1 {
				t.Errorf("the restored directory has %v, and serve.json has %q", files, content)
			}
		})
	}
}
