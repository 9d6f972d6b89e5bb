// Package swarm simulates many concurrent users. Each keeps a socket open through its preferred
// edges, posts scripted messages, receives events, marks messages as read and reconnects like a
// real client. All activity is recorded in a history.
package swarm

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"parley/chaos/history"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Person describes one simulated user.
type Person struct {
	Name      string // unique in the run
	Role      string // history.RoleSwarm or RoleControl
	Workspace topology.WorkspaceID
	User      topology.UserID
	Token     string
	Edges     []string             // URLs, in order of preference
	Channels  []topology.ChannelID // channels that the user posts to
}

// Config configures a Swarm.
type Config struct {
	People []Person
	Script Script
	Speed  float64 // playback speed multiplier
	Loop   bool    // restart the script when it ends
	// FlatOut ignores the script's timing and dispatches each line as soon as its author's queue
	// has room. No line is skipped, and response latency determines the rate.
	FlatOut bool
	History *history.Recorder
	Seal    history.Sealer
	TLS     *tls.Config
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error) // nil = the default dialer
	// OpMax is the timeout of one operation including retries, from 1 s to 5 min. An operation
	// whose outcome is still open by then is recorded as unknown.
	OpMax time.Duration
	// MarkEvery is the interval at which each user marks received messages as read; 0 = 3 s.
	MarkEvery time.Duration
	// Mix is the fraction of posts that are followed by an edit, deletion, reaction or direct message.
	Mix float64
	// Checked holds each channel's last message that an earlier run has checked. Conclude reads only later ones.
	Checked map[topology.ChannelID]chat.Message
	// OnDue, if set, is called when a line is due. The function that it returns is called if the line's post is acknowledged.
	OnDue func() (acked func())
}

// Swarm is a group of simulated users. Create it with New and call Run once.
type Swarm struct {
	cfg      Config
	users    []*simUser
	open     atomic.Int64
	frames   atomic.Int64
	inFlight atomic.Int64
	// scriptDone is set when no more lines will be dispatched.
	scriptDone atomic.Bool
	keys       atomic.Uint64
	run        int64

	mu       sync.Mutex
	posts    map[string]*postStats // by role
	lines    map[int]postedMessage // possible thread roots, by line index
	skipped  int
	scripted int

	undelivered     map[recipient]topology.Rev
	reactionTargets map[topology.ChannelID]postedMessage
}

type postedMessage struct {
	channel topology.ChannelID
	id      topology.MessageID
	rev     topology.Rev
}

// postStats holds the post outcomes and latencies of one role.
type postStats struct {
	ok, failed, unknown int64
	latency             *hdrhistogram.Histogram // µs
}

// New validates cfg and returns a Swarm. It opens no connections.
func New(cfg Config) (*Swarm, error) {
	switch {
	case len(cfg.People) == 0:
		return nil, problem.Field("users", "at least one user is required")
	case len(cfg.Script) == 0:
		return nil, problem.Field("script", "is empty")
	case cfg.Speed <= 0:
		return nil, problem.Field("speed", "must be above 0")
	case cfg.OpMax < time.Second || cfg.OpMax > 5*time.Minute:
		return nil, problem.Field("op_max", "must be 1 s to 5 min")
	}
	s := &Swarm{cfg: cfg, posts: map[string]*postStats{}, lines: map[int]postedMessage{}, run: time.Now().UnixMilli()}
	s.reactionTargets, s.undelivered = map[topology.ChannelID]postedMessage{}, map[recipient]topology.Rev{}
	for i, p := range cfg.People {
		if len(p.Channels) == 0 {
			return nil, problem.Field("users", "user %s has no channel to post to", p.Name)
		}
		made, err := newSimUser(s, p, i)
		if err != nil {
			return nil, err
		}
		s.users = append(s.users, made)
	}
	return s, nil
}

// Run connects all users. They post until postCtx is done and receive events until ctx is done.
func (s *Swarm) Run(ctx, postCtx context.Context) {
	var all sync.WaitGroup
	for _, p := range s.users {
		all.Go(func() { p.run(ctx, postCtx) })
	}
	s.playScript(postCtx)
	all.Wait()
	for _, p := range s.users {
		p.close()
	}
}

// playScript dispatches each line at its scheduled time. Lines of a user that has fallen behind are
// skipped, so that the schedule does not depend on response latency.
func (s *Swarm) playScript(ctx context.Context) {
	began := time.Now()
	defer s.scriptDone.Store(true)
	for round := 0; ; round++ {
		for i, l := range s.cfg.Script {
			due := began.Add(time.Duration(float64(l.At) / s.cfg.Speed))
			if wait := time.Until(due); !s.cfg.FlatOut && wait > 0 && sleep.For(ctx, wait) != nil {
				return
			}
			if ctx.Err() != nil {
				return
			}
			s.dispatch(ctx, s.users[l.Author%len(s.users)], task{line: round*len(s.cfg.Script) + i, Line: l})
		}
		if !s.cfg.Loop {
			return
		}
		began = time.Now()
	}
}

