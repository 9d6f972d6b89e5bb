package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// Like other users, admins can read only the private channels that they are members of. Reading any
// other private channel requires audited admin access (a "look" in the API), which is recorded and
// visible to the channel's members.

const (
	// adminAccessTTL covers the longest import, because the importer reads back the messages that
	// it wrote.
	adminAccessTTL = 12 * time.Hour
	// adminAccessListMax is the maximum number of access records listed for a channel.
	adminAccessListMax = 100
	// legacyAccessReason is the reason stored when an admin token that predates audited access reads
	// a private channel.
	legacyAccessReason = "read with an admin token issued before access auditing was introduced"
)

type adminAccessIn struct {
	Channel topology.ChannelID `path:"channel_id"`
	Body    chat.LookRequest
}

func (a *API) registerAdminAccess(doc huma.API) {
	route(a, doc, http.MethodPost, "/api/v1/admin/channels/{channel_id}/look", "admin-look", "Get audited read access to a private channel for 12 hours; its members can see the record",
		http.StatusOK, chat.BodyBytesMax, a.grantAdminAccess)
	route(a, doc, http.MethodGet, "/api/v1/channels/{channel_id}/looks", "list-looks", "List the records of admin access to a private channel", http.StatusOK, 0, a.listAdminAccess)
}

func (a *API) grantAdminAccess(ctx context.Context, in *adminAccessIn) (*body[chat.Look], error) {
	c, err := requireAdmin(ctx)
	if err != nil {
		return nil, err
	}
	if err := chat.CheckTopic(in.Body.Why); err != nil || in.Body.Why == "" {
		return nil, problem.Field("why", "must be a reason of 1 to %d characters", chat.TopicRunesMax)
	}
	if _, err := a.adminVisibleChannel(ctx, c, in.Channel); err != nil {
		return nil, err
	}
	l, err := a.recordAdminAccess(ctx, c, in.Channel, in.Body.Why)
	if err != nil {
		return nil, err
	}
	return respond(toChatLook(l)), nil
}

func (a *API) recordAdminAccess(ctx context.Context, c caller, ch topology.ChannelID, reason string) (directory.AdminAccess, error) {
	now := a.now()
	l := directory.AdminAccess{Channel: ch, Person: c.User, Since: now.UnixMicro(), Until: now.Add(adminAccessTTL).UnixMicro(), Why: reason}
	a.log.Info("granting admin access to private channel", "workspace", c.Place.Workspace, "channel", ch, "by", c.User, "why", reason)
	return l, a.directory.PutLook(ctx, c.Place, l)
}

func toChatLook(l directory.AdminAccess) chat.Look {
	return chat.Look{UserID: l.Person, Since: chat.Timestamp(l.Since), Until: chat.Timestamp(l.Until), Why: l.Why}
}

func (a *API) listAdminAccess(ctx context.Context, in *channelIn) (*body[chat.LooksResponse], error) {
	c := callerOf(ctx)
	if _, err := a.readableChannel(ctx, c, in.Channel); err != nil {
		return nil, err
	}
	all, err := a.directory.Looks(ctx, c.Place, in.Channel, adminAccessListMax)
	if err != nil {
		return nil, err
	}
	out := chat.LooksResponse{Looks: make([]chat.Look, len(all))}
	for i, l := range all {
		out.Looks[i] = toChatLook(l)
	}
	return respond(out), nil
}

// checkAdminAccess returns a private channel for an admin who is not a member, provided that the
// admin has an unexpired access record. For a legacy token it creates the record.
func (a *API) checkAdminAccess(ctx context.Context, c caller, ch topology.ChannelID) (directory.Channel, error) {
	row, err := a.adminVisibleChannel(ctx, c, ch)
	if err != nil || row.Importing { // a channel that is being imported has no members yet
		return row, err
	}
	allowed, err := a.directory.MayLook(ctx, c.Place, ch, c.User, a.now())
	if err == nil && !allowed && c.Reads {
		_, err = a.recordAdminAccess(ctx, c, ch, legacyAccessReason)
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

// adminVisibleChannel returns a channel for an admin operation. Direct conversations are NotFound,
// even the admin's own.
func (a *API) adminVisibleChannel(ctx context.Context, c caller, ch topology.ChannelID) (directory.Channel, error) {
	return directory.Readable(ctx, a.directory, c.Place, "", true, ch)
}
