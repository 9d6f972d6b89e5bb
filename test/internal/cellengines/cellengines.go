// Package cellengines connects a declared cell of a test to the running engine set cell-1.
package cellengines

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
)

// PasswordFile is the file that must contain Set.Password, next to the stores file.
const PasswordFile = "postgres-password"

const stores = `cassandra: {hosts: [%q], datacenter: dc1, replication: 1}
kafka: {brokers: [%q], replication: 1}
redis: {addrs: [%q]}
postgres: {url: "postgres://parley@%s/parley", password_file: %s}
elasticsearch: {addresses: ["http://%s"], replicas: 0}
files: {dir: %q}
`

// Set is the running engine set.
type Set struct {
	Password  string // of Postgres
	addresses map[string]string
}

// Read returns the set, and fails the test if it has not been started.
func Read(tb testing.TB) Set {
	tb.Helper()
	text, err := os.ReadFile(filepath.Join(cmp.Or(os.Getenv("PARLEY_ENGINES_DIR"), "/var/tmp/parley-engines"), "cell-1", "addresses"))
	if err != nil {
		tb.Fatalf("%v: run this test with its make target, which starts the engines", err)
	}
	s := Set{addresses: map[string]string{}}
	for line := range strings.Lines(string(text)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		s.addresses[key] = value
	}
	password, err := os.ReadFile(s.addresses["postgres_password_file"])
	testutil.Must(tb, err)
	s.Password = strings.TrimSpace(string(password))
	return s
}

// Stores returns the stores file of a cell that keeps its files in the given directory.
func (s Set) Stores(files string) string {
	a := s.addresses
	return fmt.Sprintf(stores, a["cassandra"], a["kafka"], a["redis"], a["postgres"], PasswordFile, a["elasticsearch"], files)
}

// Forward lets a machine reach the engines.
func (s Set) Forward(tb testing.TB, network *testcluster.Network, m *testcluster.Machine) {
	tb.Helper()
	for _, engine := range []string{"cassandra", "kafka", "redis", "postgres", "elasticsearch"} {
		testutil.Must(tb, network.ForwardToHost(tb.Context(), m, s.addresses[engine]))
	}
}
