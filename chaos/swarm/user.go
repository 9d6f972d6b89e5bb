package swarm

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"parley/chaos/history"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// simUser is a simulated user. It keeps an event stream open and posts its queued script lines
// sequentially.
type simUser struct {
	Person
	s         *Swarm
	stream    *client.Stream
	edges     edgeSelector
	queue     chan task
	activity  *activity
	useSocket bool // post over the socket instead of HTTP

	mu   sync.Mutex
	op   uint64
	last map[topology.ChannelID]topology.MessageID // to be marked read
	// gained holds the channels for which the user has received a membership notification since
	// connecting.
	gained map[topology.ChannelID]bool
}

type task struct {
	line int
	Line
	acked func() // nil without Config.OnDue
}

// maxQueuedPosts limits a user's queue. Further lines are skipped unless Config.FlatOut is set.
const maxQueuedPosts = 64

func newSimUser(s *Swarm, p Person, index int) (*simUser, error) {
	out := &simUser{Person: p, s: s, queue: make(chan task, maxQueuedPosts), last: map[topology.ChannelID]topology.MessageID{}, gained: map[topology.ChannelID]bool{}, useSocket: index%4 != 3}
	out.edges.urls, out.edges.pending = p.Edges, map[*context.CancelFunc]int{}
	for _, u := range p.Edges {
		c, err := client.New(client.Config{URL: u, Token: p.Token, TLS: s.cfg.TLS, Dial: s.cfg.Dial, PlainHTTP: true})
		if err != nil {
			return nil, err
		}
		out.edges.clients = append(out.edges.clients, c)
	}
	var err error
	out.stream, err = client.NewStream(out.edges.clients, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	out.activity = newActivity(out, index)
	out.stream.Observe(observer{out})
	return out, nil
}

func (p *simUser) record(r history.Record) {
	r.Client = p.Name
	p.s.cfg.History.Add(r)
}

// run posts until postCtx is done and receives events until ctx is done.
func (p *simUser) run(ctx, postCtx context.Context) {
	p.record(history.Record{Kind: history.Client, Workspace: p.Workspace, User: p.User, Role: p.Role})
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { _ = p.stream.Run(ctx) }) // stops with ctx; other errors are recorded in the history
	all.Go(func() {
		for e := range p.stream.Events() {
			p.handleEvent(e)
		}
	})
	all.Go(func() { p.activity.run(ctx, postCtx) })
	all.Go(func() { p.markReadLoop(ctx, postCtx) })
	for {
		select {
		case t := <-p.queue:
			p.postLine(ctx, t)
		case <-postCtx.Done():
			return
		}
	}
}

func (p *simUser) nextOp() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.op++
	return p.op
}

// postLine posts one script line.
func (p *simUser) postLine(ctx context.Context, t task) {
	ch := p.Channels[t.Channel%len(p.Channels)]
	req := chat.PostRequest{Text: t.Text}
	if t.Root >= 0 {
		root, ok := p.s.rootOf(t.Root, ch)
		if ok {
			req.ThreadRoot = &root
		}
	}
	began := time.Now()
	m, err := p.post(ctx, history.DoPost, ch, req)
	if p.s.observePost(p.Role, time.Since(began), err); err != nil {
		return
	}
	if t.acked != nil {
		t.acked()
	}
	if req.ThreadRoot == nil {
		p.s.addThreadRoot(t.line, m)
	}
	p.s.offerReactionTarget(m)
	select {
	case p.activity.posted <- m:
	default: // the previous action is still in flight
	}
}

// post seals and sends a message and records the outcome. A post in flight continues when the posting
// phase ends.
func (p *simUser) post(ctx context.Context, do string, ch topology.ChannelID, req chat.PostRequest) (postedMessage, error) {
	req.ClientMsgID = p.s.newClientMsgID(p.Name)
	origin := history.Origin{Workspace: p.Workspace, Channel: ch, ClientMsgID: req.ClientMsgID}
	req.Text = p.s.cfg.Seal.Seal(req.Text, origin)
	op := p.nextOp()
	rec := history.Record{Op: op, Do: do, Channel: ch, ClientMsgID: req.ClientMsgID}
	begin := rec
	begin.Kind, begin.Text, begin.Workspace, begin.User = history.Invoke, req.Text, p.Workspace, p.User
	if req.ThreadRoot != nil {
		begin.Root = *req.ThreadRoot
	}
	p.record(begin)
	ctx, cancel := context.WithTimeout(ctx, p.s.cfg.OpMax)
	defer cancel()
	p.s.inFlight.Add(1)
	defer p.s.inFlight.Add(-1)
	posted, err := p.send(ctx, ch, req)
	if err == nil {
		rec.Kind, rec.MessageID, rec.Seq, rec.Rev = history.OK, posted.MessageID, posted.Seq, posted.Rev
	} else {
		rec.Kind, rec.Why, rec.Status = history.Unknown, err.Error(), problem.KindOf(err).Status()
		if isRejected(err) {
			rec.Kind = history.Fail
		}
	}
	p.record(rec)
	return postedMessage{ch, posted.MessageID, posted.Rev}, err
}

