//go:build e2e

package adoption_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"parley/cell/copies/standby"
	"parley/cell/feature/notify/mail/mailtest"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testutil"
	"parley/test/workload"
)

// mountDisk gives a directory a file system of its own until the test ends.
func mountDisk(t *testing.T, dir, size string) {
	t.Helper()
	testutil.Must(t, os.MkdirAll(dir, 0o700))
	if out, err := exec.CommandContext(t.Context(), "mount", "-t", "tmpfs", "-o", "mode=700,size="+size, "tmpfs", dir).CombinedOutput(); err != nil {
		t.Skipf("mounting a small disk requires root and tmpfs: %v: %s", err, out)
	}
	t.Cleanup(func() { testutil.Must(t, exec.Command("umount", "--lazy", dir).Run()) })
}

func TestDisasters_AMachineWithAFullDiskStepsAside(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.add("main")
	mountDisk(t, a.DataDir, "1g")
	w := f.startTrio(a, f.add("main"), f.add("main"))
	ann, bob := w.third.client("acme", "ann"), a.client("acme", "bob")
	w.post(ann, 2)
	filler := filepath.Join(a.DataDir, "filler")
	testutil.Must(t, exec.CommandContext(t.Context(), "fallocate", "--length", "550m", filler).Run())
	w.third.awaitOutput("the disk of cell main-1 is nearly full", "status")

	workload.Until(t, "the workspace has failed over", func() bool {
		_ = exec.CommandContext(t.Context(), "dd", "if=/dev/zero", "of="+filler, "bs=64k", "oflag=append", "conv=notrunc").Run() // it ends when the disk is full
		w.post(ann, 5)
		return w.third.awaitWorkspace("acme", "it is listed", func(shownWorkspace) bool { return true }).Cell != "main-1"
	})
	w.third.Eventually("user", "deactivate", "bob", "--workspace", "acme")
	a.awaitReadiness("cell main-1 cannot write")
	workload.Until(t, "the old copy is no longer served", func() bool { _, err := bob.Before(t.Context(), w.general, "", 1); return err != nil })

	testutil.Must(t, os.Remove(filler))
	w.awaitSignedOut(bob)
	w.third.Eventually("status")
	w.verify(a)
}

func TestDisasters_AnIsolatedMachineStepsAside(t *testing.T) {
	t.Parallel()
	network, a, b, c := newNetworkTrio(t)
	testutil.Must(t, network.Block(t.Context(), []*testcluster.Machine{b.Machine, c.Machine}, []*testcluster.Machine{a.Machine}))
	a.awaitReadiness("reaches no other one")
	a.Fails("", "user", "list", "--workspace", "acme")
	b.Eventually("user", "list", "--workspace", "acme")
	b.awaitReadiness("200 OK")
	testutil.Must(t, network.Heal(t.Context()))
	a.awaitReadiness("200 OK")
}

func TestDisasters_ChatContinuesWithoutAQuorum(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.first()
	general, users := a.installation().createWorkspace("acme", "ann")
	b := f.join(a, "main")
	a.awaitStandby("acme", "main-2")
	var witnesses []fleetMachine
	for range 3 {
		m := f.add("main")
		m.Config["witness"] = true
		testutil.Must(t, m.Join(t.Context(), a.Node))
		witnesses = append(witnesses, m)
	}
	workload.Until(t, "all five machines vote", func() bool { return !slices.ContainsFunc(a.nodes(), func(n listedNode) bool { return !n.Voter }) })
	for _, m := range witnesses {
		m.kill()
	}
	a.awaitOutput("no quorum", "status")
	w := &trio{fleet: f, general: general.ID}
	for began := time.Now(); time.Since(began) < standby.LeaseDuration+2*time.Second; {
		w.post(users[0], 1)
		textsOf(t, users[0], general.ID)
	}
	a.awaitReadiness("200 OK")
	b.awaitReadiness("200 OK")
}

