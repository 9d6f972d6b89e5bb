//go:build e2e && engines

package operations_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/internal/sleep"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/test/internal/guide"
	"parley/test/workload"
)

const largeGuide = "../../docs/guides/large-installation.md"

// largeInstallation follows the guide with one loopback address per machine.
type largeInstallation struct {
	t                *testing.T
	subnet           string
	operator         *guide.Shell // on the first machine
	stores, password string
	joinBlock        string
	machines         int
}

func newLargeInstallation(t *testing.T) *largeInstallation {
	t.Helper()
	subnet, err := testcluster.LoopbackSubnet(t.Context())
	testutil.Must(t, err)
	script, err := filepath.Abs("../../tools/engines/engines")
	testutil.Must(t, err)
	engines := t.TempDir()
	for _, dir := range []string{engines, filepath.Dir(engines)} {
		testutil.Must(t, os.Chmod(dir, 0o755)) // the engines may run as another user
	}
	l := &largeInstallation{t: t, subnet: subnet}
	l.operator = l.machine()
	l.operator.Run("export PARLEY_DATA=parley-data PARLEY_ENGINES_DIR=" + engines)
	t.Cleanup(func() { l.operator.Run(script + " down cell-1") })
	used := []string{"cassandra", "kafka", "redis", "postgres", "elasticsearch"}
	for _, engine := range used {
		l.operator.Run(script + " install cell-1 " + engine)
	}
	l.operator.Run(script + " up cell-1 " + strings.Join(used, ","))
	l.operator.Run("parley backup keygen backup.key | grep -o 'age1[a-z0-9]*' | head -n 1 > backup.pub")
	l.operator.Start(fmt.Sprintf("parley serve --url http://%s.1:8080 --backup-to %s --backup-key $(cat backup.pub)", subnet, t.TempDir())).
		AwaitOutput("Parley is up")
	password, err := os.ReadFile(filepath.Join(engines, "cell-1", "postgres-password"))
	testutil.Must(t, err)
	l.password = strings.TrimSpace(string(password))
	l.operator.Save("postgres-password", string(password))
	l.stores = `cassandra: {hosts: ["127.0.0.11:9042"], datacenter: dc1, replication: 1}
kafka: {brokers: ["127.0.0.11:9092"], replication: 1}
redis: {addrs: ["127.0.0.11:6379"]}
postgres: {url: "postgres://parley@127.0.0.11:5432/parley", password_file: postgres-password}
elasticsearch: {addresses: ["http://127.0.0.11:9200"], replicas: 0}
files: {dir: ` + t.TempDir() + "}\n"
	l.operator.Save("stores.yaml", l.stores)
	return l
}

// machine returns the shell of a new machine.
func (l *largeInstallation) machine() *guide.Shell {
	l.machines++
	sh := guide.NewShell(l.t, "parley")
	sh.Run(fmt.Sprintf("export PARLEY_ADVERTISE=%s.%d PARLEY_LISTEN=%[1]s.%[2]d:8080", l.subnet, l.machines))
	return sh
}

// joinToken returns the first join token in a command's output.
func joinToken(output string) string {
	return "pjt_" + strings.Fields(strings.Split(output, "pjt_")[1])[0]
}

func (l *largeInstallation) join(token string) *guide.Terminal {
	sh := l.machine()
	sh.Save("join-token", token)
	p := sh.Start(l.joinBlock)
	p.AwaitOutput("Parley is up")
	return p
}

// refuses applies a stores file, and expects an error.
func (l *largeInstallation) refuses(update, stores, want string) {
	l.t.Helper()
	l.operator.Save("stores.yaml", stores)
	if r := l.operator.Try(update); r.Code == 0 || !strings.Contains(r.Stderr, want) {
		l.t.Fatalf("got exit code %d, want an error with %q:\n%s", r.Code, want, r.Stderr)
	}
}

