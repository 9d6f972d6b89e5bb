package swarm

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"

	"parley/chaos/history"
	"parley/client"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// activity edits, deletes, reacts and sends direct messages for one user. It runs beside the user's
// scripted posts, so it does not delay them.
type activity struct {
	user   *simUser
	rnd    *rand.Rand
	posted chan postedMessage // the user's acked posts, each of which triggers at most one action
	own    []postedMessage    // those that are not deleted, up to maxOwnPosts
	peers  []topology.UserID
}

const maxOwnPosts = 256

func newActivity(user *simUser, index int) *activity {
	a := &activity{user: user, rnd: rand.New(rand.NewPCG(uint64(index), 2)), posted: make(chan postedMessage, 1)} //nolint:gosec // an index is not negative
	people := user.s.cfg.People
	for _, step := range []int{1, len(people) - 1} { // neighbors, so that both sides open each conversation
		if other := people[(index+step)%len(people)]; other.Workspace == user.Workspace {
			a.peers = append(a.peers, other.User)
		}
	}
	return a
}

// deletable reports whether the author may delete the message. Users react only to other messages,
// so every request is valid and any error indicates a fault.
func (m postedMessage) deletable() bool { return m.rev%2 == 0 }

func (a *activity) run(ctx, postCtx context.Context) {
	for {
		select {
		case <-postCtx.Done():
			return
		case m := <-a.posted:
			a.own = append(a.own[max(0, len(a.own)+1-maxOwnPosts):], m)
			if a.rnd.Float64() < a.user.s.cfg.Mix && postCtx.Err() == nil {
				a.act(ctx)
			}
		}
	}
}

func (a *activity) act(runCtx context.Context) {
	p := a.user
	p.s.inFlight.Add(1)
	defer p.s.inFlight.Add(-1)
	ctx, cancel := context.WithTimeout(runCtx, p.s.cfg.OpMax)
	defer cancel()
	i := a.rnd.IntN(len(a.own))
	switch m, n := a.own[i], a.rnd.IntN(6); {
	case n == 0:
		a.sendDirect(runCtx)
	case n <= 2:
		a.react(ctx, m.channel)
	case n <= 4 && m.deletable():
		a.own = slices.Delete(a.own, i, i+1)
		a.amend(ctx, m, history.DoDelete, "", func(ctx context.Context, c *client.Client) (chat.Amended, error) {
			return c.DeleteMessage(ctx, m.channel, m.id)
		})
	default:
		text := p.s.cfg.Seal.Seal("edited", history.Origin{Workspace: p.Workspace, Channel: m.channel, ClientMsgID: p.s.newClientMsgID(p.Name)})
		a.amend(ctx, m, history.DoEdit, text, func(ctx context.Context, c *client.Client) (chat.Amended, error) {
			return c.Edit(ctx, m.channel, m.id, chat.EditRequest{Text: text})
		})
	}
}

// react adds a reaction to the message that all users of the channel react to, and sometimes removes
// it again.
func (a *activity) react(ctx context.Context, ch topology.ChannelID) {
	m, ok := a.user.s.reactionTarget(ch)
	if !ok {
		return
	}
	name := []string{"+1", "tada"}[a.rnd.IntN(2)]
	for _, do := range []string{history.DoReact, history.DoUnreact}[:1+a.rnd.IntN(2)] {
		a.amend(ctx, m, do, name, func(ctx context.Context, c *client.Client) (chat.Amended, error) {
			return c.SetReaction(ctx, ch, m.id, name, do == history.DoReact)
		})
	}
}

func (a *activity) amend(ctx context.Context, m postedMessage, do, text string, send request[chat.Amended]) {
	rec := a.invoke(history.Record{Do: do, Channel: m.channel, MessageID: m.id, Text: text})
	done, retried, err := withFailover(ctx, &a.user.edges, send)
	// A retry has a new idempotency key. Without a rev, the checker lets the earlier attempt apply too.
	if done.Changed && !retried {
		rec.Rev = done.Rev
	}
	a.complete(rec, err)
}

// sendDirect posts to one neighbor or to the group of both. Opening the conversation and posting have
// separate timeouts, because the first may span a fault while the second is sent after it.
func (a *activity) sendDirect(ctx context.Context) {
	p, others := a.user, a.peers
	if i := a.rnd.IntN(len(others) + 1); i < len(others) {
		others = others[i : i+1]
	}
	members := slices.Compact(slices.Sorted(slices.Values(append([]topology.UserID{p.User}, others...))))
	rec := a.invoke(history.Record{Do: history.DoOpenDM, Members: members})
	openCtx, cancel := context.WithTimeout(ctx, p.s.cfg.OpMax)
	defer cancel()
	ch, _, err := withFailover(openCtx, &p.edges, func(ctx context.Context, c *client.Client) (chat.Channel, error) { return c.OpenDM(ctx, others...) })
	rec.Channel = ch.ID
	if a.complete(rec, err); err != nil {
		return
	}
	if m, err := p.post(ctx, history.DoDirectPost, ch.ID, chat.PostRequest{Text: fmt.Sprint("direct message ", rec.Op)}); err == nil {
		a.own = append(a.own, m)
		p.s.mu.Lock()
		defer p.s.mu.Unlock()
		for _, u := range p.s.users {
			if slices.Contains(members, u.User) {
				to := recipient{u, m.channel}
				p.s.undelivered[to] = max(p.s.undelivered[to], m.rev) // acks can arrive out of order
			}
		}
	}
}

// recipient is a member of a direct conversation.
type recipient struct {
	user    *simUser
	channel topology.ChannelID
}

// DirectDelivered reports whether every member has received the acked direct messages. If the notice
// of a new conversation is lost, that takes until the gateway's next periodic check.
func (s *Swarm) DirectDelivered() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.undelivered, func(r recipient, rev topology.Rev) bool { return r.user.stream.Cursors()[r.channel] >= rev })
	return len(s.undelivered) == 0
}

func (a *activity) invoke(rec history.Record) history.Record {
	rec.Kind, rec.Op = history.Invoke, a.user.nextOp()
	a.user.record(rec)
	return rec
}

// complete records the outcome. Every error counts as unknown, because it describes only the last of
// the client's attempts.
func (a *activity) complete(rec history.Record, err error) {
	if rec.Kind = history.OK; err != nil {
		rec.Kind, rec.Why = history.Unknown, err.Error()
	}
	a.user.record(rec)
}

// reactionTargetRevs is how long, in revs, a message stays the target of its channel's reactions.
const reactionTargetRevs = 40

func (s *Swarm) offerReactionTarget(m postedMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if old, ok := s.reactionTargets[m.channel]; !m.deletable() && (!ok || m.rev > old.rev+reactionTargetRevs) {
		s.reactionTargets[m.channel] = m
	}
}

func (s *Swarm) reactionTarget(ch topology.ChannelID) (postedMessage, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m, ok := s.reactionTargets[ch]
	return m, ok
}
