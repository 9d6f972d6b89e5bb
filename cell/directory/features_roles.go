package directory

import (
	"context"
	"slices"

	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// SetRole changes a user's role with an owner's rights, and appends note to the detail of the audit entry.
func (tx *Tx) SetRole(ctx context.Context, u topology.UserID, role chat.Role, note string) (User, error) {
	tx.changed = append(tx.changed, userChanged(tx.place, u))
	return setRole(ctx, tx.txn, tx.place, RoleChange{User: u, Role: role, ByOwner: true, note: note})
}

// LeavePublicChannels removes a user from all public channels. The outbox sweep appends that to their logs.
func (tx *Tx) LeavePublicChannels(ctx context.Context, u topology.UserID) error {
	channels, err := userChannels(ctx, tx.txn, tx.place, u)
	if err != nil {
		return err
	}
	channels = slices.DeleteFunc(channels, func(ch Channel) bool { return ch.Private })
	for _, ch := range channelIDs(channels) {
		tx.changed = append(tx.changed, membersChanged(tx.place, ch, []topology.UserID{u}))
	}
	_, err = departure{tx.txn, tx.place, u, "", tx.Now()}.leave(ctx, channels)
	return err
}
