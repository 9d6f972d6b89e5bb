//go:build e2e

package adoption_test

import (
	"encoding/json"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"parley/cell/feature/notify/mail/mailtest"
	"parley/client"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/test/workload"
)

func textsOf(t *testing.T, c *client.Client, channel topology.ChannelID) (texts []string) {
	t.Helper()
	workload.Until(t, "the history can be read", func() bool {
		page, err := c.Before(t.Context(), channel, "", 100)
		for _, m := range page.Messages {
			texts = append(texts, m.Text)
		}
		return err == nil
	})
	return texts
}

// The data directory was written by `parley serve` at commit 2ce65ee. The archive omits its CA.
func TestMachines_GrowFromAnEarlierReleaseAndLoseTheFirstMachine(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.add("main")
	clustertest.Unpack(t, "testdata/serve-2ce65ee.tar.zst", a.DataDir)
	maps.Copy(a.Config, map[string]any{"url": a.URL(), "previous_url": "http://127.0.0.1:18081", "internal_cert_lifetime": "4s"})
	a.start()
	a.Eventually("workspace", "create", "--slug", "scratch", "--name", "Scratch", "--region", "main", "--standby", "none")
	seeded := a.Parley(append(workload.SeedArgs("acme"), "-o", "json")...).Stdout

	c := f.join(a, "us")
	a.awaitStandby("acme", "us-1")
	if status := c.Run("status").Stdout; !strings.HasPrefix(status, "Only machine us-1 can be lost") || !strings.Contains(status, "failover is manual") {
		t.Errorf("with two machines, the status is:\n%s", status)
	}
	users := workload.Start(t, []byte(seeded), a.URL(), c.URL())
	b := f.join(c, "main")
	a.awaitStandby("acme", "main-2") // it moves into the primary's region
	b.Parley("node", "wait")
	if status := b.Run("status").Stdout; !strings.Contains(status, "Without machine main-1, there is no ready standby elsewhere for workspace scratch") {
		t.Errorf("with a workspace that has no standby on purpose, the status is:\n%s", status)
	}

	testutil.Must(t, a.Stop())
	b.awaitWorkspace("acme", "the stop has handed the workspace over", func(w shownWorkspace) bool { return w.Cell == "main-2" && w.Standby.Cell == "main-1" })
	b.Fails("main-1 has the last copy of workspace scratch", "node", "remove", "main-1")
	b.Fails("would lose its quorum", "node", "remove", "us-1")
	a.start()
	b.Eventually("workspace", "update", "scratch", "--standby", "auto")
	b.Eventually("workspace", "move", "acme", "--to", "main-1")
	b.Parley("node", "wait")

	users.Failover(func() {
		testutil.Must(t, a.Wipe())
		b.awaitWorkspace("acme", "the workspace has a new primary and a new standby", func(w shownWorkspace) bool {
			return w.Cell != "main-1" && w.Standby.Cell != "main-1" && w.Standby.Status == "ready"
		})
	})
	c.Eventually("node", "remove", a.Machine.IP)
	replacement := f.addOn(a.Machine, "main")
	testutil.Must(t, replacement.Join(t.Context(), b.Node))
	replacement.Parley("node", "wait")
	users.Verify()
	ann := replacement.client("acme", "ann")
	if texts := textsOf(t, ann, valueOf(ann.Channels(t.Context(), "", 1)).Channels[0].ID); !slices.Contains(texts, "written before the cluster grew") {
		t.Errorf("the history has %q", texts)
	}
}

