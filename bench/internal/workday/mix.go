package workday

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// referenceSockets is the number of sockets for which mix gives the rates.
const referenceSockets = 10_000

const (
	heartbeatInterval = 10 * time.Second
	typingTime        = time.Second // from a typing event to its post
	// A user marks each message as read after a random time of up to maxReadingTime.
	maxReadingTime = 500 * time.Millisecond
	replyOneIn     = 10
	mentionOneIn   = 10
	pageSize       = 50
	displayedUsers = 20 // in a presence subscription
)

// activity is something that users do at random times. do must not block.
type activity struct {
	perS float64
	do   func(ctx context.Context, scheduled time.Time)
}

func (g *Generator) mix() []activity {
	return []activity{{100, g.post}, {5, g.react}, {50, g.switchChannel}, {5, g.reconnect}, {1, g.search}}
}

// arrive calls do at the times of a Poisson process, until ctx is done. The times do not depend on how late
// the calls are.
func arrive(ctx context.Context, perS float64, do func(scheduled time.Time)) {
	for at := time.Now(); ; do(at) {
		at = at.Add(time.Duration(rand.ExpFloat64() / perS * float64(time.Second)))
		if sleep.For(ctx, time.Until(at)) != nil {
			return
		}
	}
}

// after calls do with its scheduled time, which is delay after from.
func (g *Generator) after(from time.Time, delay time.Duration, do func(scheduled time.Time)) {
	g.inFlight.Add(1)
	at := from.Add(delay)
	time.AfterFunc(time.Until(at), func() {
		defer g.inFlight.Add(-1)
		do(at)
	})
}

// sendHeartbeats pings the sockets in turn until ctx is done.
func (g *Generator) sendHeartbeats(ctx context.Context) {
	step := heartbeatInterval / time.Duration(len(g.sockets))
	for i, at := 0, time.Now(); sleep.For(ctx, time.Until(at)) == nil; i, at = (i+1)%len(g.sockets), at.Add(step) {
		g.sockets[i].ping(at)
	}
}

// post makes a user type and then post a message, or a reply to a recent one.
func (g *Generator) post(_ context.Context, scheduled time.Time) {
	c, f := pick(g.active), chat.ClientFrame{Type: chat.TypePost, Text: pick(g.cfg.Texts)}
	if root, ok := g.threads.pick(); ok && rand.IntN(replyOneIn) == 0 {
		c, f.ThreadRoot = root.channel, &root.id
	}
	if rand.IntN(mentionOneIn) == 0 {
		f.Text = "<@" + string(g.cfg.Company.Users[pick(c.Members)].ID) + "> " + f.Text
	}
	s := g.sockets[pick(c.online)]
	s.notify(chat.ClientFrame{Type: chat.TypeTypingStart, ChannelID: c.ID})
	g.after(scheduled, typingTime, func(at time.Time) {
		f.ChannelID, f.ClientMsgID = c.ID, g.postKey(s.user, at)
		s.request(Post, at, f)
	})
}

// postKey returns a client_msg_id, from which recipients learn the post's author and scheduled time.
func (g *Generator) postKey(author int, scheduled time.Time) string {
	return fmt.Sprintf("%s-%d-%d", g.name, author, scheduled.Sub(g.began))
}

// parsePostKey reverses postKey. ok is false for any other string.
func (g *Generator) parsePostKey(key []byte) (author int, scheduled time.Time, ok bool) {
	rest, ours := strings.CutPrefix(string(key), g.name+"-")
	user, offset, _ := strings.Cut(rest, "-")
	return int(number([]byte(user))), g.began.Add(time.Duration(number([]byte(offset)))), ours //nolint:gosec // postKey wrote them
}

// read records a delivery, and makes its recipient mark it as read.
func (g *Generator) read(s *socket, c topology.ChannelID, m topology.MessageID, key []byte) {
	if author, scheduled, ok := g.parsePostKey(key); ok {
		g.recorder.record(Delivery, g.isDisplaced(s.user) || g.isDisplaced(author), scheduled, ending{})
	}
	g.after(time.Now(), rand.N(maxReadingTime), func(at time.Time) {
		s.request(ReadMark, at, chat.ClientFrame{Type: chat.TypeMarkRead, ChannelID: c, LastReadMessageID: m})
	})
}

func (g *Generator) react(ctx context.Context, scheduled time.Time) {
	if m, ok := g.threads.pick(); ok {
		path := "/channels/" + string(m.channel.ID) + "/messages/" + string(m.id) + "/reactions/" + pick([]string{"eyes", "tada", "heart"})
		g.call(ctx, Reaction, scheduled, g.sockets[pick(m.channel.online)], http.MethodPut, path)
	}
}

// switchChannel loads a channel's newest messages and subscribes to the presence of its members.
func (g *Generator) switchChannel(ctx context.Context, scheduled time.Time) {
	c := pick(g.active)
	s := g.sockets[pick(c.online)]
	g.call(ctx, Page, scheduled, s, http.MethodGet, fmt.Sprintf("/channels/%s/messages?limit=%d", c.ID, pageSize))
	s.display(c, scheduled)
}

func (g *Generator) presenceFrame(c *channel) chat.ClientFrame {
	f := chat.ClientFrame{Type: chat.TypePresenceSubscribe}
	for _, user := range c.Members[:min(len(c.Members), displayedUsers)] {
		f.UserIDs = append(f.UserIDs, g.cfg.Company.Users[user].ID)
	}
	return f
}

func (g *Generator) reconnect(_ context.Context, scheduled time.Time) {
	pick(g.sockets).reconnect(scheduled)
}

func (g *Generator) search(ctx context.Context, scheduled time.Time) {
	words := strings.FieldsFunc(strings.ToLower(pick(g.cfg.Texts)), func(r rune) bool { return r < 'a' || r > 'z' })
	if len(words) > 0 {
		g.call(ctx, Search, scheduled, pick(g.sockets), http.MethodGet, "/search?q="+url.QueryEscape(pick(words)))
	}
}

// call sends a user's HTTP request in the background, without retries.
func (g *Generator) call(ctx context.Context, a Action, scheduled time.Time, s *socket, method, path string) {
	g.after(scheduled, 0, func(time.Time) {
		var end ending
		if err := g.roundTrip(ctx, method, s.edgeURL()+"/api/v1"+path, g.cfg.Company.Users[s.user].Token); err != nil {
			end = ending{refusal: err.Error(), timedOut: errors.Is(err, context.DeadlineExceeded)}
		}
		g.recorder.record(a, g.isDisplaced(s.user), scheduled, end)
	})
}

func (g *Generator) roundTrip(ctx context.Context, method, target, token string) error {
	req, err := http.NewRequestWithContext(ctx, method, target, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+token)
	res, err := g.web.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = res.Body.Close() }() // the body has been read
	if res.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(res.Body, 300)) // the status is the error
		return fmt.Errorf("%s: %s", res.Status, text)
	}
	_, err = io.Copy(io.Discard, res.Body)
	return err
}

// recentPosts holds the last acknowledged top-level messages, which get the replies and reactions.
type recentPosts struct {
	mu    sync.Mutex
	posts [256]recentPost
	added int
}

type recentPost struct {
	channel *channel
	id      topology.MessageID
}

func (r *recentPosts) add(p recentPost) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.posts[r.added%len(r.posts)] = p
	r.added++
}

func (r *recentPosts) pick() (recentPost, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.added == 0 {
		return recentPost{}, false
	}
	return pick(r.posts[:min(r.added, len(r.posts))]), true
}
