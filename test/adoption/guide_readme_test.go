//go:build e2e

package adoption_test

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/test/internal/guide"
)

// simulateClone puts the Makefile and the binary under test into the shell's directory, with an empty build script. A build takes
// minutes, and make test-install covers it.
func simulateClone(t *testing.T, sh *guide.Shell) {
	t.Helper()
	makefile, err := filepath.Abs("../../Makefile")
	testutil.Must(t, err)
	sh.Save("tools/build.sh", "")
	testutil.Must(t, os.Symlink(makefile, filepath.Join(sh.Dir, "Makefile")))
	testutil.Must(t, os.Mkdir(filepath.Join(sh.Dir, "bin"), 0o700))
	testutil.Must(t, os.Symlink(clustertest.Binary(t, "parley"), filepath.Join(sh.Dir, "bin/parley")))
}

// serveFrom starts the `parley serve` of a block for the installation, and waits until it is ready.
func (s *installation) serveFrom(sh *guide.Shell, block string) {
	s.t.Helper()
	s.Process = sh.Start(block).Process
	s.AwaitOutput("Parley is up")
	s.setupLink = regexp.MustCompile(`\S+#setup=\S+`).FindString(s.Output())
}

func TestGuide_README(t *testing.T) {
	t.Parallel()
	s := newInstallation(t)
	sh := guide.NewShell(t).With("make serve", "make serve URL="+s.url)
	guide.Follow(t, "../../README.md", []guide.Step{
		{Block: "make serve", Run: func(block string) {
			simulateClone(t, sh)
			s.serveFrom(sh, block)
			if r := s.callSetup(&http.Client{}, "", s.setupLink, "Acme"); r.Slug != "acme" {
				t.Errorf("the printed link returned %+v, want the workspace acme", r)
			}
		}},
		{Block: "--advertise 10.0.0.1", Elsewhere: "the guide to high availability has the same command"},
		{Block: "--join TOKEN", Elsewhere: "the guide to high availability has the same commands"},
		{Block: "--roles edge", Elsewhere: "it needs engines, and the guide to a large installation has the same commands"},
	})
}
