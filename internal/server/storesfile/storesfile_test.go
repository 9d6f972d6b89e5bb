package storesfile_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"parley/internal/problem"
	"parley/internal/server/storesfile"
	"parley/internal/testkit/memtest"
	"parley/internal/testkit/testutil"
)

func TestAttach_MemoryIsBounded(t *testing.T) {
	var nested strings.Builder
	nested.WriteString("k0: &k0 {ca_file: /none}\n")
	for i := range 60 {
		fmt.Fprintf(&nested, "k%d: &k%[1]d {a: *k%d, b: *k%[2]d}\n", i+1, i)
	}
	for name, c := range map[string]struct{ text, want string }{
		"brackets":        {"a: " + strings.Repeat("[", 30_000) + strings.Repeat("]", 30_000), "nested too deeply"},
		"nested aliases":  {nested.String(), "aliases expand"},
		"recursive alias": {"a: &a {b: *a}", "aliases expand"},
	} {
		t.Run(name, func(t *testing.T) {
			memtest.Run(t, 320, func() {
				if _, err := storesfile.Attach(c.text, "."); !problem.Is(err, problem.Invalid) || !strings.Contains(err.Error(), c.want) {
					t.Errorf("got %.200v, want %q", err, c.want)
				}
			})
		})
	}
}

func TestAttach_FollowsAliases(t *testing.T) {
	dir := t.TempDir()
	testutil.Must(t, os.WriteFile(filepath.Join(dir, "ca.pem"), []byte("CA"), 0o600))
	f, err := storesfile.Attach("name: &name ca.pem\nkafka: &tls {ca_file: *name}\nredis: {<<: *tls}\n", dir)
	if err != nil || string(f.Files["ca.pem"]) != "CA" {
		t.Errorf("got the files %q: %v", f.Files, err)
	}
}