// dispatch queues a line for a user. If the queue is full, it skips the line, or blocks if
// Config.FlatOut is set.
func (s *Swarm) dispatch(ctx context.Context, p *simUser, t task) {
	if s.cfg.OnDue != nil {
		t.acked = s.cfg.OnDue()
	}
	select {
	case p.queue <- t:
		s.count(1, 0)
		return
	default:
	}
	if !s.cfg.FlatOut {
		s.count(1, 1)
		return
	}
	select {
	case p.queue <- t:
		s.count(1, 0)
	case <-ctx.Done():
	}
}

func (s *Swarm) count(scripted, skipped int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scripted += scripted
	s.skipped += skipped
}

// newClientMsgID returns a client_msg_id that is unique across runs.
func (s *Swarm) newClientMsgID(name string) string {
	return fmt.Sprintf("%s-%d-%d", name, s.run, s.keys.Add(1))
}

// maxThreadRoots limits the number of messages retained as possible thread roots.
const maxThreadRoots = 100_000

// addThreadRoot stores the ID of a top-level message so that later lines can reply to it.
func (s *Swarm) addThreadRoot(line int, m postedMessage) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.lines) >= maxThreadRoots {
		clear(s.lines)
	}
	s.lines[line%len(s.cfg.Script)] = m
}

// rootOf returns the message ID of a script line, if the line was posted to ch.
func (s *Swarm) rootOf(line int, ch topology.ChannelID) (topology.MessageID, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	at, ok := s.lines[line]
	return at.id, ok && at.channel == ch
}

// observePost records the outcome and latency of a post.
func (s *Swarm) observePost(role string, d time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.posts[role]
	if t == nil {
		t = &postStats{latency: hdrhistogram.New(1, int64(10*time.Minute/time.Microsecond), 3)}
		s.posts[role] = t
	}
	switch {
	case err == nil:
		t.ok++
		_ = t.latency.RecordValue(min(d.Microseconds(), t.latency.HighestTrackableValue())) // the value is clamped to the valid range
	case isRejected(err):
		t.failed++
	default:
		t.unknown++
	}
}

// MarkRead makes the user with the given index mark its latest message in one channel as read, and
// waits for the response.
func (s *Swarm) MarkRead(ctx context.Context, user int) { s.users[user].markLatestRead(ctx) }

// Recited reports whether the script has finished and every user's queue is empty.
func (s *Swarm) Recited() bool {
	return s.scriptDone.Load() && !slices.ContainsFunc(s.users, func(p *simUser) bool { return len(p.queue) > 0 })
}

// Idle reports whether no post is in flight.
func (s *Swarm) Idle() bool { return s.inFlight.Load() == 0 }

// Knows reports whether the named user has received a membership notification for ch since
// connecting.
func (s *Swarm) Knows(name string, ch topology.ChannelID) bool {
	for _, p := range s.users {
		if p.Name == name {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.gained[ch]
		}
	}
	return false
}

// UsersAt returns the number of users whose latest socket was opened at an edge.
func (s *Swarm) UsersAt(url string) (n int) {
	for _, p := range s.users {
		if p.Edges[p.edges.lastOpened()] == url {
			n++
		}
	}
	return n
}

// Progress is a snapshot of a swarm's counters and post latencies.
type Progress struct {
	Open     int64 `json:"open"`
	Frames   int64 `json:"frames"`
	OK       int64 `json:"ok"`
	Failed   int64 `json:"failed"`
	Unknown  int64 `json:"unknown"`
	Scripted int   `json:"scripted"`
	Unsaid   int   `json:"unsaid"` // lines skipped because the author's queue was full
	P50US    int64 `json:"p50_us"`
	P99US    int64 `json:"p99_us"`
	MaxUS    int64 `json:"max_us"`
}

// Progress returns the statistics of a role. An empty role sums the counters of all roles and takes
// the highest of their latencies.
func (s *Swarm) Progress(role string) Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := Progress{Open: s.open.Load(), Frames: s.frames.Load(), Scripted: s.scripted, Unsaid: s.skipped}
	for r, t := range s.posts {
		if role != "" && r != role {
			continue
		}
		out.OK += t.ok
		out.Failed += t.failed
		out.Unknown += t.unknown
		out.P50US = max(out.P50US, t.latency.ValueAtQuantile(50))
		out.P99US = max(out.P99US, t.latency.ValueAtQuantile(99))
		out.MaxUS = max(out.MaxUS, t.latency.Max())
	}
	return out
}

// messageOf returns the message ID in a message event and whether the message is top-level.
func messageOf(raw []byte) (topology.MessageID, bool) {
	var m chat.MessageEvent
	if json.Unmarshal(raw, &m) != nil {
		return "", false
	}
	return m.Message.MessageID, m.Message.ThreadRoot == nil
}
