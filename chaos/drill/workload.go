package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"parley/chaos/canary"
	"parley/chaos/history"
	"parley/chaos/swarm"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Size and post rate of a drill's swarm. The control group uses the other cell and connects through
// the edge of that cell's region.
const (
	users             = 24
	channels          = 12
	membersPerChannel = 16
	controlUsers      = 6
	opTimeout         = canary.PostTimeout
	swarmWorkspace    = "acme"
	controlWorkspace  = "globex"
	noisyWorkspace    = "initech" // in the swarm's cell
)

// workload holds the simulated users of one drill and the history that they write.
type workload struct {
	*canary.Load

	timer *postTimer // nil unless the cluster has machines

	mu     sync.Mutex
	posted int // calls of postMessages
}

// newLoad creates a workload whose users edit, react and send direct messages after the fraction mix of posts.
func newLoad(file string, people []swarm.Person, script swarm.Script, speed, mix float64) (*workload, error) {
	load, err := canary.NewLoad(file, swarm.Config{People: people, Script: script, Speed: speed, OpMax: opTimeout, Mix: mix})
	return &workload{Load: load}, err
}

// sideFile returns the history file of an additional workload of the current drill.
func (w *cluster) sideFile(name string) string {
	return strings.TrimSuffix(w.swarm.File, ".jsonl") + "-" + name + ".jsonl"
}

func (w *cluster) seed(ctx context.Context, workspace, prefix string, users, channels, members int) (swarm.Seeded, error) {
	b, err := w.cli(ctx, "seed", "--workspace", workspace, "--prefix", prefix, "--users", strconv.Itoa(users),
		"--channels", strconv.Itoa(channels), "--members-per-channel", strconv.Itoa(members), "-o", "json")
	if err != nil {
		return swarm.Seeded{}, err
	}
	return swarm.ReadSeeded(b)
}

// newWorkload creates new users and channels for a drill.
func (w *cluster) newWorkload(ctx context.Context, d Drill, name string) (*workload, error) {
	in, err := w.seed(ctx, swarmWorkspace, name, users, channels, membersPerChannel)
	if err != nil {
		return nil, err
	}
	controlPrefix := name
	if d.Name == UpgradeDrill { // both groups have the same role, so their names must differ
		controlPrefix += "-2"
	}
	control, err := w.seed(ctx, controlWorkspace, controlPrefix, controlUsers, 1, controlUsers)
	if err != nil {
		return nil, err
	}
	people := in.People(history.RoleSwarm, w.edgesForUser)
	if d.Name == UpgradeDrill { // it restarts every cell and edge, so there is no control group
		people = append(people, control.People(history.RoleSwarm, w.edgesForUser)...)
	} else {
		people = append(people, control.People(history.RoleControl, func(int) []string { return []string{w.controlRegion().edge.url()} })...)
	}
	mix := canary.ActivityMix
	if d.postsOnly {
		mix = 0
	}
	return newLoad(filepath.Join(w.cfg.Dir, name+".jsonl"), people, w.cfg.Script, w.cfg.Speed*cmp.Or(d.Speed, 1), mix)
}

// controlRegion returns the region of the control group.
func (w *cluster) controlRegion() region { return w.regions[len(w.regions)-1] }

// edgesForUser returns both edge URLs in order of preference. Every second user prefers the second
// region.
func (w *cluster) edgesForUser(i int) []string {
	return []string{w.regions[i%2].edge.url(), w.regions[(i+1)%2].edge.url()}
}

// client returns a new API client for swarm user i.
func (w *cluster) client(i int) (*client.Client, swarm.Person, error) {
	p := w.swarm.People[i]
	c, err := client.New(client.Config{URL: p.Edges[0], Token: p.Token})
	return c, p, err
}

