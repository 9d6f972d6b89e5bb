package drill

import (
	"context"
	"errors"
	"fmt"
	"time"

	"parley/internal/sleep"
)

// postsDuringMove is how many mentions are posted while a move runs. It is small enough that one
// digest shows all of them.
const postsDuringMove = 3

// notifyAndShare has one user mention another, who is away, in messages with photos. It kills the
// process of the notification worker and moves the workspace to the other region and back, each
// time with notifications pending and in flight, and with an upload that is not yet posted.
func notifyAndShare(ctx context.Context, w *cluster) error {
	c, err := w.newConversation(ctx)
	if err != nil {
		return err
	}
	defer c.close()
	move := func(r region) func(context.Context) error {
		return func(ctx context.Context) error { return c.moveWhilePosting(ctx, string(r.cell.id)) }
	}
	for _, stage := range []struct {
		name      string
		fault     func(context.Context) error
		mayRepeat bool // whether notifications that arrived before the stage may arrive again
	}{
		{"without a fault", func(context.Context) error { return nil }, false},
		{"across the crash", func(ctx context.Context) error { return w.killAndRestart(ctx, 0, w.workerProcess()) }, true},
		{"across the move", move(w.regions[1]), false},
		{"across the move back", move(w.regions[0]), false},
	} {
		if err := c.runStage(ctx, stage.fault, stage.mayRepeat); err != nil {
			return errors.Join(fmt.Errorf("%s: %w", stage.name, err), w.returnHome(ctx))
		}
	}
	return nil
}

// workerProcess returns the process that runs the target cell's workers.
func (w *cluster) workerProcess() string {
	processes := w.targetCell().processes
	return processes[len(processes)-1].name
}

// returnHome moves the swarm's workspace to the target cell, where later drills expect it.
func (w *cluster) returnHome(ctx context.Context) error {
	home := string(w.targetCell().id)
	if at, err := w.swarmCell(ctx); err != nil || at == home {
		return err
	}
	return w.move(ctx, swarmWorkspace, home)
}

// runStage posts around a fault, and then verifies all notifications and files so far.
func (c *conversation) runStage(ctx context.Context, fault func(context.Context) error, mayRepeat bool) error {
	before, err := c.notifications(ctx)
	if err != nil {
		return err
	}
	draft, err := c.upload(ctx, c.photo())
	if err != nil {
		return err
	}
	release, err := c.postAndHoldPush(ctx)
	if err == nil {
		err = c.postPhoto(ctx) // its push and its digest are still waiting for their delays
	}
	if err == nil {
		err = fault(ctx)
	}
	release()
	if err == nil {
		err = c.post(ctx, draft)
	}
	if err != nil {
		return err
	}
	after, err := c.waitForNotifications(ctx)
	if err != nil {
		return err
	}
	errs := []error{after.checkIDs(), errors.Join(c.push.Invalid()...), c.checkFiles(ctx)}
	if !mayRepeat {
		errs = append(errs, after.checkNotRepeated(before))
	}
	return errors.Join(errs...)
}

// moveWhilePosting moves the workspace while the sender posts photos and a resumable upload.
func (c *conversation) moveWhilePosting(ctx context.Context, to string) error {
	moved := make(chan error, 1)
	go func() { moved <- c.cluster.move(ctx, swarmWorkspace, to) }()
	large, err := c.upload(ctx, c.largeFile())
	if err == nil {
		err = c.post(ctx, large)
	}
	for i := 1; i < postsDuringMove && err == nil; i++ {
		err = errors.Join(c.postPhoto(ctx), sleep.For(ctx, 200*time.Millisecond))
	}
	return errors.Join(err, <-moved)
}
