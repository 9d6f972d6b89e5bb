//go:build e2e

package adoption_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/test/internal/guide"
	"parley/test/workload"
)

// isolate runs a machine with only the capability that the guide names, as the second process of a PID namespace.
func (m fleetMachine) isolate() {
	wrapper := m.Path("isolated")
	testutil.Must(m.t, os.WriteFile(wrapper, fmt.Appendf(nil, `#!/bin/sh
[ "$1" = serve ] || exec %[1]q "$@"
exec unshare --pid --fork --kill-child --mount-proc setpriv --bounding-set=-all,+net_admin --no-new-privs sh -c '"$@"; exit' sh %[1]q "$@"
`, m.Command[0]), 0o700))
	m.Command[0] = wrapper
	m.t.Cleanup(func() { _ = m.Kill() }) // unshare passes on no other signal
}

// smallDrill returns a drill file with little load and no budgets.
func smallDrill(name, faults string) string {
	return "name: " + name + "\nload: {standby: auto, users: 3, channels: 1, posts_per_second: 9}\n" +
		"steady_state: {for: 1s, max_latency: 60s}\nfaults: " + faults
}

func TestGuide_DrillOnThreeHosts(t *testing.T) { //nolint:paralleltest // evacuations need idle cores
	if testing.Short() {
		t.Skip("it runs four drills")
	}
	f := newNetworkFleet(t)
	var hosts []fleetMachine
	addresses := []string{"--dir zones", "--dir zones --yes", "export PARLEY_EDGE", "export PARLEY_PLAIN_HTTP=true PARLEY_EDGE"}
	for i, zone := range []string{"a", "b", "c"} {
		m := f.add("main")
		m.isolate()
		m.Config["zone"], m.Config["allow_faults"] = zone, true
		if hosts = append(hosts, m); i == 0 {
			m.Config["url"] = m.URL()
			m.start()
		} else {
			testutil.Must(t, m.Join(t.Context(), hosts[0].Node))
		}
		addresses = append(addresses, fmt.Sprint("10.0.0.", i+1), m.Machine.IP, fmt.Sprintf("https://chat-%d.example.com", i+1), m.URL())
	}
	hosts[0].Eventually("workspace", "create", "--slug", "acme", "--region", "main")
	hosts[0].Parley("node", "wait")

	sh := guide.NewShell(t, "parley").With(addresses...).With("parley-data", hosts[0].DataDir)
	sh.Machine = hosts[0].Machine
	sh.Run(guide.Block(t, chaosGuide, "parley token create") + "\ncp parley-data/ca/ca.pem .")
	sh.Machine = valueOf(f.network.AddMachine(t.Context(), 1500))
	// Only the latency limits are raised, for slow machines.
	file := strings.Replace(guide.Block(t, chaosGuide, "name: zones"), "pause_max: 30s", "pause_max: 100s", 1)
	sh.Save("zones.yaml", file+"\nsteady_state: {max_latency: 60s}")
	sh.Run(guide.Block(t, chaosGuide, "export PARLEY_CONTROL"),
		"target: machine main-1", "target: machine main-3", "acme in", "drill zones passed", nothingBroken)
	report := string(valueOf(os.ReadFile(filepath.Join(sh.Dir, "zones/zones.json"))))
	if !regexp.MustCompile(`(?s)main-1 stalled \d+ writes.*main-3 dropped packets`).MatchString(report) {
		t.Errorf("the report lacks the evidence:\n%.3000s", report)
	}
	sh.Run("parley events", "main-3", "down")

	// The runner and its watchdog die with their PID namespace, once the machine is cut off.
	sh.Save("orphan.yaml", smallDrill("orphan", "[{do: partition, target: {zone: b}, for: 25s}]"))
	sh.Run(`unshare --pid --fork --kill-child bash -c 'parley chaos run orphan.yaml --yes --dir orphan &`+
		` until parley status 2>&1 | grep "machine main-2 at .* is down"; do jobs %1 >/dev/null || exit; sleep 0.2; done'`, "injecting partition")
	hosts[0].awaitOutput("(partition) on main-2 until", "status")
	workload.Until(t, "the fault ends by itself", func() bool {
		r := sh.Try("parley status")
		return r.Code == 0 && !strings.Contains(r.Output(), "has injected")
	})
	sh.Run("parley chaos revert orphan", "repaired: canary workspace", nothingBroken)

	sh.Save("network.yaml", smallDrill("network", `[{do: delay, target: {zone: a}, for: 2s}, {do: packet_loss, target: {zone: b}, for: 2s},
  {do: block_inbound, target: {zone: c}, for: 2s}]`))
	sh.Run("parley chaos run network.yaml --yes --dir network", "drill network passed")

	// Two of the three machines are then unable to respond, so the cluster has no quorum.
	sh.Save("stopped.yaml", smallDrill("stopped",
		"[{do: partition, target: {zone: c}, for: 10m}, {do: pause, at: 5s, target: {zone: b}, for: 10m}]"))
	stopped := make(chan testcluster.Result, 1)
	go func() { stopped <- sh.Try("parley chaos run stopped.yaml --yes --allow-outage --dir stopped") }()
	workload.Until(t, "the second fault has begun", func() bool { return strings.Contains(hosts[1].Output(), "kind=pause") })
	hosts[0].awaitOutput("no quorum", "status")
	sh.Run(guide.Block(t, chaosGuide, "parley chaos stop"), "partition", "pause", "ended")
	if r := <-stopped; r.Code != 1 || !strings.Contains(r.Stdout, "has run `parley chaos stop`") ||
		!strings.Contains(r.Stdout, nothingBroken) {
		t.Errorf("the drill was not aborted: exit code %d", r.Code)
	}
	sh.Run("parley audit --action fault", "fault.inject", "fault.end", "fault.stop", "(pause) on main-2")
}