// send posts over the socket, or over HTTP with failover between the edges.
func (p *simUser) send(ctx context.Context, ch topology.ChannelID, req chat.PostRequest) (posted chat.Posted, err error) {
	if p.useSocket {
		return p.stream.Post(ctx, ch, req)
	}
	unknown := false
	posted, _, err = withFailover(ctx, &p.edges, func(ctx context.Context, c *client.Client) (chat.Posted, error) {
		posted, err := c.Post(ctx, ch, req)
		unknown = unknown || err != nil && !isRejected(err)
		return posted, err
	})
	if err != nil && unknown && !problem.Is(err, problem.Conflict) {
		err = problem.Wrap(err, problem.Unknown, "the post's outcome is unknown")
	}
	return posted, err
}

// isTransient reports whether a retry may succeed.
func isTransient(err error) bool {
	k := problem.KindOf(err)
	return k == problem.Unavailable || k == problem.Unknown || k == problem.Exhausted
}

// isRejected reports whether err guarantees that the request was not applied.
func isRejected(err error) bool {
	switch problem.KindOf(err) {
	case problem.Unknown, problem.Internal:
		return false
	default:
		return true
	}
}

// handleEvent tracks the user's new channels and the newest top-level message of each channel,
// which is later marked as read.
func (p *simUser) handleEvent(e client.Event) {
	switch {
	case e.Type == chat.TypeMessage:
		if id, top := messageOf(e.Raw); top {
			p.mu.Lock()
			p.last[e.ChannelID] = id
			p.mu.Unlock()
		}
	case e.Type == chat.TypeChannel && e.URev != 0:
		p.mu.Lock()
		p.gained[e.ChannelID] = true
		p.mu.Unlock()
	}
}

// defaultMarkReadInterval is the default for Config.MarkEvery.
const defaultMarkReadInterval = 3 * time.Second

// markReadLoop periodically advances a read position until postCtx is done. A request in flight at
// that point continues.
func (p *simUser) markReadLoop(ctx, postCtx context.Context) {
	for range sleep.Ticks(postCtx, cmp.Or(p.s.cfg.MarkEvery, defaultMarkReadInterval)) {
		p.markLatestRead(ctx)
	}
}

// markLatestRead marks the latest message received in one of the user's channels as read.
func (p *simUser) markLatestRead(ctx context.Context) {
	p.mu.Lock()
	var ch topology.ChannelID
	var id topology.MessageID
	for ch, id = range p.last {
		break
	}
	delete(p.last, ch)
	p.mu.Unlock()
	if ch != "" {
		p.markRead(ctx, ch, id)
	}
}

func (p *simUser) markRead(ctx context.Context, ch topology.ChannelID, id topology.MessageID) {
	rec := history.Record{Op: p.nextOp(), Do: history.DoMarkRead, Channel: ch, MessageID: id}
	begin := rec
	begin.Kind, begin.Workspace, begin.User = history.Invoke, p.Workspace, p.User
	p.record(begin)
	ctx, cancel := context.WithTimeout(ctx, p.s.cfg.OpMax)
	defer cancel()
	state, err := sendOnce(ctx, &p.edges, 0, func(ctx context.Context, c *client.Client) (chat.ReadState, error) { return c.MarkRead(ctx, ch, id) })
	switch {
	case err == nil:
		rec.Kind = history.OK
		if state.LastReadMessageID != nil {
			rec.MessageID = *state.LastReadMessageID
		}
	case isRejected(err):
		rec.Kind, rec.Why = history.Fail, err.Error()
	default:
		rec.Kind, rec.Why = history.Unknown, err.Error()
	}
	p.record(rec)
}

func (p *simUser) close() {
	for _, c := range p.edges.clients {
		c.Close()
	}
}

// observer records a user's socket events in the history.
type observer struct{ p *simUser }

func (o observer) Opened(n uint64, edge string, resume bool) {
	o.p.s.open.Add(1)
	o.p.edges.opened(edge)
	o.p.record(history.Record{Kind: history.Open, Socket: n, Edge: edge, Resumed: resume})
}

func (o observer) Resumed(n uint64, cursors map[topology.ChannelID]topology.Rev) {
	o.p.record(history.Record{Kind: history.Resume, Socket: n, Cursors: cursors})
}

func (o observer) Came(n uint64, raw []byte) {
	o.p.s.frames.Add(1)
	o.p.record(history.Record{Kind: history.Frame, Socket: n, Raw: raw})
}

func (o observer) Closed(n uint64, why error) {
	o.p.s.open.Add(-1)
	o.p.edges.closed()
	o.p.record(history.Record{Kind: history.Close, Socket: n, Why: errorText(why)})
}

func (o observer) Failed(edge string, why error) {
	o.p.edges.leave(o.p.edges.index(edge))
	o.p.record(history.Record{Kind: history.Down, Edge: edge, Why: errorText(why)})
}

func errorText(err error) string {
	if err == nil {
		return "ended"
	}
	return err.Error()
}