func TestDisasters_AllMachinesGetNewAddresses(t *testing.T) {
	t.Parallel()
	w := newTrio(t)
	w.post(w.third.client("acme", "ann"), 5)
	var moved []fleetMachine
	args := []string{"node", "addresses"}
	for _, m := range w.all() {
		testutil.Must(t, m.Pause())
	}
	for i, m := range w.all() {
		m.kill()
		next := w.add("main")
		testutil.Must(t, os.Rename(m.DataDir, next.DataDir))
		moved, args = append(moved, next), append(args, fmt.Sprintf("main-%d=%s", i+1, next.Machine.IP))
	}
	moved[0].Fails("must be an IP address or a DNS name", "node", "addresses", "main-2=no address")
	for _, m := range moved {
		m.Parley(args...)
	}
	testutil.Must(t, testcluster.Start(t.Context(), moved[0].Node, moved[1].Node, moved[2].Node))
	moved[0].Eventually("node", "wait")
	moved[0].Eventually("status")
	moved[0].kill()
	w.verify(moved[1])
}

func TestDisasters_MachinesAdvertiseNames(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a, b, c := f.add("main"), f.add("main"), f.add("main")
	for i, m := range []fleetMachine{a, b, c} { // below the range of freeport and of ephemeral ports
		m.Set(testcluster.Settings{"advertise": "localhost", "cluster_port": 7410 + 10*i})
	}
	w := f.startTrio(a, b, c)
	w.post(c.client("acme", "ann"), 5)
	a.kill()
	w.verify(c)
	if list := c.Eventually("node", "list").Stdout; strings.Count(list, "localhost:") != 3 {
		t.Errorf("got the machines\n%s", list)
	}
}

func TestDisasters_AWipedFirstMachineStepsAside(t *testing.T) {
	t.Parallel()
	w := newTrio(t)
	testutil.Must(t, w.primary.Wipe())
	testutil.Must(t, w.primary.Launch())
	w.primary.awaitReadiness("another cluster expects its machine")
	w.third.awaitOutput("runs another cluster, so its data was probably wiped", "status")
	w.primary.awaitOutput("another cluster expects", "status")
}

func TestDisasters_ABackupDirectoryThatIsNotSharedIsDetected(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a, b, c := f.add("main"), f.add("main"), f.add("main")
	shared := t.TempDir()
	a.Config["url"], a.Config["backup"] = a.URL(), backupTo(t, shared)
	a.start()
	a.installation().createWorkspace("acme")
	testutil.Must(t, b.Join(t.Context(), a.Node))
	a.Eventually("backup", "status")

	// In a mount namespace, a machine has another directory at the same path.
	private := []string{"unshare", "--mount", "sh", "-c", `mount -t tmpfs none "$0" && exec "$@"`, shared}
	if out, err := exec.CommandContext(t.Context(), private[0], append(private[1:], "true")...).CombinedOutput(); err != nil {
		t.Skipf("a mount namespace requires root: %v: %s", err, out)
	}
	c.Config["join"], c.Command = a.token(), slices.Concat(private, c.Command)
	if err := c.Start(t.Context()); err == nil || !strings.Contains(c.Output(), "this machine has another directory there") {
		t.Errorf("the join ended with %v", err)
	}
	testutil.Must(t, b.Stop())
	b.Command = slices.Concat(private, b.Command)
	b.start()
	a.awaitOutput("is not the same directory on machines", "backup", "status")
	a.Fails("is not the same directory on machines", "status")
}