// change tries bad changes of the stores, and then applies a valid one.
func (l *largeInstallation) change(update string) {
	l.refuses(update, l.stores+"sesions_max: 5000", `unknown field "sesions_max"`)
	l.refuses(update, strings.Replace(l.stores, ":5432", ":5433", 1), "nothing was changed, because replica")
	l.refuses(update, strings.Replace(l.stores, "dc1", "dc1, keyspace: other", 1), "nothing was changed, because replica")
	l.operator.Run("parley status")

	// Only a start shows that this key cannot decrypt the cell's secrets.
	l.operator.Save("wrong.key", strings.Repeat("wrong key ", 5))
	l.refuses(update, l.stores+"secrets: {key_file: wrong.key}", "the rollout stopped at replica")
	if r := l.operator.Try("parley status"); r.Code == 0 || !strings.Contains(r.Stdout+r.Stderr, "cannot run version 2 of the stores") {
		l.t.Errorf("after a failed rollout, the status has exit code %d:\n%s%s", r.Code, r.Stdout, r.Stderr)
	}
	l.operator.Save("stores.yaml", l.stores+"sessions_max: 5000")
	l.operator.Run(update)
	l.operator.Run("parley node wait --timeout 5m")
	if shown := l.operator.Run("parley cell show large -o json; parley audit -o json"); strings.Contains(shown, l.password) {
		l.t.Error("the API shows the password of Postgres")
	}
}

func TestGuide_LargeInstallationOnEngines(t *testing.T) {
	l := newLargeInstallation(t)
	sh := l.operator
	sh.Run("parley workspace create --slug acme --name Acme --region main")
	sh.Repeat("parley user list --workspace acme")
	seeded := sh.Run("parley " + strings.Join(workload.SeedArgs("acme"), " ") + " -o json")
	token := func(block string) string { return joinToken(sh.Run(block)) }
	var replicaToken string
	var replicas []*guide.Terminal
	var users *workload.Users
	guide.Follow(t, largeGuide, []guide.Step{
		{Block: "parley cell create", Run: func(block string) { replicaToken = token(block) }},
		{Block: "--join @join-token", Run: func(block string) {
			l.joinBlock = block
			replicas = append(replicas, l.join(replicaToken), l.join(replicaToken))
		}},
		{Block: "--roles edge", Run: func(block string) {
			l.join(token("parley node token --roles cell --region us")) // for the standby
			l.join(token(block))
			users = workload.Start(t, []byte(seeded), fmt.Sprintf("http://%s.%d:8080", l.subnet, l.machines))
		}},
		{Block: "parley workspace move", Run: func(block string) { sh.Run(block + "\nparley node wait --timeout 5m") }},
		{Block: "--stores stores.yaml", Run: l.change},
		{Block: "parley node remove", Run: func(block string) {
			users.Failover(func() {
				replicas[1].Kill()
				testutil.Eventually(t, "the status reports the missing replica", func() bool {
					r := sh.Try("parley status")
					return r.Code != 0 && strings.Contains(r.Stdout+r.Stderr, "cell large has 1 of 2 replicas ready")
				})
				l.join(replicaToken)
				sh.Run("parley node wait --timeout 5m")
			})
			sh.Run(block)
			replicas[0].Wait()
			sh.Run("parley node wait --timeout 5m")
		}},
		{Block: "parley cell delete", Run: func(block string) {
			commands := guide.Commands(block)
			sh.Run(commands[0])
			for row := range strings.Lines(sh.Run(commands[1])) {
				if fields := strings.Fields(row); slices.Contains(fields, "moved") {
					sh.With("NUMBER", fields[0]).Run(commands[2])
				}
			}
			// The comparison of the copies and the purge take longer than Repeat waits.
			for deadline := time.Now().Add(15 * time.Minute); sh.Try(commands[3]).Code != 0; {
				if time.Now().After(deadline) || sleep.For(t.Context(), 10*time.Second) != nil {
					t.Fatal("the cell cannot be deleted")
				}
			}
			sh.Run("parley workspace show acme", "main-1")
			users.Verify()
		}},
	})
}
