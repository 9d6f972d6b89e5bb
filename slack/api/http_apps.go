package api

import (
	"context"
	"sync"
	"time"

	"parley/internal/transport/outbound"
	"parley/internal/wire/cellapi"
)

const (
	// httpAppsMax limits the HTTP apps whose lease one edge has.
	httpAppsMax = 5000
	// appClaimTimeout limits a claim. If its response is lost, the lease expires.
	appClaimTimeout = 5 * time.Second
	// httpSyncInterval is how often an idle HTTP app renews its lease.
	httpSyncInterval = 4 * time.Second
)

// HTTPDelivery is what an edge needs to deliver to apps that have request URLs instead of sockets.
type HTTPDelivery struct {
	BaseURL string          // by which apps reach the edges, without a trailing slash
	Dialer  outbound.Dialer // must refuse the addresses that users may not choose
}

// ClaimApps acquires the leases of HTTP apps, as far as other edges do not. It then delivers to each
// app in the background, until the edge drains or loses the lease.
func (a *Adapter) ClaimApps(ctx context.Context, via HTTPDelivery, apps []cellapi.UnclaimedApp) {
	var claims sync.WaitGroup
	for _, unclaimed := range apps {
		claims.Go(func() {
			if err := a.sockets.claim(ctx, via, unclaimed); err != nil && ctx.Err() == nil {
				a.sockets.claimWarning.Do(func() {
					a.log.Warn("failed to acquire an app's lease; will retry", "workspace", string(unclaimed.Workspace), "bot", string(unclaimed.User), "err", err)
				})
			}
		})
	}
	claims.Wait()
}

func (m *socketMode) claim(ctx context.Context, via HTTPDelivery, u cellapi.UnclaimedApp) error {
	if !m.beginClaim(u) {
		return nil
	}
	defer m.endClaim(u)
	ctx, cancel := context.WithTimeout(ctx, appClaimTimeout)
	defer cancel()
	var grant cellapi.AppGrant
	edge := m.adapter.edge
	if err := edge.CallCell(ctx, u.Workspace, cellapi.PathAppClaim, cellapi.AppClaim{User: u.User, Edge: edge.ID()}, &grant); err != nil || !grant.Held {
		return err
	}
	a, err := newApp(m, cellapi.SocketApp{Bot: grant.Bot, BaseURL: via.BaseURL})
	if err != nil {
		return err
	}
	a.http = newHTTPSender(a, grant, via.Dialer)
	a.sockets = []*botSocket{a.http.socket}

	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped { // run only releases the lease
		a.stop(reasonRefresh)
	}
	previous := m.apps[u.User]
	m.apps[u.User] = a
	m.running.Go(a.http.run)
	m.running.Go(func() { m.runApp(a, previous) })
	return nil
}

// beginClaim reports whether the edge should claim an app. If so, Drain waits until endClaim. An app that
// is still running here renews or releases its lease itself.
func (m *socketMode) beginClaim(u cellapi.UnclaimedApp) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped || m.evacuated || m.apps[u.User] != nil || m.claiming[u.User] || len(m.apps) >= httpAppsMax {
		return false
	}
	m.claiming[u.User] = true
	m.running.Add(1)
	return true
}

func (m *socketMode) endClaim(u cellapi.UnclaimedApp) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.claiming, u.User)
	m.running.Done()
}
