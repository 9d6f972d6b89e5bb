package chatui

import (
	"context"
	"time"

	tea "charm.land/bubbletea/v2"
	"github.com/oklog/ulid/v2"

	"parley/app/chatui/typeset"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	// postTimeout limits one attempt to post. After an unknown outcome, the post is retried with
	// the same idempotency key.
	postTimeout = time.Minute
	// maxOutbox limits the number of queued messages.
	maxOutbox = 32
)

// target is the destination of a post: a channel or one of its threads.
type target struct {
	channel topology.ChannelID
	root    topology.MessageID // "" = the channel
}

// outgoing is a message that the server has not acknowledged yet.
type outgoing struct {
	target
	text, key string
	echoed    bool // already received in the channel, so the post succeeded
}

// outbox queues outgoing messages and posts them one at a time to preserve their order.
type outbox struct {
	queue []*outgoing
	busy  bool
}

type postedMsg struct {
	post   *outgoing
	posted chat.Posted
	err    error
}

// add queues a message. It returns false if the queue is full.
func (o *outbox) add(to target, text string) bool {
	if len(o.queue) >= maxOutbox {
		return false
	}
	o.queue = append(o.queue, &outgoing{target: to, text: text, key: ulid.Make().String()})
	return true
}

// pending returns the messages not yet known to be posted.
func (o *outbox) pending() []*outgoing {
	if len(o.queue) > 0 && o.queue[0].echoed {
		return o.queue[1:]
	}
	return o.queue
}

// observe marks the in-flight post as echoed if it matches m, a live or history message.
func (o *outbox) observe(m chat.Message) {
	if len(o.queue) > 0 && m.ClientMsgID == o.queue[0].key {
		o.queue[0].echoed = true
	}
}

// next posts the first queued message, unless a post is in flight.
func (o *outbox) next(ctx context.Context, s *session) tea.Cmd {
	if o.busy || len(o.queue) == 0 {
		return nil
	}
	o.busy = true
	p := o.queue[0]
	return func() tea.Msg {
		postCtx, cancel := context.WithTimeout(ctx, postTimeout)
		defer cancel()
		r := chat.PostRequest{Text: p.text, ClientMsgID: p.key}
		if p.root != "" {
			r.ThreadRoot = &p.root
		}
		posted, err := s.stream.Post(postCtx, p.channel, r)
		return postedMsg{p, posted, err}
	}
}

// handlePosted handles the response to a post.
func (m *screen) handlePosted(a postedMsg) {
	m.out.busy = false
	if isRetryable(a.err) {
		m.showError(problem.Wrap(a.err, problem.KindOf(a.err), "not sent yet, trying again: %s", problem.Show(a.err)))
		return
	}
	m.out.queue = m.out.queue[1:]
	if a.err != nil {
		m.restoreRejected(a.post, a.err)
		return
	}
	if a.post.echoed || a.post.channel != m.current.channel.ID {
		return
	}
	made := chat.Message{
		MessageID: a.posted.MessageID, ChannelID: a.post.channel, Seq: a.posted.Seq, TS: a.posted.TS,
		UserID: m.s.me.ID, Text: a.post.text, ClientMsgID: a.post.key,
	}
	if a.post.root != "" {
		made.ThreadRoot = &a.post.root
	}
	m.show(made)
}

// restoreRejected restores a rejected message as the draft of its target, or shows it as a notice
// if a draft exists.
func (m *screen) restoreRejected(p *outgoing, err error) {
	m.showError(problem.Wrap(err, problem.KindOf(err), "not posted: %s", problem.Show(err)))
	switch {
	case p.target == m.target() && m.input.empty():
		m.input.set(escapeInput(p.text))
	case p.target != m.target() && m.drafts[p.target] == "":
		m.drafts[p.target] = escapeInput(p.text)
	default:
		m.pane().addText("not posted: "+typeset.Printable(p.text), true)
	}
}
