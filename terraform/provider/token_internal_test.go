package provider

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/testkit/testutil"
)

func TestWarnOfExpiry(t *testing.T) {
	const day = 24 * time.Hour
	created := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		lifetime, age time.Duration
		want          string
	}{
		{0, 1000 * day, ""},
		{2 * time.Minute, time.Minute, ""},
		{2 * time.Minute, 90 * time.Second, "Operator token monitor expires soon"},
		{2 * time.Minute, 2 * time.Minute, "Operator token monitor has expired"},
		{365 * day, 330 * day, ""},
		{365 * day, 340 * day, "Operator token monitor expires soon"},
	} {
		token := &controlv1.OperatorToken{Name: "monitor", CreatedUs: created.UnixMicro()}
		if c.lifetime != 0 {
			token.EndsUs = created.Add(c.lifetime).UnixMicro()
		}
		var d diag.Diagnostics
		warnOfExpiry(&d, token, created.Add(c.age))
		var summaries []string
		for _, warning := range d.Warnings() {
			summaries = append(summaries, warning.Summary())
		}
		got := strings.Join(summaries, "")
		if got != c.want {
			t.Errorf("after %s of %s: got %q, want %q", c.age, c.lifetime, got, c.want)
		}
	}
}

func TestReplaceSecretFile_KeepsTheOldSecretUntilThereIsANewOne(t *testing.T) {
	dir := t.TempDir()
	file, link := filepath.Join(dir, "token"), filepath.Join(dir, "link")
	testutil.Must(t, os.WriteFile(file, []byte("old\n"), 0o644))
	testutil.Must(t, os.Symlink(file, link))
	expect := func(want string) {
		t.Helper()
		got, err := os.ReadFile(file)
		if entries, _ := os.ReadDir(dir); err != nil || string(got) != want || len(entries) != 2 {
			t.Errorf("got %q, %v and the files %v; want %q", got, err, entries, want)
		}
	}
	refused := errors.New("refused")
	if err := replaceSecretFile(link, func() (string, error) { return "", refused }); !errors.Is(err, refused) {
		t.Errorf("got %v", err)
	}
	expect("old\n")
	testutil.Must(t, replaceSecretFile(link, func() (string, error) { return "new", nil }))
	expect("new\n")
	if info, err := os.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("got %v, %v; want a file that only its owner can read", info, err)
	}
	for _, bad := range []string{t.TempDir(), filepath.Join(file, "token")} {
		err := replaceSecretFile(bad, func() (string, error) {
			t.Errorf("issued a secret for %s", bad)
			return "", nil
		})
		if err == nil {
			t.Errorf("accepted %s", bad)
		}
	}
}
