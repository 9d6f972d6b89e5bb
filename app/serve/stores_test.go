package serve

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"parley/app/serve/internal/shared"
	"parley/internal/auth/machinerole"
	"parley/internal/problem"
	"parley/internal/server/storesfile"
	"parley/internal/testkit/testutil"
)

const engines = `cassandra: {hosts: ["db.example.com:9042"], datacenter: eu, ca_file: /on/the/replica.pem}
kafka: {brokers: ["db.example.com:9092"], ca_file: /etc/kafka-ca.pem}
redis: {addrs: ["db.example.com:6379"], password_file: redis.txt, ca_file: /etc/redis-ca.pem}
postgres: {url: "postgres://parley@db.example.com/parley", ca_file: /etc/postgres-ca.pem}
elasticsearch: {addresses: ["https://db.example.com:9200"]}
`

func replicaConfig(t *testing.T) Config {
	t.Helper()
	c := Default()
	c.Data, c.URL = t.TempDir(), "https://chat.example.com"
	c.Files.S3.Bucket, c.Files.S3.Region, c.Files.S3.RoleCredentials = "files", "eu-west-1", true
	c.Files.S3.Endpoint = "https://s3.example.com"
	return c
}

func TestStores_ErrorsNameTheCauseAndNoSecret(t *testing.T) {
	t.Parallel()
	s, withPassword := &server{Config: replicaConfig(t)}, strings.Replace(engines, "parley@", "parley:hunter2@", 1)
	for text, want := range map[string]string{
		engines: "",
		"stores:\n  " + strings.ReplaceAll(engines, "\n", "\n  "):       "",
		engines + "files: {dir: /mnt/files}":                            "",
		strings.ReplaceAll(engines, "\n", "\r\n"):                       "",
		engines + "sesions_max: 5":                                      `line 6, column 1: unknown field "sesions_max"`,
		engines + "sessions_max: -1":                                    "sessions_max",
		strings.Replace(withPassword, `parley",`, `parley", x: 1,`, 1):  "line 4",
		strings.Replace(engines, ", ca_file: /etc/redis-ca.pem", "", 1): "redis.ca_file: must be set",
		withPassword:                             "postgres.url: must not contain a password",
		strings.SplitAfterN(engines, "\n", 2)[1]: "must set cassandra.hosts",
		"":                                       "must set cassandra.hosts",
	} {
		err := s.validateStores("large", storesfile.File{YAML: text})
		if got := problem.Show(err); (err == nil) != (want == "") || !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("for\n%s\ngot %v, want %q", text, err, want)
		}
	}
}

func TestStores_AReplicaGetsItsCredentialsAndTheClustersSettings(t *testing.T) {
	t.Parallel()
	c, operatorDir := replicaConfig(t), t.TempDir()
	if _, err := storesfile.Attach(engines, operatorDir); err == nil {
		t.Error("a missing file with a relative path was accepted")
	}
	testutil.Must(t, os.WriteFile(filepath.Join(operatorDir, "redis.txt"), []byte("swordfish"), 0o600))
	stored := strings.Replace(engines, ", ca_file: /etc/redis-ca.pem", "", 1) + // as an earlier release accepted it
		`files: {s3: {endpoint: "http://s3.example.com"}}`
	f, err := storesfile.Attach(stored, operatorDir)
	testutil.Must(t, err)
	f.Key = "generated"
	cell, err := c.replicaCell(identity{Name: "large-r1", Region: "eu", Cell: "large"}, placeholderAddresses(), f, filepath.Join(c.Data, "1"))
	testutil.Must(t, err)
	password, _ := os.ReadFile(cell.Stores.Redis.PasswordFile)
	key, _ := os.ReadFile(cell.Secrets.KeyFile)
	if string(password) != "swordfish" || string(key) != "generated" || cell.Stores.Cassandra.CAFile != "/on/the/replica.pem" {
		t.Errorf("got the password %q, the key %q and the CA file %s", password, key, cell.Stores.Cassandra.CAFile)
	}
	if cell.ID != "large" || cell.ProcessID != "large-r1" || cell.Files.S3.Bucket != "files" {
		t.Errorf("got cell %s, process %s and the files %+v", cell.ID, cell.ProcessID, cell.Files)
	}
}

func TestSharedSettings_AMachineCanAllowTheClustersHTTPBucket(t *testing.T) {
	t.Parallel()
	first := replicaConfig(t)
	first.Files.S3.Endpoint = "http://s3.example.com"
	for _, allowed := range []bool{false, true} {
		own := Default()
		own.Data, own.Files.S3.AllowPlaintext = t.TempDir(), allowed
		resolved, err := own.withSettings(first.sharedSettings(shared.Settings{}), own.sharedSettings(shared.Settings{}))
		testutil.Must(t, err)
		if err := resolved.validateResolved(); (err == nil) != allowed {
			t.Errorf("with allow_plaintext %t: got %v", allowed, err)
		}
	}
}

func TestReplica_ACrashWithANewVersionRestoresThePreviousOne(t *testing.T) {
	t.Parallel()
	s := &server{Config: replicaConfig(t), log: slog.New(slog.DiscardHandler)}
	before := replicaState{Version: 1, Next: versionedStores{Version: 2}, Trying: true}
	testutil.Must(t, s.writeJSON(replicaFile, before))
	r, err := openReplica(s)
	testutil.Must(t, err)
	v, trial, err := r.await(t.Context())
	testutil.Must(t, err)
	after := r.snapshot()
	after.FailedAt = time.Time{}
	if v.Version != 1 || trial || after.Failed != 2 || after.wants(2) || !after.wants(3) {
		t.Errorf("it starts with version %d, in the state %+v", v.Version, after)
	}
}

func TestReplica_OmitsACredentialThatAnEngineRepeats(t *testing.T) {
	t.Parallel()
	s := &server{Config: replicaConfig(t), log: slog.New(slog.DiscardHandler)}
	r, err := openReplica(s)
	testutil.Must(t, err)
	testutil.Must(t, os.MkdirAll(filepath.Join(s.Data, storesDir), 0o700))
	testutil.Must(t, os.WriteFile(filepath.Join(s.Data, storesDir, "redis.txt"), []byte("correct horse\n"), 0o600))
	const response = "ERR unknown command 'auth', with args beginning with: "
	testutil.Must(t, r.failStart(errors.Join(errors.New(response+"'correct horse'"), errors.New("no broker responds"))))
	if got := r.snapshot().Error; strings.Contains(got, "horse") || !strings.Contains(got, response) {
		t.Errorf("the cluster's record has the error %q, want Redis's response without the password", got)
	}
}

func TestSharedSettings_AgentsGetAllButTheAlerts(t *testing.T) {
	t.Parallel()
	agent := machinerole.Set("cell,edge")
	for key := range shared.Fields(&Config{}) {
		if isShared(key) && agent.Needs(key) == strings.HasPrefix(key, "alert_") {
			t.Errorf("%s: needed is %t; decide in package machinerole which role needs it", key, agent.Needs(key))
		}
	}
}
