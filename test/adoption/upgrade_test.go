//go:build e2e

package adoption_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"parley/internal/testkit/testutil"
	"parley/internal/version"
	"parley/test/workload"
)

const nextVersion, restartLogLine = "99.0.0", "restarting with the installed version"

func TestUpgrade(t *testing.T) {
	t.Parallel()
	next := filepath.Join(t.TempDir(), "parley")
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags", "-s -w -X parley/app/cli.release="+nextVersion, "-o", next, "parley/cmd/parley")
	build.Stderr = t.Output()
	testutil.Must(t, build.Run())
	for name, test := range map[string]func(*testing.T, string){
		"FiveMachinesWhileUsersPost": upgradeFiveMachines, "CrashStopsAtTheFirstMachine": upgradeToCrashingBuild, "OneMachine": upgradeOneMachine,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, next)
		})
	}
}

// addInstalled returns a machine that runs Parley through a symbolic link of its own.
func (f *fleet) addInstalled(region string) fleetMachine {
	m := f.add(region)
	m.Command[0] = m.Path("parley")
	m.install(f.cluster.Binary)
	return m
}

// install points the machine's link at a binary.
func (m fleetMachine) install(binary string) {
	m.t.Helper()
	testutil.Must(m.t, os.Symlink(binary, m.Command[0]+".new"))
	testutil.Must(m.t, os.Rename(m.Command[0]+".new", m.Command[0]))
}

// alteredBuild returns a program that behaves like binary, except where the given cases of a shell's `case "$*"` match.
func alteredBuild(t *testing.T, binary, cases string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "parley")
	script := fmt.Sprintf("#!/bin/sh\nparley=%q\ncase \"$*\" in\n%s\n*) exec \"$parley\" \"$@\" ;;\nesac\n", binary, cases)
	testutil.Must(t, os.WriteFile(file, []byte(script), 0o700))
	return file
}

type shownUpgrade struct {
	Upgrade struct {
		State, Current, Reason string
		Done                   []string
	}
	Machines []struct{ Name, Running, Installed, Action string }
}

// versions returns the running version of each machine.
func (m fleetMachine) versions() map[string]string {
	m.t.Helper()
	var shown shownUpgrade
	workload.Until(m.t, "the leader reports the versions", func() bool {
		return json.Unmarshal([]byte(m.Run("upgrade", "status", "-o", "json").Stdout), &shown) == nil
	})
	running := map[string]string{}
	for _, row := range shown.Machines {
		running[row.Name] = row.Running
	}
	return running
}

func (m fleetMachine) expectVersions(want map[string]string) {
	m.t.Helper()
	if got := m.versions(); fmt.Sprint(got) != fmt.Sprint(want) {
		m.t.Errorf("the machines run %v, want %v", got, want)
	}
}

// leaderAmong returns the machine that leads.
func (m fleetMachine) leaderAmong(all []fleetMachine) (leader fleetMachine) {
	m.t.Helper()
	workload.Until(m.t, "a machine leads", func() bool {
		for _, n := range m.nodes() {
			if n.Leader {
				leader = machineNamed(all, n.Name)
			}
		}
		return leader.Node != nil
	})
	return leader
}

func machineNamed(all []fleetMachine, name string) fleetMachine {
	return all[slices.IndexFunc(all, func(m fleetMachine) bool { return valueOf(m.MachineName()) == name })]
}

func (m fleetMachine) expectExit(code int, message string, args ...string) {
	m.t.Helper()
	if r := m.Fails(message, args...); r.Code != code {
		m.t.Errorf("parley %v: got exit code %d, want %d", args, r.Code, code)
	}
}

