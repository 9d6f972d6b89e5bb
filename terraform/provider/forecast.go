package provider

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"connectrpc.com/connect"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/migration/convoy"
)

// Of many moves some are asked about, and the others are taken to be like them.
const (
	maxForecastSamples  = 100
	forecastConcurrency = 8
)

// describeDuration says about how long moves take: as long as the last ones took, or as there is to copy.
func describeDuration(ctx context.Context, c *controlClient, moves []*controlv1.Migration, concurrency int) string {
	each := max(meanRecentMoveTime(ctx, c), meanCopyTime(ctx, c, moves))
	if each == 0 {
		return "How long it takes is not known: nothing has moved here yet. "
	}
	concurrency = min(cmp.Or(concurrency, convoy.AtOnceNormal), len(moves))
	return "It takes about " + formatApprox(each*time.Duration(len(moves))/time.Duration(concurrency)) + ", going by the last moves. "
}

// meanRecentMoveTime is how long the last moves took, on average.
func meanRecentMoveTime(ctx context.Context, c *controlClient) time.Duration {
	r, err := c.ListMigrations(ctx, connect.NewRequest(&controlv1.ListMigrationsRequest{}))
	if err != nil {
		return 0
	}
	var took, n time.Duration
	for _, m := range r.Msg.GetMigrations() {
		if m.GetEndedUs() > 0 && (m.GetPhase() == "moved" || m.GetPhase() == "finished") && m.GetNotBeforeUs() == 0 {
			took += time.Duration(m.GetEndedUs()-m.GetBegunUs()) * time.Microsecond
			n++
		}
	}
	return took / max(n, 1)
}

// meanCopyTime is how long what the workspaces have takes to be copied, on average.
func meanCopyTime(ctx context.Context, c *controlClient, moves []*controlv1.Migration) time.Duration {
	next := make(chan *controlv1.Migration)
	var mu sync.Mutex
	var took, n time.Duration
	var work sync.WaitGroup
	for range min(forecastConcurrency, len(moves)) {
		work.Go(func() {
			for m := range next {
				if f := forecast(ctx, c, m.GetWorkspace(), m.GetTo(), ""); f != nil {
					mu.Lock()
					took += time.Duration(f.GetCopyUs()+f.GetPauseUs()) * time.Microsecond
					n++
					mu.Unlock()
				}
			}
		})
	}
	for i := 0; i < len(moves); i += 1 + len(moves)/maxForecastSamples {
		next <- moves[i]
	}
	close(next)
	work.Wait()
	return took / max(n, 1)
}

// forecast is what a move will be like; nil if nobody can tell.
func forecast(ctx context.Context, c *controlClient, workspace, cell, region string) *controlv1.MoveForecast {
	r, err := c.MoveWorkspace(ctx, connect.NewRequest(&controlv1.MoveWorkspaceRequest{
		Workspace: workspace, ToCell: cell, ToRegion: region, Forecast: true, Mutation: &controlv1.Mutation{DryRun: true},
	}))
	if err != nil {
		return nil
	}
	return r.Msg.GetForecast()
}

// formatApprox is a duration as people say it.
func formatApprox(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", max(1, d.Milliseconds()))
	case d < 2*time.Minute:
		return fmt.Sprintf("%d seconds", int(d.Round(time.Second).Seconds()))
	case d < 2*time.Hour:
		return fmt.Sprintf("%d minutes", int(d.Round(time.Minute).Minutes()))
	default:
		return fmt.Sprintf("%d hours", int(d.Round(time.Hour).Hours()))
	}
}
