//go:build engines

package e2e_test

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"parley/client"
	"parley/controlplane/controltest"
	"parley/internal/process"
	"parley/internal/wire/chat"
)

// engineCell is the cell of the archives that runs on engines. Their other cell, eu-1, is embedded.
const engineCell = "eu-engines"

// TestCellOnEngines starts a cell of two processes on the data that a release wrote to the engines.
// The subtests share the cell, because it is expensive to start.
func TestCellOnEngines(t *testing.T) {
	archives, err := filepath.Glob("testdata/engines-*.tar.zst")
	if err != nil || len(archives) == 0 {
		t.Fatalf("%v: no stored data", err)
	}
	for _, archive := range archives {
		name := strings.TrimSuffix(archive, ".tar.zst")
		t.Run(filepath.Base(name), func(t *testing.T) {
			dir := t.TempDir()
			unpack(t, archive, dir)
			restoreEngines(t, filepath.Join(dir, "engines.json"))
			d := start(t, dir, "--regions", "eu", "--cells", "1")
			startCellProcess(t, d, "first", "mentions, search")
			startCellProcess(t, d, "second", "")
			t.Run("stored data", func(t *testing.T) { checkStoredOnEngines(t, d, readJSON[stored](t, name+".json")) })
			t.Run("presence", func(t *testing.T) { checkPresenceAcrossProcesses(t, d) })
			t.Run("import and move", func(t *testing.T) { checkImportedAmendments(t, d) })
		})
	}
}

func checkStoredOnEngines(t *testing.T, d *dev, want stored) {
	t.Helper()
	for name := range want.People { // wait for the edge to find the gateways, and for read state to open
		c := d.user(t, "stored", name)
		eventually(t, "<nil>", func() string {
			_, err := c.Unread(step(t))
			return fmt.Sprint(err)
		})
	}
	checkStored(t, d, want)
	ida := d.user(t, "stored", "ida")
	boats, messages := storedChannel(t, ida, "boats").ID, want.Channels["boats"].Messages
	expectHits(t, ida, "note in:#boats", 5)
	checkStoredAmendments(t, d, want)

	// An edit replaces the document that the release indexed, and a post continues the release's log.
	last := messages[len(messages)-1]
	_, err := d.user(t, "stored", string(last.Author)).Edit(step(t), boats, last.ID, chat.EditRequest{Text: "new rudder"})
	noError(t, err)
	posted, err := ida.Post(step(t), boats, chat.PostRequest{Text: "which rudder?"})
	if err != nil || posted.Seq != last.Seq+1 {
		t.Errorf("post after seq %d: %+v, %v", last.Seq, posted, err)
	}
	expectHits(t, ida, "rudder", 2)
	expectHits(t, ida, "note in:#boats", 2)
}

// expectHits waits until the search index returns n messages for a query.
func expectHits(t *testing.T, c *client.Client, query string, n int) {
	t.Helper()
	const format = "%d hits, degraded %v, error %v"
	eventually(t, fmt.Sprintf(format, n, false, nil), func() string {
		page, err := c.Search(step(t), client.SearchQuery{Text: query, Limit: 100})
		return fmt.Sprintf(format, len(page.Messages), page.Degraded, err)
	})
}

// startCellProcess adds a process of engineCell, with a gateway and a channel server, to d.
func startCellProcess(t *testing.T, d *dev, name, workers string) {
	t.Helper()
	postgres, err := url.Parse(engineAddress(t, "POSTGRES"))
	noError(t, err)
	password, _ := postgres.User.Password()
	postgres.User = url.User(postgres.User.Username())
	dir, admin := t.TempDir(), controltest.FreeTCP(t)
	d.must(t, nil, "pki", "issue", "--ca", filepath.Join(d.dir, "ca"), "--role", "gateway", "--region", "eu",
		"--cell", engineCell, "--name", name, "--out", filepath.Join(dir, "certs"))
	values := map[string]any{
		"cell": engineCell, "name": name, "dir": dir, "admin": admin, "workers": workers, "namespace": namespace, "postgres": postgres,
		"server": controltest.FreeTCP(t), "link": controltest.FreeUDP(t), "api": controltest.FreeUDP(t),
		"cassandra": engineAddress(t, "CASSANDRA"), "kafka": engineAddress(t, "KAFKA"),
		"redis": engineAddress(t, "REDIS"), "elastic": engineAddress(t, "ELASTICSEARCH"),
		"etcd": readJSON[map[string]int](t, filepath.Join(d.dir, "ports.json"))["eu/etcd"],
	}
	config, log := filepath.Join(dir, "cell.yaml"), filepath.Join(dir, "cell.log")
	noError(t, os.WriteFile(config, []byte(os.Expand(cellConfig, func(key string) string { return fmt.Sprint(values[key]) })), 0o600))
	noError(t, os.WriteFile(filepath.Join(dir, "password"), []byte(password), 0o600))
	p := process.New(process.Config{
		Name: name, Binary: binary(t), Args: []string{"cell", "--config", config}, LogFile: log, Ready: process.URL("http://" + admin + "/readyz"),
	})
	t.Cleanup(func() {
		if err := p.Stop(); err != nil || t.Failed() {
			t.Logf("process %s stopped with %v:\n%s", name, err, tail(log))
		}
	})
	noError(t, p.Start(step(t)))
}

const cellConfig = `
id: $cell
region: eu
process_id: $name
dir: $dir/data
cert_dir: $dir/certs
admin: $admin
drain_max: 1s
etcd: ["127.0.0.1:$etcd"]
servers: [$name-cs]
server_addr: $server
gateways: [{id: $name-gw, link_addr: "$link", api_addr: "$api"}]
workers: [$workers]
stores:
  cassandra: {hosts: ["$cassandra"], datacenter: dc1, replication: 1, keyspace: $namespace}
  kafka: {brokers: ["$kafka"], replication: 1, prefix: $namespace}
  redis: {addrs: ["$redis"], key_prefix: $namespace}
  postgres: {url: "$postgres", schema: $namespace, password_file: $dir/password}
  elasticsearch: {addresses: ["$elastic"], replicas: 0, prefix: $namespace}
`

// user returns a client for the user with the given name or ID.
func (d *dev) user(t *testing.T, workspace, user string) *client.Client {
	t.Helper()
	return d.with(t, strings.TrimSpace(d.must(t, nil, "workspace", "token", workspace, "--user", user)), 0)
}

func readJSON[T any](t *testing.T, file string) (out T) {
	t.Helper()
	b, err := os.ReadFile(file)
	noError(t, err)
	noError(t, json.Unmarshal(b, &out))
	return out
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
