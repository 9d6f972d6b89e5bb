//go:build e2e

package adoption_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/gorilla/websocket"
	"github.com/slack-go/slack"

	"parley/internal/sleep"
	"parley/internal/testkit/testcluster"
	"parley/internal/testkit/testcluster/clustertest"
	"parley/internal/testkit/testutil"
	"parley/internal/wire/chat"
	"parley/test/workload"
)

// starve lets a machine run for a third of the time, until the returned function is called. With less, a busy host
// would keep it from responding at all, and it would fail over instead.
func (m fleetMachine) starve() (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	var task sync.WaitGroup
	task.Go(func() {
		for ctx.Err() == nil {
			_ = m.Signal(syscall.SIGSTOP) // the test notices a process that has ended
			_ = sleep.For(ctx, 500*time.Millisecond)
			_ = m.Signal(syscall.SIGCONT)
			_ = sleep.For(ctx, 250*time.Millisecond)
		}
	})
	stop = func() {
		cancel()
		task.Wait()
	}
	m.t.Cleanup(stop)
	return stop
}

// openBotSocket connects a new bot to this machine. reason returns why the edge has disconnected it, or "".
func (m fleetMachine) openBotSocket(workspace string) (reason func() string) {
	var bot chat.BotTokens
	m.Decode(&bot, "bot", "create", "watcher", "--workspace", workspace)
	api := slack.New(bot.Token, slack.OptionAPIURL(m.URL()+chat.SlackAPIPath), slack.OptionAppLevelToken(bot.AppToken))
	_, url, err := api.StartSocketModeContext(m.t.Context())
	testutil.Must(m.t, err)
	socket, response, err := websocket.DefaultDialer.DialContext(m.t.Context(), url, nil)
	testutil.Must(m.t, err)
	m.t.Cleanup(func() { _, _ = socket.Close(), response.Body.Close() }) // the edge may have closed it
	var last atomic.Value
	last.Store("")
	go func() {
		for frame := (struct{ Reason string }{}); socket.ReadJSON(&frame) == nil; {
			last.Store(frame.Reason)
		}
	}()
	return func() string { return fmt.Sprint(last.Load()) }
}

type listedEvent struct {
	Kind, Target, Cause string
	Workspaces          []struct{ Slug string }
}

func TestEvacuation_AStarvedPrimaryIsEmptiedUnlessAnOperatorHasPaused(t *testing.T) {
	t.Parallel()
	w := newTrio(t)
	ann := w.third.client("acme", "ann")
	w.third.becomeLeader()
	w.third.Parley("evacuation", "pause", "--reason", "disk test")
	bot := w.primary.openBotSocket("acme")
	stop := w.primary.starve()
	if r := w.third.awaitOutput("it is not evacuated, because evacuation is paused", "status"); r.Code != 1 ||
		!strings.Contains(r.Output(), "machine main-1 is degraded (cpu): it could not run for") || !strings.Contains(r.Output(), "(disk test)") {
		t.Errorf("status exits with %d", r.Code)
	}
	w.post(ann, 2)

	w.third.Parley("evacuation", "resume")
	workload.Until(t, "both copies have left the machine", func() bool {
		w.post(ann, 1)
		s := w.third.awaitWorkspace("acme", "it is listed", func(shownWorkspace) bool { return true })
		return s.Standby.Status == "ready" && s.Cell != "main-1" && s.Standby.Cell != "main-1"
	})
	w.primary.awaitReadiness("evacuated because it was slow")
	workload.Until(t, "the bot is asked to reconnect", func() bool { return bot() == "refresh_requested" })
	var listed struct{ Events []listedEvent }
	w.third.Decode(&listed, "events", "--workspace", "acme", "--kind", "evacuation")
	if e := listed.Events; len(e) != 1 || e[0].Target != "main-1" || e[0].Cause != "cpu" || e[0].Workspaces[0].Slug != "acme" {
		t.Errorf("evacuations: %+v", e)
	}

	stop()
	w.third.awaitOutput("machine main-1 has recovered, and stays evacuated", "status")
	w.third.awaitOutput("main-1 is evacuated (cpu)", "events")
	w.third.Parley("evacuation", "pause")
	w.primary.awaitReadiness("200 OK")
	w.verify(w.primary)
}