func TestMachines_RecoverOnTheSurvivorOfTwo(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.first()
	general, users := a.installation().createWorkspace("acme", "ann")
	b := f.join(a, "main")
	b.awaitStandby("acme", "main-2")
	b.Fails("there is nothing to recover", "node", "recover", "--yes")
	valueOf(users[0].Post(t.Context(), general.ID, chat.PostRequest{Text: "before the loss"}))

	testutil.Must(t, a.Kill())
	workload.Until(t, "the status names the command", func() bool { return strings.Contains(b.Run("status").Output(), "node recover\n") })
	testutil.Must(t, b.Kill()) // after a restart without a quorum, it cannot even apply its log
	testutil.Must(t, b.Launch())
	b.Eventually("node", "recover", "--dry-run")
	b.Fails("node recover", "status")
	b.Parley("node", "recover", "--yes")
	b.Eventually("workspace", "unlock", "acme")
	valueOf(b.client("acme", "ann").Post(t.Context(), general.ID, chat.PostRequest{Text: "after the recovery"}))
	b.Fails("--discard-copies", "node", "remove", "main-1")

	a.start() // it was only down, and must not serve its old copy
	if texts := textsOf(t, a.client("acme", "ann"), general.ID); !slices.Contains(texts, "before the loss") || !slices.Contains(texts, "after the recovery") {
		t.Errorf("the history has %q", texts)
	}
	a.Eventually("workspace", "discard-copy", "acme", "--cell", "main-1", "--yes")
	a.awaitStandby("acme", "main-1")
}

func TestMachines_WitnessDrainAndRemoval(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.first()
	a.installation().createWorkspace("acme")
	seeded := a.Parley(append(workload.SeedArgs("acme"), "-o", "json")...).Stdout
	b, witness := f.join(a, "us"), f.add("third")
	witness.Config["witness"] = true
	testutil.Must(t, witness.Join(t.Context(), a.Node))
	if summary := witness.Parley("node", "wait").Stderr; !strings.Contains(summary, "Any one machine can be lost. Any one region") {
		t.Errorf("got %q", summary)
	}

	users := workload.Start(t, []byte(seeded), b.URL())
	witness.Fails("node drain main-1", "node", "remove", "main-1")
	witness.Parley("node", "drain", "main-1", "--dry-run")
	witness.Eventually("node", "drain", "main-1")
	witness.Eventually("node", "remove", "main-1", "--dry-run")
	if n := len(a.nodes()); n != 3 {
		t.Errorf("%d machines are left after a dry run", n)
	}
	b.Eventually("node", "remove", "main-1")
	workload.Until(t, "the removed machine stops", func() bool { return !a.Running() })
	a.refused(2, "was removed from its cluster")
	users.Verify()
	b.Fails("only machine that can serve users", "node", "remove", "us-1")
	b.Eventually("node", "remove", "witness-1")
	b.awaitWorkspace("acme", "one machine needs no standby", func(w shownWorkspace) bool { return w.StandbyPolicy == "none" })
	b.Eventually("status")
	if regions := b.Parley("region", "list").Stdout; strings.Contains(regions, "main") {
		t.Errorf("the region outlives its last machine:\n%s", regions)
	}
}

