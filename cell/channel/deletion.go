package channel

import (
	"context"
	"slices"
	"time"

	"parley/cell/change"
	"parley/internal/problem"
)

// A channel's deletion is a change in its log, the last one: who was let in before and
// comes to a turn after it is refused there. Whoever opens the channel later, here or at
// another server, asks the directory first, which has said since before the deletion was
// written that it is under way, and says afterwards that there is no such channel.

// deletedChannelTTL is how long a deleted channel stays open: longer than a request that was let in
// before may take, so that it meets the deletion.
const deletedChannelTTL = time.Minute

func errChannelDeleted() error { return problem.New(problem.NotFound, "no such channel") }

// lastChange is the channel's newest change; the zero Change if its log has none. By it a channel
// is known that is deleted, though not in the directory: a process of an earlier version
// took the deletion out of the outbox, or its key is forgotten since the cell stood still.
func (c *openChannel) lastChange(ctx context.Context) (change.Change, error) {
	c.mu.Lock()
	head := c.tail.head.Rev
	e := c.tail.at(head)
	c.mu.Unlock()
	switch {
	case e != nil:
		return e.Change, nil
	case head == 0:
		return change.Change{}, nil
	}
	cs, err := c.sh.hold.Tail(ctx, c.ref, head, 1)
	if err != nil {
		return change.Change{}, c.sh.handleStoreError(err)
	}
	if len(cs) == 0 {
		return change.Change{}, nil
	}
	return cs[0], nil
}

// evictDeleted closes deleted channels in time, so that workers find nothing of
// them in memory.
func (sh *shard) evictDeleted() {
	sh.mu.Lock()
	deleted := sh.deleted
	sh.deleted = nil
	sh.mu.Unlock()
	deleted = slices.DeleteFunc(deleted, func(c *openChannel) bool { return sh.closeIfIdle(c) || !sh.has(c) })
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.deleted = append(sh.deleted, deleted...)
}

func (sh *shard) has(c *openChannel) bool {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.channels[c.ref] == c
}