func TestEvacuation_AStarvedStandbyIsReplaced(t *testing.T) {
	t.Parallel()
	w := newTrio(t)
	w.third.becomeLeader()
	stop := w.standby.starve()
	w.third.awaitOutput("main-2 is evacuated (cpu)", "events")
	w.third.awaitProtected("main-2")
	stop()
	w.third.Eventually("workspace", "create", "--slug", "pinned", "--region", "main", "--pin", "main-2")
}

func TestEvacuation_AMachineWithoutUDPFailsItsReadiness(t *testing.T) {
	t.Parallel()
	network, a, b, c := newNetworkTrio(t)
	others, blocked := []*testcluster.Machine{a.Machine, c.Machine}, []*testcluster.Machine{b.Machine}
	testutil.Must(t, network.BlockUDP(t.Context(), others, blocked))
	testutil.Must(t, network.BlockUDP(t.Context(), blocked, others))
	b.awaitReadiness("check that UDP is not blocked")
	c.awaitOutput("machine main-2 is down: it responds over TCP", "status")
	a.awaitReadiness("200 OK")
	testutil.Must(t, network.Heal(t.Context()))
	b.awaitReadiness("200 OK")
	c.Eventually("status")
}

func TestEvacuation_AnEdgeThatReachesNoCellIsNotReady(t *testing.T) {
	t.Parallel()
	network, a, b, c := newNetworkTrio(t)
	f := &fleet{t: t, cluster: clustertest.New(t, testcluster.Config{})}
	edge := f.addOn(valueOf(network.AddMachine(t.Context(), 1500)), "main")
	edge.Config["join"] = a.token("--roles", "edge")
	edge.start()
	edge.awaitReadiness("200 OK")
	cells := []*testcluster.Machine{a.Machine, b.Machine, c.Machine}
	testutil.Must(t, network.BlockUDP(t.Context(), []*testcluster.Machine{edge.Machine}, cells))
	edge.awaitReadiness("check that UDP is not blocked")
	if r := c.awaitOutput("machine edge-main-1 is down", "status"); r.Code != 1 {
		t.Errorf("status exits with %d", r.Code)
	}
	testutil.Must(t, network.Heal(t.Context()))
	edge.awaitReadiness("200 OK")
	c.Eventually("status")
}

func TestEvacuation_AFailingFileStoreDegradesItsMachine(t *testing.T) {
	t.Parallel()
	a := newFleet(t).first()
	a.installation().createWorkspace("acme", "ann")
	ann, files := a.client("acme", "ann"), a.cellPath("files")
	upload := func() error {
		_, err := ann.UploadStream(t.Context(), "notes.txt", bytes.NewReader([]byte("notes")), 5)
		return err
	}
	testutil.Must(t, os.Rename(files, files+".moved"))
	testutil.Must(t, os.WriteFile(files, nil, 0o600))
	if upload() == nil {
		t.Fatal("the upload succeeded")
	}
	if r := a.awaitOutput("is degraded (file store)", "status"); r.Code != 1 || strings.Contains(r.Output(), "repaired") {
		t.Errorf("status exits with %d", r.Code)
	}
	testutil.Must(t, os.Remove(files))
	testutil.Must(t, os.Rename(files+".moved", files))
	a.Eventually("status")
	testutil.Must(t, upload())
}

func TestEvacuation_TheOnlyControlMachineCannotBeLost(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	a := f.first()
	a.installation().createWorkspace("acme")
	f.joinWith(a, "--roles", "cell,edge")
	f.joinWith(a, "--roles", "cell,edge")
	a.Eventually("node", "drain", "main-1")
	a.awaitProtected("main-1")
	r := a.awaitOutput("Without machine main-1, the cluster would lose its quorum", "status")
	if strings.Contains(r.Stdout, "Any one machine can be lost") {
		t.Error("status says that any machine can be lost")
	}
}