func TestDisasters_RemovalRevokesAndTheCARotatesWhileUsersPost(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("it starts five machines")
	}
	w := newTrio(t)
	a, b, c := w.primary, w.standby, w.third
	seeded := a.Parley(append(workload.SeedArgs("acme"), "-o", "json")...).Stdout
	d := w.join(a, "main")
	token := strings.TrimSpace(string(valueOf(os.ReadFile(filepath.Join(a.DataDir, "operator-token")))))
	b.Parley("--token", token, "node", "list")
	old := b.authorities()
	b.Eventually("node", "drain", "main-1")
	if r := b.Eventually("node", "remove", "main-1"); !strings.Contains(r.Output(), "revokes its operator token") {
		t.Errorf("the removal prints %s", r.Output())
	}
	workload.Until(t, "the removed machine stops", func() bool { return !a.Running() })
	b.Fails("token", "--token", token, "node", "token")
	for _, secret := range []string{"ca", "certs", "operator-token"} {
		if _, err := os.Stat(filepath.Join(a.DataDir, secret)); err == nil {
			t.Errorf("the removed machine still has %s", secret)
		}
	}

	b.Parley("node", "wait")
	if status := b.Eventually("status").Output(); strings.Contains(status, "has not confirmed") || b.authorities() != old {
		t.Errorf("the cluster does not know that the machine has deleted its keys:\n%s", status)
	}
	users, earlier := workload.Start(t, []byte(seeded), b.URL(), c.URL(), d.URL()), b.token()
	b.Parley("node", "rotate-ca", "--dry-run")
	valueOf(b.LocalCLI().WithTimeout(5*testcluster.Timeout).Output(t.Context(), "node", "rotate-ca"))
	if next := b.authorities(); strings.Contains(next, old) || c.authorities() != next || d.authorities() != next {
		t.Error("the machines do not have one new CA")
	}
	users.Verify()
	d.Eventually("status")
	w.joinGroup(earlier)
}

// webhook records the texts that it receives in the format of Slack's incoming webhooks.
type webhook struct {
	mu    sync.Mutex
	texts []string
}

func (h *webhook) ServeHTTP(_ http.ResponseWriter, r *http.Request) {
	var body struct{ Text string }
	_ = json.NewDecoder(r.Body).Decode(&body) // the test then misses the text
	h.mu.Lock()
	defer h.mu.Unlock()
	h.texts = append(h.texts, body.Text)
}

// count returns the number of alerts that have a text in a section, which is New, Ended or Continuing.
func (h *webhook) count(section, text string) (n int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, alert := range h.texts {
		_, rest, _ := strings.Cut(alert, section+":\n")
		if listed, _, _ := strings.Cut(rest, "\n\n"); strings.Contains(listed, text) {
			n++
		}
	}
	return n
}

func TestDisasters_TheOperatorIsTold(t *testing.T) {
	t.Parallel()
	hook := &webhook{}
	server := httptest.NewServer(hook)
	t.Cleanup(server.Close)
	t.Cleanup(func() { t.Log(strings.Join(hook.texts, "\n----\n")) })
	mailpit := valueOf(mailtest.StartMailpit(t.Context(), enginePath(t, "mailpit"), t.TempDir()))
	testutil.CloseAtEnd(t, mailpit)
	f := newFleet(t)
	a := f.add("main")
	a.Set(testcluster.Settings{"smtp": mailpit.SMTP, "smtp_security": "none", "alert_email": []string{"ops@example.com"}, "alert_webhook": server.URL + "/secret", "alert_after": "2s"})
	w := f.startTrio(a, f.add("main"), f.add("main"))
	if r := w.third.Parley("alert", "test"); strings.Count(r.Stdout, "Sent a test alert") != 2 || strings.Contains(r.Output()+a.Parley("node", "settings").Output(), "secret") {
		t.Errorf("the test prints %s", r.Output())
	}
	if r := a.Eventually("status"); !strings.Contains(r.Stderr, "continuous backup is off") || !strings.Contains(r.Stdout, " GB") {
		t.Errorf("the status is %s", r.Output())
	}

	await := func(section, text string) {
		t.Helper()
		workload.Until(t, "an alert has "+section+": "+text, func() bool { return hook.count(section, text) > 0 })
	}
	const down, noQuorum = "machine main-1 at", "has no quorum"
	a.kill()
	await("New", down)
	w.standby.kill()
	await("New", "main-3 finds that the cluster "+noQuorum)
	testutil.Must(t, testcluster.Start(t.Context(), a.Node, w.standby.Node))
	await("Ended", "main-3 finds that the cluster "+noQuorum)
	await("Ended", down) // from another machine than the first alert
	if n := hook.count("New", down); n != 1 {
		t.Errorf("the loss was reported %d times", n)
	}
	if !slices.ContainsFunc(valueOf(mailpit.Received(t.Context())), func(m mailtest.Email) bool { return strings.Contains(m.Text, down) }) {
		t.Error("no mail reports the loss")
	}
}
