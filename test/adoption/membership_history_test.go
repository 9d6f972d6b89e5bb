//go:build e2e

package adoption_test

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"parley/client"
	"parley/internal/sleep"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/test/workload"
)

var (
	historySeeds = flag.Uint64("seeds", 3, "number of random histories of a cluster's membership")
	firstSeed    = flag.Uint64("first-seed", 1, "seed of the first of those histories")
)

const (
	historySteps = 8
	// The keys of faultHistory.machines that are not cell agents.
	controlKey, edgeKey = "control", "edge"
)

// faultHistory applies random faults to a cluster of a control machine, two cell agents and an edge.
type faultHistory struct {
	*fleet
	random     *rand.Rand
	machines   map[string]fleetMachine
	workspaces []*historyWorkspace
}

// historyWorkspace is a workspace with the posts that it has acknowledged.
type historyWorkspace struct {
	slug, token string
	general     topology.ChannelID
	acked       []string
}

func TestMembership_RandomHistories(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("each history takes over a minute")
	}
	for seed := *firstSeed; seed < *firstSeed+*historySeeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			h := newHistory(t, seed)
			faults := []func(){
				h.stopOne, h.stopOne, h.startOne, h.outlastCertificates, h.moveOne, h.moveOne, h.replaceControl, h.rotateCA, h.startCopy,
			}
			for range historySteps {
				faults[h.random.IntN(len(faults))]()
				h.post()
			}
			h.recover()
			h.verify()
		})
	}
}

// newHistory starts the cluster. One of its workspaces has a standby, and the other has none.
func newHistory(t *testing.T, seed uint64) *faultHistory {
	t.Helper()
	f := newNetworkFleet(t)
	control := f.first()
	h := &faultHistory{fleet: f, random: rand.New(rand.NewPCG(seed, 0)), machines: map[string]fleetMachine{controlKey: control}}
	h.machines["cell 1"], h.machines["cell 2"] = f.joinAgent(control.token("--roles", "cell")), f.joinAgent(control.token("--roles", "cell"))
	h.machines[edgeKey] = f.joinAgent(control.token("--roles", "edge", "--machines", "2"))
	control.Parley("cell", "drain", "main-1")
	for slug, standby := range map[string]string{"acme": "auto", "solo": "none"} {
		control.Eventually("workspace", "create", "--slug", slug, "--region", "main", "--standby", standby)
		control.Eventually("user", "create", "ann", "--workspace", slug)
		var issued struct{ Token string }
		control.Decode(&issued, "workspace", "token", slug, "--user", "ann")
		w := &historyWorkspace{slug: slug, token: issued.Token}
		workload.Until(t, "a channel is created", func() bool {
			return h.call(w, func(ctx context.Context, c *client.Client) error {
				created, err := c.CreateChannel(ctx, chat.CreateChannelRequest{Name: fmt.Sprint("log-", time.Now().UnixMilli())})
				w.general = created.ID
				return err
			})
		})
		h.workspaces = append(h.workspaces, w)
	}
	control.awaitProtected("main-1")
	h.post()
	return h
}

// call makes a user's request through the edge, and reports whether it has succeeded in time.
func (h *faultHistory) call(w *historyWorkspace, do func(context.Context, *client.Client) error) bool {
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Second)
	defer cancel()
	edge := h.machines[edgeKey]
	c := valueOf(client.New(client.Config{URL: edge.URL(), Token: w.token, PlainHTTP: true, Dial: edge.Machine.Dial}))
	defer c.Close()
	return do(ctx, c) == nil
}

// post tries to post in each workspace, and reports whether all have acknowledged that.
func (h *faultHistory) post() (all bool) {
	all = true
	for _, w := range h.workspaces {
		text := fmt.Sprint("post ", time.Now().UnixNano())
		if !h.call(w, func(ctx context.Context, c *client.Client) error {
			_, err := c.Post(ctx, w.general, chat.PostRequest{Text: text, ClientMsgID: text})
			return err
		}) {
			all = false
			continue
		}
		w.acked = append(w.acked, text)
	}
	return all
}

func (h *faultHistory) pick() (key string, m fleetMachine) {
	keys := slices.Sorted(maps.Keys(h.machines))
	key = keys[h.random.IntN(len(keys))]
	return key, h.machines[key]
}

func (h *faultHistory) stop(key string) {
	m, crash := h.machines[key], h.random.IntN(3) > 0
	h.t.Logf("stopping the %s (crash: %t)", key, crash)
	if crash {
		m.kill()
	} else if m.Running() {
		_ = m.Stop() // it may be interrupted while it starts, and a later step starts it again
	}
}

func (h *faultHistory) stopOne() {
	key, _ := h.pick()
	h.stop(key)
}

func (h *faultHistory) startOne() {
	key, _ := h.pick()
	h.ensureLaunched(key)
}

func (h *faultHistory) ensureLaunched(key string) fleetMachine {
	m := h.machines[key]
	if !m.Running() {
		h.t.Log("starting the", key)
		m.launch()
	}
	return m
}

