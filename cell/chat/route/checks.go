package route

import (
	"context"
	"slices"
	"strconv"
	"time"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
)

const (
	// adminAccessTTL covers the longest import, because the importer reads back the messages that
	// it wrote.
	adminAccessTTL = 12 * time.Hour
	// legacyAccessReason is the reason stored when an admin token that predates audited access reads
	// a private channel.
	legacyAccessReason = "read with an admin token issued before access auditing was introduced"
)

// ReadableChannel returns the channel if the caller is authorized to read it.
func (rt *Router) ReadableChannel(ctx context.Context, c Caller, ch topology.ChannelID) (directory.Channel, error) {
	row, err := directory.Readable(ctx, rt.Directory, c.Place, c.User, false, ch)
	if !c.Admin || !problem.Is(err, problem.NotFound) {
		return row, err
	}
	return rt.checkAdminAccess(ctx, c, ch)
}

// checkAdminAccess returns a private channel for an admin who is not a member, provided that the
// admin has an unexpired access record. For a legacy token it creates the record.
func (rt *Router) checkAdminAccess(ctx context.Context, c Caller, ch topology.ChannelID) (directory.Channel, error) {
	row, err := rt.AdminVisibleChannel(ctx, c, ch)
	if err != nil || row.Importing { // a channel that is being imported has no members yet
		return row, err
	}
	allowed, err := rt.Directory.MayLook(ctx, c.Place, ch, c.User, rt.Now())
	if err == nil && !allowed && c.Reads {
		_, err = rt.RecordAdminAccess(ctx, c, ch, legacyAccessReason)
		allowed = true
	}
	if err == nil && !allowed {
		err = problem.New(problem.Denied, "you are not a member of this private channel; admins can request audited access, which its members can see: POST /api/v1/admin/channels/%s/look", ch)
	}
	if err != nil {
		return directory.Channel{}, err
	}
	return row, nil
}

// RecordAdminAccess gives an admin audited read access to a private channel.
func (rt *Router) RecordAdminAccess(ctx context.Context, c Caller, ch topology.ChannelID, reason string) (directory.AdminAccess, error) {
	now := rt.Now()
	l := directory.AdminAccess{Channel: ch, Person: c.User, Since: now.UnixMicro(), Until: now.Add(adminAccessTTL).UnixMicro(), Why: reason}
	why := strconv.Quote(reason) // a debug bundle omits quoted text
	rt.Log.Info("granting admin access to private channel", "workspace", c.Place.Workspace, "channel", ch, "by", c.User, "why", why)
	return l, rt.Directory.PutLook(ctx, c.Place, l)
}

// AdminVisibleChannel returns a channel for an admin operation. Direct conversations are NotFound,
// even the admin's own.
func (rt *Router) AdminVisibleChannel(ctx context.Context, c Caller, ch topology.ChannelID) (directory.Channel, error) {
	return directory.Readable(ctx, rt.Directory, c.Place, "", true, ch)
}

// VisibleIDs returns the first limit of the given users whom the caller may see.
func (rt *Router) VisibleIDs(ctx context.Context, c Caller, us []topology.UserID, limit int) ([]topology.UserID, error) {
	if !c.Guest {
		return us[:min(len(us), limit)], nil
	}
	const batch = 1000
	var out []topology.UserID
	for part := range slices.Chunk(us, batch) {
		visible, err := rt.Cache.VisibleUsers(ctx, c.Place, c.User, part)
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

// CheckMayChangeEmail protects other admins and owners from an admin, because an email address can
// be used to sign in.
func (rt *Router) CheckMayChangeEmail(ctx context.Context, c Caller, u topology.UserID) error {
	if u == c.User && c.Session != "" { // a stolen session could then reset the password
		return problem.New(problem.Denied, "you cannot change your own email address; ask another owner, or an operator to run `parley user email NAME --set ADDRESS`")
	}
	if c.Owner || u == c.User {
		return nil
	}
	users, err := rt.Directory.UsersByID(ctx, c.Place, []topology.UserID{u}) // not cached
	if target := users[u]; target.Admin {
		return problem.New(problem.Denied, "only an owner can change the email address of %s, who is an %s", target.Name, target.Role())
	}
	return err
}
