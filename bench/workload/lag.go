package workload

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"parley/bench/cluster"
	"parley/bench/load"
	"parley/bench/site"
	"parley/client"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// SearchLag is how long it takes from a post's ack until a search finds the message,
// while others post at a steady pace.
type SearchLag struct {
	PerS   int           // posts
	Sample int           // of so many one is searched for
	For    time.Duration // of a run
}

// SearchLagSize is the table's: some 125 samples a run.
func SearchLagSize() SearchLag { return SearchLag{PerS: 200, Sample: 32, For: 20 * time.Second} }

const (
	lagUsers     = 100
	lagChannels  = 50
	lagMembers   = 10
	lagWarm      = 3 * time.Second
	lagJITWarmUp = 50 * time.Second // three times
	lagTargetMS  = 2000
	// lagInitialDelay and lagEvery are when a sample is searched for, and then after each further
	// lagPart of its time: the longer it takes, the more samples are searched for at once,
	// and their searches must not be what it takes so long for.
	lagInitialDelay   = 400 * time.Millisecond
	lagPollInterval   = 100 * time.Millisecond
	lagBackoffDivisor = 10
	lagTimeout        = 30 * time.Second // then it is lost
	lagMaxInFlight    = 1000             // posts without an answer; more, and the cell can't keep the pace
)

// Run measures each run's p99.
func (l SearchLag) Run(ctx context.Context, e *Env) (_ []Row, err error) {
	dir, remove, err := e.tempDir("search-lag")
	if err != nil {
		return nil, err
	}
	defer remove()
	s, err := e.startSite(ctx, dir, 1, fullJIT)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, s.Stop()) }()
	seeded, err := s.Seed(ctx, site.Workspace(0), cluster.Seed{Prefix: "lag", Users: lagUsers, Channels: lagChannels, Members: lagMembers})
	if err != nil {
		return nil, err
	}
	pool, err := newPosters(s, seeded)
	if err != nil {
		return nil, err
	}
	defer pool.close()
	row := Row{
		Workload: fmt.Sprintf("search at %d posts/s", l.PerS), Measure: "from ack until found, p99, ms", Targets: atMost(lagTargetMS),
	}
	e.Say("warming up")
	for _, rate := range []int{l.PerS / 2, l.PerS, l.PerS} { // the JVMs' compilers: at full pace only what they have begun to compile keeps up
		warm := l
		warm.PerS, warm.For = rate, max(lagJITWarmUp, l.For)
		if _, err := warm.runOnce(ctx, pool); err != nil {
			return nil, err
		}
	}
	var p99, p50, ack []float64
	for run := range e.Runs {
		if err := s.Settle(ctx, nil); err != nil {
			return nil, err
		}
		e.Say(fmt.Sprintf("run %d of %d", run+1, e.Runs))
		got, err := l.runOnce(ctx, pool)
		if err != nil {
			return nil, err
		}
		p99, p50, ack = append(p99, quantile(got.found, 0.99)), append(p50, quantile(got.found, 0.5)), append(ack, quantile(got.acks, 0.99))
		row.Counts = addCounts(row.Counts, load.Counts{Posts: int64(len(got.acks)), Lost: got.lost})
		row.Notes = append(row.Notes, fmt.Sprintf("run %d: %d posts (%.0f/s), %d searched for, p50 %.0f ms, p99 %.0f ms", run+1, len(got.acks), float64(len(got.acks))/l.For.Seconds(), len(got.found), quantile(got.found, 0.5), quantile(got.found, 0.99)))
	}
	row.set(p99, nil)
	row.Notes = append(row.Notes, fmt.Sprintf("p50 %.0f ms; ack p99 %.0f ms; searched for from %s after the ack on, every %s or tenth of the time that it takes, through GET /api/v1/search at the edge", statOf(p50).Median, statOf(ack).Median, lagInitialDelay, lagPollInterval))
	return []Row{row}, nil
}

// posters are people with clients, who post in turns.
type posters struct {
	clients  []*client.Client
	channels []topology.ChannelID
	members  [][]int // by channel: its members' clients
}