func TestMachines_SettingsApplyToAllAndBackupsContinue(t *testing.T) {
	t.Parallel()
	f, dir := newFleet(t), t.TempDir()
	mailpit := valueOf(mailtest.StartMailpit(t.Context(), enginePath(t, "mailpit"), t.TempDir()))
	testutil.CloseAtEnd(t, mailpit)
	a := f.first()
	general, _ := a.installation().createWorkspace("acme", "ann")
	b, c := f.join(a, "main"), f.join(a, "main")
	a.Parley("node", "wait")

	key, backups := filepath.Join(dir, "backup.key"), filepath.Join(dir, "backups")
	recipient := regexp.MustCompile(`age1\w+`).FindString(a.Parley("backup", "keygen", key).Output())
	testutil.Must(t, c.Stop())
	maps.Copy(c.Config, map[string]any{"smtp": mailpit.SMTP, "smtp_security": "none", "backup": map[string]any{"to": backups, "recipients": []string{recipient}, "interval": "1s"}})
	c.start()
	workload.Until(t, "all machines back up", func() bool { return strings.Count(a.Run("backup", "status", "-o", "json").Stdout, backups) == 3 })
	a.Parley("node", "wait")

	primary := a.awaitWorkspace("acme", "the workspace is listed", func(shownWorkspace) bool { return true }).Cell
	machines := map[string]fleetMachine{"main-1": a, "main-2": b, "main-3": c}
	testutil.Must(t, machines[primary].Wipe())
	delete(machines, primary)
	survivor := machines[slices.Min(slices.Collect(maps.Keys(machines)))]
	survivor.awaitWorkspace("acme", "the workspace has failed over", func(w shownWorkspace) bool { return w.Cell != primary })
	survivor.Eventually("node", "remove", primary)
	valueOf(survivor.client("acme", "ann").Post(t.Context(), general.ID, chat.PostRequest{Text: "after the failover"}))
	survivor.Eventually("invite", "create", "bob@example.com", "--workspace", "acme")
	workload.Until(t, "the invitation arrives with the cluster's URL", func() bool {
		received, _ := mailpit.Received(t.Context()) // the next attempt repeats it
		return len(received) > 0 && strings.Contains(received[0].Text, a.URL())
	})
	fresh := startServe(t)
	workload.Until(t, "a restore has the message from after the failover", func() bool {
		if fresh.Run("backup", "restore", "--workspace", "acme", "--from", backups, "--key", key, "--replace").Code != 0 {
			return false
		}
		fresh.Eventually("workspace", "unlock", "acme")
		return slices.Contains(textsOf(t, fresh.client("acme", "ann"), general.ID), "after the failover")
	})

	survivor.Fails("smtp: is required", "node", "settings", "--unset", "smtp")
	var left map[string]any
	testutil.Must(t, json.Unmarshal([]byte(survivor.Eventually("node", "settings", "--unset", "smtp,smtp_security", "-o", "json").Stdout), &left))
	if left["smtp"] != nil || left["backup.interval"] != "1s" {
		t.Errorf("got the settings %v", left)
	}
}

func TestMachines_UpgradeFromThePreviousReleaseOneAtATime(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it builds the previous release")
	}
	build := exec.CommandContext(t.Context(), "bash", "../../chaos/build-old.sh")
	build.Stderr = t.Output()
	old := strings.TrimSpace(string(valueOf(build.Output())))
	f := newFleet(t)
	current := f.cluster.Binary
	f.cluster.Binary = old
	w := f.startTrio(f.add("main"), f.add("main"), f.add("main"))
	seeded := w.third.Parley(append(workload.SeedArgs("acme"), "-o", "json")...).Stdout
	w.upload(w.third.client("acme", "ann"))
	users := workload.Start(t, []byte(seeded), w.primary.URL(), w.standby.URL(), w.third.URL())
	for i, m := range w.all() {
		testutil.Must(t, m.Stop())
		m.Command[0], m.Config["zone"] = current, i+1 // the machines that are not upgraded yet drop the zone
		m.start()
		m.Parley("node", "wait")
		users.AwaitPosts()
		if i == 0 { // the leader has handed over to an old machine
			m.expectExit(4, "runs a release that cannot restart", "upgrade")
			m.Eventually("raft", "transfer-leader", "--to", "control-1")
			m.awaitOutput("main-2, main-3: it runs a release that cannot restart itself", "upgrade", "--dry-run")
		}
	}
	users.Verify()
	w.third.Eventually("raft", "transfer-leader", "--to", "main-3")
	w.third.awaitOutput("Any one zone can be lost.", "status")
	w.third.Parley("scrub", "start")
	w.verify(w.third)
}

func TestMachines_ATransferToAMachineThatIsDownBlocksNoWrite(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	leader := f.first()
	f.join(leader, "main")
	down := f.join(leader, "main")
	leader.Parley("node", "wait")
	leader.becomeLeader()
	testutil.Must(t, down.Kill())
	for range 3 {
		if r := leader.Run("raft", "transfer-leader", "--to", "main-3"); r.Code == 0 {
			t.Fatal("the transfer has succeeded")
		}
	}
	leader.Eventually("token", "create", "later")
}
