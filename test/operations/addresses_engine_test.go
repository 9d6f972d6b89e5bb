//go:build e2e && engines

package operations_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"parley/app/engineset"
)

// TestEngines_ChangeTheirAddresses restarts each engine at another IP address under the same name, as Kubernetes does
// with a pod. It starts its own engines; its build tags are in this order so that tools/engines/test.sh does not select it.
func TestEngines_ChangeTheirAddresses(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give the cell its own hosts file")
	}
	const oldIP, newIP = "127.0.0.12", "127.0.3.12"
	engines := []string{"cassandra", "kafka", "redis", "postgres", "elasticsearch"}
	set := engineset.Set{Script: "../../tools/engines/engines", Name: "cell-2"}
	control := func(action string, args ...string) {
		t.Helper()
		if out, err := exec.Command(set.Script, append([]string{action, set.Name}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("engines %s: %v: %s", action, err, out)
		}
	}
	control("install")
	control("wipe")
	t.Cleanup(func() { control("wipe") })
	control("up", strings.Join(engines, ","), "--address", oldIP)

	c := newCluster(t)
	c.addNodes(shape{})
	hostsFile := filepath.Join(c.Dir, "hosts")
	var hosts []string
	for _, engine := range engines {
		hosts = append(hosts, fmt.Sprintf("%s %s.test\n", oldIP, engine))
	}
	writeHosts := func() { c.must(os.WriteFile(hostsFile, []byte(strings.Join(hosts, "")), 0o600)) }
	writeHosts()
	stores, err := set.Stores(t.Context(), c.Dir)
	c.must(err)
	for i, addr := range []*string{
		&stores.Cassandra.Hosts[0], &stores.Kafka.Brokers[0], &stores.Redis.Addrs[0], &stores.Postgres.URL, &stores.Elasticsearch.Addresses[0],
	} {
		*addr = strings.Replace(*addr, oldIP, engines[i]+".test", 1)
	}
	stores.AllowPlaintext = true // a cell cannot tell that these names resolve to this host
	cell := c.Node("eu-1")
	cell.Config["stores"], cell.Config["files"] = stores, map[string]any{"dir": filepath.Join(c.Dir, "files")}
	c.must(c.SecretsKey(cell))
	ownHosts := []string{"unshare", "--mount", "sh", "-c", `mount --bind "$0" /etc/hosts && exec "$@"`, hostsFile}
	cell.Command = slices.Concat(ownHosts, cell.Command)
	c.startNodes()
	c.createWorkspace("acme", "eu-1")
	users := c.startUsers("acme")
	useEveryEngine(c, "before")

	for i, engine := range engines {
		t.Log("moving", engine)
		hosts[i] = strings.Replace(hosts[i], oldIP, newIP, 1)
		writeHosts()
		control("move", engine, "--address", newIP)
		users.AwaitPosts()
		useEveryEngine(c, engine)
	}
	users.Verify()
	if strings.Contains(cell.Output(), "panic") {
		t.Error("the cell's log has a panic")
	}
}
