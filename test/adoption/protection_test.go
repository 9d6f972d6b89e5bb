//go:build e2e

package adoption_test

import (
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"parley/client"
	"parley/internal/testkit/testutil"
)

// backUp returns a backup of acme that is large enough for startStalledRestore, and whose commands run on a machine.
func (w *trio) backUp(via fleetMachine, ann *client.Client) *servedBackup {
	w.t.Helper()
	for range 30 {
		w.upload(ann)
	}
	dir := w.t.TempDir()
	key, location := filepath.Join(dir, "backup.key"), filepath.Join(dir, "backups")
	via.Parley("backup", "keygen", key)
	via.Parley("backup", "create", "--workspace", "acme", "--to", location, "--key", key)
	restore := []string{"backup", "restore", "--workspace", "acme", "--from", location, "--key", key}
	return &servedBackup{installation: via.installation(), general: w.general, ann: ann, restore: restore}
}

// awaitServed waits until a cell is the primary of acme.
func (m fleetMachine) awaitServed(cell string) {
	m.t.Helper()
	m.awaitWorkspace("acme", "the workspace is in "+cell, func(w shownWorkspace) bool { return w.Cell == cell })
}

type listedMove struct{ Number, Phase, Why string }

func (m fleetMachine) onlyMove() listedMove {
	m.t.Helper()
	var list struct{ Migrations []listedMove }
	testutil.Must(m.t, json.Unmarshal([]byte(m.Eventually("migration", "list", "-o", "json").Stdout), &list))
	if len(list.Migrations) != 1 {
		m.t.Fatalf("got the moves %+v, want one", list.Migrations)
	}
	return list.Migrations[0]
}

// holdRestore starts a restore and stops its command halfway. finish lets it continue, and expects it to fail.
func (b *servedBackup) holdRestore() (finish func()) {
	b.t.Helper()
	restore, proxy := b.startStalledRestore("1h")
	restore.Signal(syscall.SIGSTOP)
	return func() {
		b.t.Helper()
		proxy.cut()
		restore.Signal(syscall.SIGCONT)
		if restore.AwaitOutput("was aborted"); restore.Wait() == 0 {
			b.t.Error("the aborted restore exited with code 0")
		}
	}
}

func TestProtection_PrimaryIsLostDuringARestore(t *testing.T) {
	t.Parallel()
	w := newTrio(t)
	ann := w.third.client("acme", "ann")
	b := w.backUp(w.third, ann)
	w.post(ann, 20)
	finish := b.holdRestore()
	if got := w.third.awaitOutput("is replacing its data in cell main-1", "status").Output(); strings.Contains(got, "remove-lost") {
		t.Errorf("status takes the restore for a loss of data:\n%s", got)
	}
	w.primary.kill()
	w.third.awaitServed("main-2")
	w.post(ann, 5) // with her token from before the restore
	w.third.awaitOutput("failed over to cell main-2", "audit")
	finish()
	w.verify(w.third)

	// The former primary undoes the restore, and can serve the workspace again.
	w.primary.start()
	w.third.Eventually("workspace", "update", "acme", "--standby", "main-1")
	w.third.awaitStandby("acme", "main-1")
	w.standby.kill()
	w.third.awaitServed("main-1")
	w.post(ann, 5)
	w.verify(w.third)
}

func TestProtection_StandbyIsLostDuringARestore(t *testing.T) {
	t.Parallel()
	for name, abort := range map[string]bool{"then the primary": false, "then the restore is aborted": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newTrio(t)
			ann := w.third.client("acme", "ann")
			b := w.backUp(w.third, ann)
			w.post(ann, 20)
			finish := b.holdRestore()
			w.standby.kill()
			if abort { // otherwise the leader chooses that cell after a minute
				w.third.Eventually("workspace", "update", "acme", "--standby", "main-3")
			}
			w.third.awaitStandby("acme", "main-3")
			w.standby.start() // for the quorum
			reason := "failed over to cell main-3"
			if abort {
				w.third.Eventually("backup", "restore", "--workspace", "acme", "--abort")
				w.post(ann, 5)
				w.upload(ann)
				w.third.awaitStandby("acme", "main-3")
				reason = "canceled by"
			}
			w.primary.kill()
			w.third.awaitServed("main-3")
			w.post(ann, 5)
			w.third.awaitOutput(reason, "audit")
			finish()
			w.verify(w.third)
		})
	}
}

func TestProtection_StandbyIsLostDuringAPrecopy(t *testing.T) {
	t.Parallel()
	w := newTrio(t)
	fourth := w.join(w.primary, "main")
	w.primary.Parley("node", "wait")
	ann := fourth.client("acme", "ann")
	w.post(ann, 20)
	w.primary.Parley("workspace", "move", "acme", "--to", "main-3", "--precopy", "2h")
	w.standby.kill()
	w.primary.Eventually("workspace", "update", "acme", "--standby", "main-4")
	w.primary.Eventually("node", "remove", "main-2")
	w.primary.awaitStandby("acme", "main-4")
	w.upload(ann)
	move := w.primary.onlyMove()
	if move.Phase != "copying" {
		t.Fatalf("the precopy is %+v, want it to continue", move)
	}
	w.primary.Parley("migration", "switch", move.Number)
	w.primary.awaitServed("main-3")
	w.post(ann, 5)
	w.primary.Eventually("node", "wait")
	w.primary.awaitStandby("acme", "main-4")
	w.third.kill()
	fourth.awaitServed("main-4")
	w.verify(fourth)
}

func TestProtection_APrecopyYieldsTheOnlyFreeCell(t *testing.T) {
	t.Parallel()
	w := newTrio(t)
	w.post(w.third.client("acme", "ann"), 20)
	w.primary.Parley("workspace", "move", "acme", "--to", "main-3", "--precopy", "2h")
	w.standby.kill()
	w.primary.awaitStandby("acme", "main-3")
	if move := w.primary.onlyMove(); !strings.Contains(move.Why, "needed cell main-3") {
		t.Errorf("the precopy is %+v, want it aborted for the standby", move)
	}
	w.standby.start() // for the quorum
	w.primary.kill()
	w.third.awaitServed("main-3")
	w.verify(w.third)
}

func TestProtection_ARetainedCopyBlocksTheOnlyFreeCell(t *testing.T) {
	if testing.Short() {
		t.Skip("status reports a standby after two minutes")
	}
	t.Parallel()
	const remedy = "parley workspace discard-copy acme --cell main-1"
	w := newTrio(t)
	b := w.backUp(w.third, w.third.client("acme", "ann"))
	w.third.Parley("workspace", "move", "acme", "--to", "main-3")
	if r := w.third.Parley(slices.Concat(b.restore, []string{"--replace"})...); !strings.Contains(r.Stderr, remedy) {
		t.Errorf("the restore does not report the copy in main-1:\n%s", r.Output())
	}
	w.third.awaitStandby("acme", "main-2")
	w.standby.kill()
	w.third.awaitOutput("no cell is eligible", "workspace", "show", "acme")
	if got := w.third.awaitOutput("could not fail over", "status").Output(); !strings.Contains(got, remedy) || strings.Contains(got, "--standby CELL") {
		t.Errorf("status does not advise %q alone:\n%s", remedy, got)
	}
	w.third.Eventually(append(strings.Fields(remedy)[1:], "--yes")...)
	w.third.awaitStandby("acme", "main-1")
}