func (h *faultHistory) outlastCertificates() {
	h.stopOne()
	h.t.Log("waiting until the certificates have expired")
	testutil.Must(h.t, sleep.For(h.t.Context(), shortLifetime))
}

func (h *faultHistory) moveOne() {
	key, m := h.pick()
	h.stop(key)
	h.machines[key] = h.move(m)
	h.t.Log("moving the", key, "to", h.machines[key].Machine.IP)
	if h.random.IntN(3) > 0 {
		h.ensureLaunched(key)
	}
}

func (h *faultHistory) replaceControl() {
	old, next := h.ensureLaunched(controlKey), h.add("")
	h.t.Log("replacing the control machine with one at", next.Machine.IP)
	old.awaitOutput(old.Machine.IP+":8410", "node", "list")
	next.Config["join"] = old.token("--roles", "control")
	next.start()
	name := valueOf(old.MachineName())
	workload.Until(h.t, "the control machine is removed", func() bool {
		r := next.Run("node", "remove", name)
		return r.Code == 0 || strings.Contains(r.Output(), "not found")
	})
	workload.Until(h.t, "it has stopped", func() bool { return !old.Running() })
	h.machines[controlKey] = next
}

func (h *faultHistory) rotateCA() {
	h.t.Log("rotating the CA")
	cli := h.ensureLaunched(controlKey).LocalCLI().WithTimeout(20 * time.Second) // it waits for a machine that serves but is cut off
	workload.Until(h.t, "the rotation has begun", func() bool {
		r, _ := cli.Run(h.t.Context(), "node", "rotate-ca") // the cluster continues without the command
		return strings.Contains(r.Output(), "rotating the CA")
	})
}

// startCopy starts a copy of an agent's directory at another address, while the original runs or hangs. One of the two must stop.
func (h *faultHistory) startCopy() {
	key, original := h.pick()
	hangs, outdated := h.random.IntN(2) == 0, h.random.IntN(2) == 0
	if key == controlKey {
		return
	}
	h.recover()
	h.t.Logf("starting a copy of the %s (the original hangs: %t, the copy is outdated: %t)", key, hangs, outdated)
	clone := h.twinOf(original)
	testutil.Must(h.t, original.Pause())
	original.copyPausedDataTo(clone)
	if outdated || !hangs {
		testutil.Must(h.t, original.Continue())
		h.post()
		testutil.Must(h.t, sleep.For(h.t.Context(), 3*time.Second)) // until the witnesses have the checkpoint
	}
	if hangs {
		testutil.Must(h.t, original.Pause())
	}
	clone.launch()
	if hangs {
		testutil.Must(h.t, sleep.For(h.t.Context(), time.Duration(h.random.IntN(6000))*time.Millisecond))
		h.post()
		testutil.Must(h.t, original.Continue())
	}
	workload.Until(h.t, "one of the two stops", func() bool { return !clone.Running() || !original.Running() })
	if !original.Running() {
		h.t.Log("the copy has taken over")
		h.machines[key] = clone
	}
	h.machines[controlKey].awaitOutput("machine "+valueOf(clone.MachineName())+" has a duplicate", "status")
	testutil.Must(h.t, h.machines[key].Alive())
}

// recover starts all machines, and waits until the cluster is healthy. It follows the advice of the status if that lasts.
func (h *faultHistory) recover() {
	const patience, limit = 15 * time.Second, 3 * time.Minute
	for _, key := range slices.Sorted(maps.Keys(h.machines)) {
		h.ensureLaunched(key)
	}
	advice := regexp.MustCompile("machine (\\S+) (?:at \\S+ is down|of a scaling group)[^`]*`\\S*parley (node addresses [^`]+)`")
	for began := time.Now(); ; testutil.Must(h.t, sleep.For(h.t.Context(), time.Second)) {
		r := h.machines[controlKey].Run("status")
		if r.Code == 0 && h.post() {
			return
		}
		for _, m := range h.machines {
			testutil.Must(h.t, m.Alive())
			for _, found := range advice.FindAllStringSubmatch(r.Output(), -1) {
				if time.Since(began) > patience && valueOf(m.MachineName()) == found[1] {
					h.t.Logf("running on %s: parley %s", found[1], found[2])
					m.Parley(strings.Fields(found[2])...)
				}
			}
		}
		if time.Since(began) > limit {
			h.t.Fatalf("the cluster has not recovered:\n%s", r.Output())
		}
	}
}

func (h *faultHistory) verify() {
	for _, w := range h.workspaces {
		var page chat.MessagePage
		workload.Until(h.t, "the history can be read", func() bool {
			return h.call(w, func(ctx context.Context, c *client.Client) (err error) {
				page, err = c.Before(ctx, w.general, "", 200)
				return err
			})
		})
		for _, text := range w.acked {
			if !slices.ContainsFunc(page.Messages, func(m chat.Message) bool { return m.Text == text }) {
				h.t.Errorf("workspace %s has lost the acknowledged %s", w.slug, text)
			}
		}
	}
	if audit := h.machines[controlKey].Parley("audit", "--limit", "1000").Output(); strings.Contains(audit, "rolled_back") {
		h.t.Errorf("a cell was rolled back:\n%s", audit)
	}
}
