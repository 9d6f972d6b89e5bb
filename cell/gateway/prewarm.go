package gateway

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"

	"parley/cell/router"
	"parley/internal/sleep"
	"parley/internal/topology"
)

// When a workspace comes from another cell, hundreds of sessions open at once, and none goes on before
// the router has its topics. Who is about to come is known a moment before.

const (
	// prewarmTTL is how long topics are followed for people who have not come.
	prewarmTTL = time.Minute
	// subscribeConcurrency bounds the topics of one workspace that are waited for side by side.
	subscribeConcurrency = 64
)

// prewarm gets ready for people who are about to come, and forgets those who have not.
func (g *Gateway) prewarm(ctx context.Context, as router.Arrivals) {
	callCtx, cancel := context.WithTimeout(ctx, requestTimeout)
	chs, err := g.deps.Directory.Foresee(callCtx, as.Place, as.Users)
	cancel()
	if err != nil {
		g.log.Info("people who come with a workspace are not expected", "workspace", string(as.Workspace), "err", err)
		return
	}
	topics := make([]string, 0, len(as.Users)+2*len(chs))
	for _, u := range as.Users {
		topics = append(topics, router.UserTopic(u))
	}
	for _, ch := range chs {
		topics = append(topics, router.ChannelTopic(ch), router.TypingTopic(ch))
	}
	var work errgroup.Group
	work.SetLimit(subscribeConcurrency)
	for _, t := range topics {
		work.Go(func() error { g.bus.Follow(t); return nil })
	}
	_ = work.Wait() // none fails
	if sleep.For(ctx, prewarmTTL) != nil {
		return
	}
	for _, u := range as.Users {
		g.unsubscribeUserIfIdle(u)
	}
	for _, ch := range chs {
		g.followers.unfollow(g, ch)
	}
}

// unsubscribeUserIfIdle ends the notices of somebody who has no session here.
func (g *Gateway) unsubscribeUserIfIdle(id topology.UserID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.users[id]) == 0 {
		g.bus.Unfollow(router.UserTopic(id))
	}
}
