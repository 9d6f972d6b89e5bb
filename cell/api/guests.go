package api

import (
	"context"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"parley/cell/channel"
	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// guestMayCall reports whether guests may call an operation. An operation that can return other
// users or channels must also filter them in its handler.
func guestMayCall(operation string) bool {
	switch operation {
	case // the guest's own account and state
		"get-me", "update-profile", "get-away", "set-away", "get-dnd", "set-dnd", "set-avatar", "delete-avatar",
		"get-preferences", "set-preferences", "create-link", "list-sessions", "end-session", "create-session-key", "approve-terminal",
		"get-notification-settings", "set-notification-settings", "list-devices", "add-device", "remove-device", "send-test-notification",
		"list-unread", "get-inbox", "list-threads", "list-mentions", "list-saved", "mark-all-read", "list-dms", "delete-file",
		"get-account", "change-password", "begin-totp", "confirm-totp", "disable-totp", "replace-recovery-codes", "get-retention", "get-storage":
	case // one channel, of which restrictGuests requires membership
		"get-channel", "leave-channel", "list-members", "close-dm", "list-files", "list-pins", "get-channel-retention",
		"post-message", "list-messages", "get-message", "list-replies", "edit-message", "delete-message",
		"add-reaction", "remove-reaction", "pin-message", "unpin-message", "save-message", "unsave-message",
		"mark-read", "mark-unread", "mute-channel", "unmute-channel", "get-channel-notifications", "set-channel-notifications",
		"get-thread-state", "follow-thread", "unfollow-thread", "mark-thread-read":
	case // filtered
		"list-channels", "list-users", "list-presence", "search", "open-dm", "get-file", "explain-notification":
	default:
		return false
	}
	return true
}

// restrictGuests is middleware that runs before a request is validated, so that no later error can
// tell a guest whether a channel exists.
func (a *API) restrictGuests(ctx huma.Context, next func(huma.Context)) {
	if c := callerOf(ctx.Context()); c.Guest {
		if err := a.checkGuest(ctx.Context(), c, ctx.Operation().OperationID, topology.ChannelID(ctx.Param("channel_id"))); err != nil {
			_, w := humago.Unwrap(ctx)
			problem.Write(w, err)
			return
		}
	}
	next(ctx)
}

func (a *API) checkGuest(ctx context.Context, c caller, operation string, ch topology.ChannelID) error {
	if !guestMayCall(operation) {
		return problem.New(problem.Denied, "guests cannot do this; ask a workspace admin")
	}
	if ch == "" {
		return nil
	}
	_, err := directory.Readable(ctx, a.directory, c.Place, c.User, false, ch)
	return err
}

// checkRoleEnforced refuses the guest role while the cell has a process of an earlier release, which
// would treat a guest as a member. Guests were introduced together with channel.LevelRich.
func (a *API) checkRoleEnforced(role chat.Role) error {
	if cluster, ok := a.channels.(interface{ CheckLevel(channel.Level) error }); ok && role == chat.RoleGuest {
		return cluster.CheckLevel(channel.LevelRich)
	}
	return nil
}

// visibleIDs returns the first limit of the given users whom the caller may see.
func (a *API) visibleIDs(ctx context.Context, c caller, us []topology.UserID, limit int) ([]topology.UserID, error) {
	if !c.Guest {
		return us[:min(len(us), limit)], nil
	}
	const batch = 1000
	var out []topology.UserID
	for part := range slices.Chunk(us, batch) {
		visible, err := a.roles.VisibleUsers(ctx, c.Place, c.User, part)
		if err != nil {
			return nil, err
		}
		out = append(out, slices.DeleteFunc(slices.Clone(part), func(u topology.UserID) bool { return !visible[u] })...)
		if len(out) >= limit {
			return out[:limit], nil
		}
	}
	return out, nil
}

// checkNoGuests returns an error if one of the users is a guest, whose channels only admins choose.
func (a *API) checkNoGuests(ctx context.Context, p topology.Place, us []topology.UserID) error {
	users, err := a.directory.UsersByID(ctx, p, us)
	for _, id := range us {
		if u := users[id]; u.Guest {
			return problem.New(problem.Denied, "only an admin can add the guest %s to a channel", u.Name)
		}
	}
	return err
}
