package api

import (
	"context"
	"strings"

	"parley/cell/internal/route"
	"parley/internal/mailaddr"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// inviteAllPage is the number of users that one request invites. A page is all or nothing, so it is
// small against the workspace's daily limit on invitations.
const inviteAllPage = 100

func (a *API) inviteAll(ctx context.Context, in *route.Body[chat.InviteAllRequest]) (*route.Body[chat.InviteAllResponse], error) {
	c := route.CallerOf(ctx)
	page, err := a.listAdminUsers(ctx, &adminUsersIn{Status: chat.UserNeverSignedIn, After: in.Body.After, Limit: inviteAllPage})
	if err != nil {
		return nil, err
	}
	pending, err := a.invitedUsers(ctx, c.Place)
	if err != nil {
		return nil, err
	}
	out := chat.InviteAllResponse{CreatedInvitations: chat.CreatedInvitations{Invitations: []chat.Invitation{}}, Next: page.Body.Next}
	var emails []string
	for i := range page.Body.Users {
		u := &page.Body.Users[i]
		switch email, valid := mailaddr.ParseExact(u.Email); { // a repaired address would not claim the account
		case pending[u.ID]:
			out.Pending++
		case !valid:
			out.WithoutEmail = append(out.WithoutEmail, u.Name)
		default:
			emails = append(emails, email)
		}
	}
	if len(emails) > 0 {
		out.CreatedInvitations, err = a.accounts.Invite(ctx, accountCaller(c), chat.InvitationRequest{Emails: strings.Join(emails, ", ")})
	}
	return route.Respond(out), err
}

// invitedUsers returns the users who have a pending invitation, unless its email has failed.
func (a *API) invitedUsers(ctx context.Context, p topology.Place) (map[topology.UserID]bool, error) {
	out := map[topology.UserID]bool{}
	for after := ""; ; {
		page, err := a.accounts.Invitations(ctx, p, false, after, chat.PageMax)
		for i := range page.Invitations {
			if v := &page.Invitations[i]; v.Mail != chat.MailFailed {
				out[v.UserID] = true
			}
		}
		if after = page.Next; err != nil || after == "" {
			return out, err
		}
	}
}
