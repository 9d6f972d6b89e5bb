package accounts

import (
	"cmp"
	"context"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/notify/mail"
	"parley/internal/topology"
)

const noticeTimeout = 5 * time.Second

// noticeFor returns what users are told about an audit entry whose target they are, or "" (A6).
func noticeFor(action string) string {
	return map[string]string{
		"password.change":                      "Your password was changed",
		"password.reset":                       "Your password was reset",
		"user.claim":                           "An invitation was used to sign in to your account",
		"second_factor.enable":                 "Two-factor authentication was turned on",
		"second_factor.disable":                "Two-factor authentication was turned off",
		"second_factor.reset":                  "An admin turned off your two-factor authentication",
		"second_factor.replace_recovery_codes": "Your recovery codes were replaced",
		"sso.link":                             "Your account was linked to single sign-on",
		"sso.unlink":                           "Your account was unlinked from single sign-on",
	}[action]
}

// reportAudited sends the notices for a committed transaction. A user whom it created gets none.
func (s *Service) reportAudited(ctx context.Context, t *directory.AccountTx, p topology.Place) {
	for _, e := range t.Audited() {
		if notice := noticeFor(e.Action); notice != "" && !t.CreatedUser() {
			s.report(ctx, p, topology.UserID(e.Target), nil, "", notice)
		}
	}
}

// reportAddressChange tells a user's earlier addresses about the one that has replaced them.
func (s *Service) reportAddressChange(ctx context.Context, p topology.Place, before []directory.Address, email string) {
	switch {
	case len(before) == 0:
	case email == "":
		s.report(ctx, p, before[0].User, before, email, "Your email address was removed")
	default:
		s.report(ctx, p, before[0].User, before, email, "Your email address was changed to %s", email)
	}
}

// report sends a notice to the given addresses of a user, or to the current ones if to is nil, and omits
// the address skip. It includes unconfirmed addresses, because a notice has no secret and no message text.
// notice is an English format.
func (s *Service) report(
	ctx context.Context, p topology.Place, u topology.UserID, to []directory.Address, skip, notice string, args ...any,
) {
	if s.mailer == nil {
		return
	}
	// A client must not suppress the notice by disconnecting.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), noticeTimeout)
	defer cancel()
	user, err := s.dir.User(ctx, p, u)
	if err == nil && to == nil {
		to, err = s.addresses(ctx, p, u)
	}
	if err != nil {
		s.log.Warn("failed to tell a user about a change of the account", "workspace", p.Workspace, "user", u, "err", err)
	}
	workspace, lang := s.workspaceName(ctx, p), s.languageOf(ctx, p, u)
	for _, a := range to {
		if a.Email == skip {
			continue
		}
		s.sendMail(ctx, p, mail.Message{
			ToName: user.DisplayName, ToAddress: a.Email, Subject: lang.Sprintf("Security notice for %s on Parley", workspace),
			Text: lang.Sprintf("%s.\n\nAccount: %s in %s\nTime: %s\n\n"+
				"If you did not expect this, tell a workspace owner now. Someone else may have access to your messages.\n",
				lang.Sprintf(notice, args...), user.Name, workspace, formatTime(lang, s.now())),
		})
	}
}

func (s *Service) workspaceName(ctx context.Context, p topology.Place) string {
	ws, _ := s.workspace(ctx, p) // the request has just loaded it into the cache
	return cmp.Or(ws.Name, ws.Slug)
}