// createPrivateChannel creates a private channel as one user and adds the given members.
func (w *cluster) createPrivateChannel(ctx context.Context, by int, members []int) (topology.ChannelID, error) {
	c, p, err := w.client(by)
	if err != nil {
		return "", err
	}
	defer c.Close()
	ch, err := c.CreateChannel(ctx, chat.CreateChannelRequest{Name: fmt.Sprintf("private-%d", time.Now().UnixNano()), Private: true})
	if err != nil {
		return "", fmt.Errorf("create private channel as %s: %w", p.Name, err)
	}
	var us []topology.UserID
	for _, i := range members {
		us = append(us, w.swarm.People[i].User)
	}
	_, err = c.AddMembers(ctx, ch.ID, us)
	return ch.ID, err
}

func (w *cluster) removeMember(ctx context.Context, by int, ch topology.ChannelID, member int) error {
	c, _, err := w.client(by)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.RemoveMember(ctx, ch, w.swarm.People[member].User)
	return err
}

// postMessages posts n messages sequentially as one user and records them in the history.
func (w *cluster) postMessages(ctx context.Context, by int, ch topology.ChannelID, n int) error {
	c, p, err := w.client(by)
	if err != nil {
		return err
	}
	defer c.Close()
	w.swarm.mu.Lock()
	w.swarm.posted++
	name := fmt.Sprintf("%s-aside-%d", p.Name, w.swarm.posted)
	w.swarm.mu.Unlock()
	w.swarm.Recorder.Add(history.Record{Kind: history.Client, Client: name, Workspace: p.Workspace, User: p.User, Role: p.Role})
	for i := range n {
		rec := history.Record{Client: name, Op: uint64(i + 1), Do: history.DoPost, Channel: ch, ClientMsgID: fmt.Sprintf("%s-%d", name, i)}
		begin := rec
		begin.Kind, begin.Workspace, begin.User = history.Invoke, p.Workspace, p.User
		begin.Text = history.NewSealer(history.DefaultKey).Seal("aside", history.Origin{Workspace: p.Workspace, Channel: ch, ClientMsgID: rec.ClientMsgID})
		w.swarm.Recorder.Add(begin)
		posted, err := c.Post(ctx, ch, chat.PostRequest{Text: begin.Text, ClientMsgID: rec.ClientMsgID})
		if err != nil {
			rec.Kind, rec.Why = history.Unknown, err.Error()
			w.swarm.Recorder.Add(rec)
			return err
		}
		rec.Kind, rec.MessageID, rec.Seq, rec.Rev = history.OK, posted.MessageID, posted.Seq, posted.Rev
		w.swarm.Recorder.Add(rec)
	}
	return nil
}

// waitForChannel waits until a user has been notified of its membership in ch.
func (w *cluster) waitForChannel(ctx context.Context, user int, ch topology.ChannelID, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, p, err := w.client(user)
	if err != nil {
		return err
	}
	defer c.Close()
	for {
		if w.swarm.Knows(p.Name, ch) {
			return nil
		}
		if sleep.For(ctx, 20*time.Millisecond) != nil {
			return fmt.Errorf("%s was not notified of channel %s within %s", p.Name, ch, timeout)
		}
	}
}

// connectNewClients verifies that new clients can open a socket at the target edge, receive the
// hello event and read a page of history.
func (w *cluster) connectNewClients(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for _, p := range w.swarm.People[:4] { // tokens that this edge may not have seen yet
		c, err := client.New(client.Config{URL: w.publicURL(targetEdge), Token: p.Token})
		if err != nil {
			return err
		}
		err = logIn(ctx, c, p.Channels[0])
		c.Close()
		if err != nil {
			return fmt.Errorf("a new user could not log in at %s: %w", targetEdge, err)
		}
	}
	return nil
}

// publicURL returns the client-facing URL of the named edge.
func (w *cluster) publicURL(name string) string {
	for _, r := range w.regions {
		if string(r.edge.id) == name {
			return r.edge.url()
		}
	}
	return ""
}

func logIn(ctx context.Context, c *client.Client, ch topology.ChannelID) error {
	for {
		socket, err := c.Dial(ctx, false)
		if err == nil {
			_, _, err = socket.Read()
			err = errors.Join(err, socket.Close())
		}
		if err == nil {
			_, err = c.Before(ctx, ch, "", 1)
		}
		if err == nil || ctx.Err() != nil || !problem.Is(err, problem.Unavailable) {
			return err
		}
	}
}