func upgradeFiveMachines(t *testing.T, next string) { //nolint:thelper // it is a subtest
	f, dir := newFleet(t), t.TempDir()
	a := f.addInstalled("main")
	key := regexp.MustCompile(`age1\w+`).FindString(a.Parley("backup", "keygen", filepath.Join(dir, "key")).Output())
	a.Config["url"], a.Config["backup_to"], a.Config["backup_key"] = a.URL(), filepath.Join(dir, "backups"), []string{key}
	a.start()
	a.installation().createWorkspace("acme", "ann")
	seeded := a.Parley(append(workload.SeedArgs("acme"), "-o", "json")...).Stdout
	all := []fleetMachine{a}
	for _, roles := range []string{"control,cell,edge", "control", "cell", "edge"} {
		m := f.addInstalled("")
		m.Config["join"] = a.token("--roles", roles)
		m.start()
		all = append(all, m)
	}
	b, edge := all[1], all[4]
	a.Parley("node", "wait")
	users := workload.Start(t, []byte(seeded), a.URL(), b.URL(), edge.URL())

	for _, m := range all[:4] {
		m.install(next)
	}
	b.expectExit(4, "edge-main-1: it has "+version.Number+" installed", "upgrade")
	edge.install(next)
	b.Eventually("upgrade", "--dry-run") // once the backup is current
	client := b.Background("upgrade", "--min-healthy-time", "2s")
	client.AwaitOutput("[1/5] restarting")
	client.Kill()
	b.awaitOutput("an upgrade to "+nextVersion+" is running", "status")

	// The leader crashes, and returns with the installed version before its turn.
	var shown shownUpgrade
	awaitDone := func(machines int) {
		workload.Until(t, fmt.Sprint(machines, " machines are done"), func() bool {
			r := b.Run("upgrade", "status", "-o", "json")
			return json.Unmarshal([]byte(r.Stdout), &shown) == nil && (shown.Upgrade.State != "running" || len(shown.Upgrade.Done) >= machines)
		})
	}
	awaitDone(1)
	leader := a.leaderAmong(all)
	users.Failover(func() {
		testutil.Must(t, leader.Kill())
		leader.start()
	})
	awaitDone(3)
	b.Parley("upgrade") // it follows the running one
	b.Decode(&shown, "upgrade", "status")
	if u := shown.Upgrade; u.State != "finished" || len(u.Done) != 5 || !slices.Equal(u.Done[3:], []string{"main-3", "edge-main-1"}) {
		t.Errorf("got %+v, want a finished upgrade that ends with the cell and the edge", u)
	}
	b.expectVersions(map[string]string{
		"main-1": nextVersion, "main-2": nextVersion, "main-3": nextVersion, "control-2": nextVersion, "edge-main-1": nextVersion,
	})
	users.Verify()
	for _, m := range all {
		if restarts := strings.Count(m.Output(), restartLogLine); restarts > 1 || !m.Running() {
			t.Errorf("%s was restarted %d times, want at most once, and within its process", m.Name, restarts)
		}
	}
	if audit := b.Run("audit").Stdout; !strings.Contains(audit, "upgrade.start") || !strings.Contains(audit, "upgrade.finish") {
		t.Error("the audit log lacks the upgrade")
	}
}

