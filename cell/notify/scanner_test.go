package notify_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/wire/cellapi"
)

// The scanner stores the cursor only in a round after the one that starts the workspace's email.
func TestScanner_DoesNotWaitForAStalledStandby(t *testing.T) {
	t.Parallel()
	c, ctx := newCell(t, "bob"), t.Context()
	ch := c.channel("general", "bob")
	c.must(c.dir.SetEmailAddress(ctx, c.place, "bob", "bob@example.com"))
	c.post(ch, "hello")
	c.dir.SetConfirmer(func(context.Context, directory.Confirmation) error {
		<-ctx.Done()
		return ctx.Err()
	})
	done, err := c.dir.Assign(ctx, "eu-1", []cellapi.AssignmentOrder{{Assignment: cellapi.Assignment{
		Workspace: "W1", Version: 5, Primary: "eu-1", Epoch: 1, Generation: 1,
		Standby: cellapi.Standby{ID: 3, Cell: "eu-2", Generation: 3, Status: cellapi.StandbyReady},
	}}})
	c.must(errors.Join(err, done[0].Err))
	c.saveEvery = time.Millisecond
	c.startWorker()
	c.eventually("the cursor", func() bool {
		cursor, err := c.dir.Setting(ctx, c.place, directory.SettingKey{Name: "notify/cursor", Channel: ch})
		c.must(err)
		return cursor != ""
	})
}