func newPosters(s *site.Site, seeded cluster.People) (*posters, error) {
	t := &posters{}
	at := map[topology.UserID]int{}
	for i, u := range seeded.Users {
		c, err := client.New(client.Config{URL: "http://" + s.Edge(), Token: u.Token})
		if err != nil {
			return nil, err
		}
		t.clients = append(t.clients, c)
		at[u.ID] = i
	}
	for _, ch := range seeded.Channels {
		t.channels = append(t.channels, ch.ID)
		var of []int
		for _, u := range ch.Members {
			of = append(of, at[u])
		}
		t.members = append(t.members, of)
	}
	return t, nil
}

func (t *posters) close() {
	for _, c := range t.clients {
		c.Close()
	}
}

// pick is the nth; the channel and its member change with every one.
func (t *posters) pick(n int) (*client.Client, topology.ChannelID) {
	ch := n % len(t.channels)
	of := t.members[ch]
	return t.clients[of[n/len(t.channels)%len(of)]], t.channels[ch]
}

// lagSamples are a run's, in ms.
type lagSamples struct {
	mu          sync.Mutex
	acks, found []float64
	lost        int64
	err         error
}

func (l SearchLag) runOnce(ctx context.Context, t *posters) (*lagSamples, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var (
		out   = &lagSamples{}
		work  sync.WaitGroup
		slots = make(chan struct{}, lagMaxInFlight)
		tick  = time.NewTicker(time.Second / time.Duration(l.PerS))
		total = int((l.For + lagWarm).Seconds() * float64(l.PerS))
		warm  = int(lagWarm.Seconds() * float64(l.PerS))
		begin = time.Now()
		sent  = 0
	)
	defer tick.Stop()
	for sent < total && ctx.Err() == nil {
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
		// A late tick has the posts of those that were left out.
		for due := int(time.Since(begin).Seconds() * float64(l.PerS)); sent < min(due, total); sent++ {
			n := sent
			slots <- struct{}{}
			work.Go(func() {
				defer func() { <-slots }()
				out.recordError(l.postAndSample(ctx, t, n, n >= warm, out), cancel)
			})
		}
	}
	work.Wait()
	return out, out.err
}

func (o *lagSamples) recordError(err error, cancel func()) {
	if err == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.err == nil {
		o.err = err
	}
	cancel()
}

// postAndSample posts, and searches for some of the posts.
func (l SearchLag) postAndSample(ctx context.Context, t *posters, n int, record bool, out *lagSamples) error {
	c, ch := t.pick(n)
	word := "lag" + strings.ToLower(rand.Text())
	sentAt := time.Now()
	posted, err := c.Post(ctx, ch, chat.PostRequest{ClientMsgID: word, Text: word + " " + filler})
	if err != nil {
		return err
	}
	acked := time.Now()
	if !record {
		return nil
	}
	out.mu.Lock()
	out.acks = append(out.acks, ms(acked.Sub(sentAt)))
	out.mu.Unlock()
	if n%l.Sample != 0 {
		return nil
	}
	found, err := waitUntilIndexed(ctx, c, word, posted.MessageID, acked)
	out.mu.Lock()
	defer out.mu.Unlock()
	if found {
		out.found = append(out.found, ms(time.Since(acked)))
	} else if err == nil {
		out.lost++
	}
	return err
}

// filler makes a message of the usual size.
const filler = "the quick brown fox jumps over the lazy dog and runs on through the wood to where the others wait for it in the shade of an old oak, " +
	"which has seen many foxes come and go, and dogs, too, most of them asleep; nobody there has ever asked why any of them was in such a hurry"

func ms(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// waitUntilIndexed looks for a message until the index has it. What is found without the index
// does not count.
func waitUntilIndexed(ctx context.Context, c *client.Client, word string, id topology.MessageID, acked time.Time) (bool, error) {
	t := time.NewTimer(lagInitialDelay)
	defer t.Stop()
	for time.Since(acked) < lagTimeout {
		select {
		case <-t.C:
		case <-ctx.Done():
			return false, ctx.Err()
		}
		page, err := c.Search(ctx, client.SearchQuery{Text: word})
		switch {
		case err != nil && !problem.Is(err, problem.Unavailable):
			return false, err
		case err == nil && !page.Degraded:
			for _, m := range page.Messages {
				if m.MessageID == id {
					return true, nil
				}
			}
		}
		t.Reset(max(lagPollInterval, time.Since(acked)/lagBackoffDivisor))
	}
	return false, nil
}