func upgradeToCrashingBuild(t *testing.T, next string) { //nolint:thelper // it is a subtest
	f := newFleet(t)
	w := f.startTrio(f.addInstalled("main"), f.addInstalled("main"), f.addInstalled("main"))
	a, old := w.primary, version.Number // it restarts last, because it has the workspace
	installAll := func(binary string) {
		for _, m := range w.all() {
			m.install(binary)
		}
	}
	upgrade := func(flags ...string) []string {
		return append([]string{"upgrade", "--allow-no-backup", "--min-healthy-time", "1s"}, flags...)
	}

	installAll(alteredBuild(t, next, `*--check-config) echo "error: unknown key" >&2; exit 2 ;;`))
	a.expectExit(4, "rejects the configuration: unknown key", upgrade()...)
	installAll(alteredBuild(t, next, `*--check-config) ;; serve*) kill -ABRT $$ ;;`))
	a.expectExit(4, "continuous backup is off", "upgrade")
	a.Eventually(upgrade("--dry-run")...)
	a.expectExit(1, "to go back, install "+old+" again on all machines, start the service on main-", upgrade("--healthy-deadline", "10s")...)
	var shown shownUpgrade
	testutil.Must(t, json.Unmarshal([]byte(a.Run("upgrade", "status", "-o", "json").Stdout), &shown))
	name := shown.Upgrade.Current
	crashed := machineNamed(w.all(), name)
	workload.Until(t, name+" has crashed", func() bool { return !crashed.Running() })
	a.expectExit(1, "the upgrade has failed", "status")
	a.expectExit(4, name+": it is down", upgrade()...)
	a.expectExit(4, "the cluster would lose its quorum", upgrade("--exclude", name, "--allow-unhealthy")...)
	for _, m := range w.all() {
		if m.Node != crashed.Node && strings.Contains(m.Output(), restartLogLine) {
			t.Errorf("%s was restarted after the first machine had crashed", m.Name)
		}
	}

	installAll(f.cluster.Binary)
	crashed.start()
	a.Parley("node", "wait")
	a.Parley(upgrade()...)
	if out := a.Eventually("status").Output(); strings.Contains(out, "the upgrade") {
		t.Error("the status still reports the upgrade")
	}

	// A cancellation leaves one machine upgraded. The command then resumes, and follows the leader's own restart.
	installAll(next)
	client := a.Background(upgrade("--min-healthy-time", "5m")...)
	client.AwaitOutput("must stay healthy")
	a.Decode(&shown, "upgrade", "cancel")
	client.Expect(1, "was cancelled")
	want := map[string]string{"main-1": old, "main-2": old, "main-3": old}
	want[shown.Upgrade.Current] = nextVersion
	a.expectVersions(want)
	a.Parley("node", "wait")
	a.Parley(upgrade()...)
	w.third.install(f.cluster.Binary)
	if out := a.Parley(upgrade("--only", "main-3")...).Stderr; !strings.Contains(out, "rolling back to "+old) {
		t.Error("the command does not announce a rollback")
	}
	a.expectVersions(map[string]string{"main-1": nextVersion, "main-2": nextVersion, "main-3": old})
}

// upgradeOneMachine replaces the file of the running binary, as a package does.
func upgradeOneMachine(t *testing.T, next string) { //nolint:thelper // it is a subtest
	f := newFleet(t)
	m, file := f.add("main"), filepath.Join(t.TempDir(), "parley")
	replace := func(binary string) {
		testutil.Must(t, exec.CommandContext(t.Context(), "cp", "--remove-destination", binary, file).Run())
	}
	replace(f.cluster.Binary)
	m.Command[0], m.Config["url"] = file, m.URL()
	delete(m.Config, "advertise")
	m.start()
	m.Command[0] = f.cluster.Binary // for its commands
	m.installation().createWorkspace("acme", "ann")
	if out := m.Parley("upgrade").Stderr; !strings.Contains(out, "no machine needs a restart") {
		t.Error("the command does not say that there is nothing to do")
	}
	upgrade := []string{"upgrade", "--allow-no-backup", "--allow-downtime", "--min-healthy-time", "1s"}
	withDirectoryFormat := func(format string) string {
		return alteredBuild(t, next, `version*) "$parley" "$@" | sed 's/"directory": [0-9]*/"directory": `+format+`/' ;;`)
	}
	replace(withDirectoryFormat("1"))
	m.expectExit(4, "cannot downgrade data", upgrade...)
	replace(withDirectoryFormat("9999"))
	m.expectExit(2, "--yes is required to confirm the change of storage formats", upgrade...)
	replace(next)
	m.expectExit(4, "unavailable during the restart", "upgrade", "--allow-no-backup")
	m.Eventually(append(upgrade, "--dry-run")...)
	m.expectVersions(map[string]string{"main-1": version.Number})
	var shown shownUpgrade
	if m.Decode(&shown, upgrade...); shown.Upgrade.State != "finished" || shown.Machines[0].Installed != nextVersion {
		t.Errorf("got %+v, want the plan and its result", shown)
	}
	m.expectVersions(map[string]string{"main-1": nextVersion})
	m.Parley("user", "list", "--workspace", "acme")
}