const nothingBroken = "Nothing is left broken."

func TestFaults_NeedPermissionsAndReachMachinesWithAnyRoles(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	var hosts []fleetMachine
	for i := range 4 {
		m := f.add("main")
		if hosts, m.Config["allow_faults"] = append(hosts, m), i != 2; i == 0 {
			m.Config["url"] = m.URL()
			m.start()
			continue
		} else if i == 3 {
			m.Config["roles"] = []string{"edge"}
		}
		testutil.Must(t, m.Join(t.Context(), hosts[0].Node))
	}
	hosts[0].Eventually("workspace", "create", "--slug", "acme", "--region", "main")
	hosts[0].Parley("node", "wait")
	sh := guide.NewShell(t, "parley")
	sh.Run(fmt.Sprintf("export PARLEY_DATA=%q PARLEY_EDGE=%s,%s", hosts[0].DataDir, hosts[2].URL(), hosts[3].URL()))
	refused := func(faults, flags string, code int, message string) {
		t.Helper()
		sh.Save("refused.yaml", smallDrill("refused", faults))
		workload.Until(t, "the drill is refused with: "+message, func() bool { // a busy host can make the cluster unhealthy for a while
			r := sh.Try("parley chaos run refused.yaml --dry-run " + flags)
			return r.Code == code && strings.Contains(r.Stderr, message)
		})
	}
	token := strings.TrimSpace(sh.Run("parley token create limited --scope read,place,move,issue"))
	refused("[{do: kill, target: {name: main-2}}]", "--token "+token, 1, "lacks the required scope chaos")
	refused("[{do: kill, target: {name: main-3}}]", "", 1, "machine main-3 refuses the fault: its configuration does not allow faults")
	refused("[{do: partition, target: {name: main-2}, for: 1s}]", "", 1, "it advertises a loopback address")
	refused("[{do: command, target: {role: machine, count: 3}, inject: [echo], revert: [echo]}]", "", 4, "workspace acme could not be served")
	if audit := sh.Run("parley audit --action fault"); strings.Contains(audit, "fault.") {
		t.Errorf("a fault that was refused is in the audit log:\n%s", audit)
	}

	// The runner's own control node is the first target.
	sh.Save("process.yaml", smallDrill("process", `[{do: kill, target: {name: main-1}, for: 2s},
  {do: terminate, target: {name: edge-main-1}, for: 1s},
  {do: pause, target: {name: edge-main-1}, for: 1s}, {do: starved_cpu, target: {name: edge-main-1}, for: 1s, stall: 100ms}]`))
	sh.Repeat("parley chaos run process.yaml --dry-run")
	sh.Run("parley chaos run process.yaml --yes --dir process", "drill process passed", nothingBroken)
	report := string(valueOf(os.ReadFile(filepath.Join(sh.Dir, "process/process.json"))))
	if !regexp.MustCompile(`(?s)main-1 was down for \d{4}.*edge-main-1 was down(.*edge-main-1 was suspended){2}`).MatchString(report) {
		t.Errorf("the report lacks the evidence:\n%.3000s", report)
	}
	for _, m := range hosts {
		testutil.Must(t, m.Alive())
	}
}
