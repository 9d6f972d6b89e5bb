package notify

import (
	"context"
	"crypto/rand"
	"sync"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/inbox"
	"parley/cell/feature/notify/push"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

const (
	testsPerWindow = 10
	testWindow     = time.Minute
	// testTimeout leaves time to respond within the API's timeout.
	testTimeout = 7 * time.Second
)

// testLimiter counts each user's test notifications in the current window.
type testLimiter struct {
	mu     sync.Mutex
	end    time.Time
	counts map[directory.UserRef]int
}

func (l *testLimiter) admit(u directory.UserRef) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.After(l.end) {
		l.end, l.counts = now.Add(testWindow), map[directory.UserRef]int{}
	}
	if l.counts[u]++; l.counts[u] > testsPerWindow {
		return &problem.Error{Kind: problem.Exhausted, Msg: "too many test notifications; try again in a minute", RetryAfter: time.Until(l.end)}
	}
	return nil
}

// SendTest sends a test notification to each of a user's devices and, if digests are on, to the
// user's address. It ignores presence, levels and do not disturb, and does not retry.
func (s *Service) SendTest(ctx context.Context, p topology.Place, u topology.UserID) (out chat.TestNotificationResponse, err error) {
	if err := s.tests.admit(directory.UserRef{Place: p, User: u}); err != nil {
		return out, err
	}
	r, _, err := s.loadSignedIn(ctx, topology.ChannelRef{Place: p}, u)
	if err != nil {
		return out, err
	}
	ws, err := s.dir.Workspace(ctx, p.Workspace)
	if err != nil {
		return out, err
	}
	id := "test-" + rand.Text()
	lang := inbox.Languages(ctx, s.deps.ReadState, p, u)[u]
	c := content{
		Title: lang.Text("Test notification"), Body: lang.Text("Notifications from Parley reach you here."), Path: workspacePath(ws),
	}
	out.Deliveries = make([]chat.Delivery, 0, len(r.Devices)+1)
	var sends []func(context.Context) *push.Error
	for _, d := range r.Devices {
		m := push.Message{Urgent: true, Payload: chat.PushPayload{ID: id, WorkspaceID: ws.ID, UserID: u, Title: c.Title, Body: c.Body, Path: c.Path}}
		out.Deliveries = append(out.Deliveries, chat.Delivery{Kind: d.Kind, DeviceID: d.ID, Name: d.Name})
		sends = append(sends, func(ctx context.Context) *push.Error { return s.push(ctx, p, d, m) })
	}
	if r.wantsEmail() {
		l := letter{workspace: ws, address: r.address, lang: lang}
		l.messages = []letterMessage{{content: c, id: topology.MessageID(id), time: time.Now()}}
		if l.user, err = s.dir.User(ctx, p, u); err != nil {
			return out, err
		}
		m, err := s.render(ctx, l)
		if err != nil {
			return out, err
		}
		m.Urgent = true
		out.Deliveries = append(out.Deliveries, chat.Delivery{Kind: kindEmail, Name: r.address})
		sends = append(sends, func(ctx context.Context) *push.Error { return push.Classify(s.deps.Providers.Mail.Send(ctx, m)) })
	}
	if r.suspended() {
		out.Deliveries = append(out.Deliveries, chat.Delivery{Kind: kindEmail, Name: r.address, Status: string(reasonFailed), Error: errorSuspended})
	}
	ctx, cancel := context.WithTimeout(ctx, testTimeout)
	defer cancel()
	var all sync.WaitGroup
	for i, send := range sends {
		all.Go(func() {
			d := &out.Deliveries[i]
			d.Status = string(reasonSent)
			if failure := send(ctx); failure != nil {
				d.Status, d.Error = string(reasonFailed), failure.Reason
				s.deps.Log.Warn("test notification failed", "workspace", ws.ID, "user", u, "err", failure)
			}
		})
	}
	all.Wait()
	return out, nil
}
