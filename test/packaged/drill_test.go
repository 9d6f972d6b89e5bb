//go:build e2e

package packaged_test

import (
	"strings"
	"testing"

	"parley/test/internal/guide"
)

// The service's sandbox and watchdog must permit each way in which a machine injects a fault.
func TestDrill(t *testing.T) {
	c := bootCluster(t, "main", "main", "main")
	c.startFirst(currentVersion)
	for _, m := range c.machines[1:] {
		m.install(currentVersion)
		m.startJoin(c.machines[0].token())
		m.awaitReady()
	}
	c.awaitProtected(currentVersion)
	runner, target := c.machines[0], c.machines[2]
	target.shell(`mkdir /etc/systemd/system/parley-serve.service.d && printf '%s\n' "$1" > /etc/systemd/system/parley-serve.service.d/override.conf
		echo 'allow_faults: true' >> /etc/parley/serve.yaml && systemctl daemon-reload && systemctl restart parley-serve`,
		guide.Block(t, "../../docs/guides/chaos.md", "AmbientCapabilities"))
	c.awaitProtected(currentVersion)
	pid := target.property("MainPID")
	runner.shell(`printf '%s\n' "$1" > /root/drill.yaml`, `name: packaged
load: {standby: auto, users: 3, channels: 1, posts_per_second: 9}
steady_state: {for: 2s, max_latency: 60s}
faults:
  - {do: pause, target: {name: main-3}, for: 2s}
  - {do: kill, target: {name: main-3}, for: 17s}
  - {do: partition, target: {name: main-3}, for: 2s}`)
	c.users.Failover(func() {
		out := runner.shell(`parley chaos run /root/drill.yaml --yes --dir /root/drill --data /var/lib/parley/serve --plain-http --edge "$1" 2>&1`,
			"http://"+runner.link.IP)
		if t.Log(out); !strings.Contains(out, "drill packaged passed") {
			t.Error("the drill did not pass")
		}
	})
	if now := target.property("MainPID"); now != pid {
		t.Errorf("systemd has restarted the service: its PID was %s, and is %s", pid, now)
	}
	c.users.Verify()
}
