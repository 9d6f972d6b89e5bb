package spare_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"parley/app/serve/internal/spare"
	"parley/internal/testkit/testutil"
)

func write(t *testing.T, file, content string, modified time.Time) {
	t.Helper()
	testutil.Must(t, os.MkdirAll(filepath.Dir(file), 0o700))
	testutil.Must(t, os.WriteFile(file, []byte(content), 0o600))
	testutil.Must(t, os.Chtimes(file, time.Time{}, modified))
}

func TestCheck(t *testing.T) {
	const name = "ca/ca.pem"
	saved := time.Now().Add(-time.Hour)
	for title, c := range map[string]struct {
		change   func(t *testing.T, file, copyFile string)
		want     string // "" if the file must not exist
		restored []string
	}{
		"damage is restored": {func(t *testing.T, file, _ string) { t.Helper(); write(t, file, "originaX", saved) }, "original", []string{name}},
		"an edit stays":      {func(t *testing.T, file, _ string) { t.Helper(); write(t, file, "edited", saved.Add(time.Minute)) }, "edited", nil},
		"a deletion stays":   {func(t *testing.T, file, _ string) { t.Helper(); testutil.Must(t, os.Remove(file)) }, "", nil},
		"a damaged copy is not used": {func(t *testing.T, _, copyFile string) {
			t.Helper()
			content, err := os.ReadFile(copyFile)
			testutil.Must(t, err)
			write(t, copyFile, string(content[:len(content)-1])+"X", saved)
		}, "original", nil},
	} {
		t.Run(title, func(t *testing.T) {
			files := spare.Files{Root: t.TempDir(), Patterns: []string{"ca/*"}}
			file, copyFile := filepath.Join(files.Root, name), filepath.Join(files.Root, spare.Dir, "ca%2Fca.pem")
			write(t, file, "original", saved)
			_, err := files.Check()
			testutil.Must(t, err)

			c.change(t, file, copyFile)
			restored, err := files.Check()
			testutil.Must(t, err)
			if got, _ := os.ReadFile(file); string(got) != c.want || !slices.Equal(restored, c.restored) {
				t.Errorf("the file has %q and Check restored %v, want %q and %v", got, restored, c.want, c.restored)
			}
			if _, err := os.Stat(copyFile); (err == nil) != (c.want != "") {
				t.Errorf("the copy does not follow its file: %v", err)
			}
		})
	}
}

func TestCheck_KeepsOneCopyOfEachFile(t *testing.T) {
	const copyName = "main-1%2Fsecrets.key"
	files := spare.Files{Root: t.TempDir(), Patterns: []string{"*/*.key"}}
	saved := time.Now().Add(-time.Hour)
	write(t, filepath.Join(files.Root, "main-1", "secrets.key"), "key", saved)
	for _, name := range []string{copyName, "spare%2Fmain-1%252Fsecrets.key", "spare%2Fspare%252Fmain-1%25252Fsecrets.key"} {
		write(t, filepath.Join(files.Root, spare.Dir, name), "from release 0.3.0", saved)
	}
	_, err := files.Check()
	testutil.Must(t, err)
	if copies, err := os.ReadDir(filepath.Join(files.Root, spare.Dir)); err != nil || len(copies) != 1 || copies[0].Name() != copyName {
		t.Errorf("the copies are %v (%v), want only %s", copies, err, copyName)
	}
}
