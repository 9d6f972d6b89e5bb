package client

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// signInTimeout limits how long a sign-in call retries while the server's hashing queue is full.
const signInTimeout = 3 * time.Minute

// postAuth sends a request that checks a password or a code. It retries while the server is busy. Unlike
// do, it does not wait out a rate limit, which can last for an hour.
func (c *Client) postAuth(ctx context.Context, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err != nil {
		return problem.Wrap(err, problem.Invalid, "cannot encode the request")
	}
	deadline := time.Now().Add(signInTimeout)
	for attempt := 0; ; attempt++ {
		err := c.doOnce(ctx, call{method: http.MethodPost, path: path}, body, out)
		if !problem.Is(err, problem.Unavailable) || time.Now().After(deadline) || sleep.For(ctx, refusalDelay(err)+retryDelay(attempt)) != nil {
			return err
		}
	}
}

func authPath(workspace, operation string) string {
	return chat.AuthPrefix + "/" + workspace + operation
}

// tokenPath is like authPath, for the workspace of an invitation or reset token or URL.
func tokenPath(token, operation string) string {
	workspace, _, _ := strings.Cut(strings.TrimSpace(token[strings.LastIndexByte(token, '=')+1:]), ".")
	return authPath(workspace, operation)
}

// AuthInfo returns the sign-in methods of a workspace, given by slug or ID. If workspace is empty, the
// server must have exactly one. This and the other sign-in calls need no token.
func (c *Client) AuthInfo(ctx context.Context, workspace string) (out chat.AuthInfo, err error) {
	err = c.get(ctx, strings.TrimSuffix(authPath(workspace, ""), "/"), nil, &out)
	return out, err
}

// SignInWithPassword starts a sign-in. login is an email address or a user name.
func (c *Client) SignInWithPassword(ctx context.Context, workspace, login, password string) (out chat.AuthResult, err error) {
	err = c.postAuth(ctx, authPath(workspace, "/password"), chat.PasswordSignIn{Login: login, Password: password}, &out)
	return out, err
}

// SignInWithCode completes a sign-in with a TOTP code or a recovery code.
func (c *Client) SignInWithCode(ctx context.Context, workspace, challenge, code string) (out chat.AuthResult, err error) {
	err = c.postAuth(ctx, authPath(workspace, "/second_factor"), chat.SecondFactorSignIn{Challenge: challenge, Code: code}, &out)
	return out, err
}

// PreviewInvitation describes the invitation with the given token or URL.
func (c *Client) PreviewInvitation(ctx context.Context, token string) (out chat.InvitationPreview, err error) {
	err = c.postAuth(ctx, tokenPath(token, "/invitation/preview"), chat.TokenRequest{Token: token}, &out)
	return out, err
}

// AcceptInvitation creates or claims an account, and starts a sign-in.
func (c *Client) AcceptInvitation(ctx context.Context, r chat.AcceptInvitation) (out chat.AuthResult, err error) {
	err = c.postAuth(ctx, tokenPath(r.Token, "/invitation/accept"), r, &out)
	return out, err
}

// RequestPasswordReset asks the server to send a reset link to an address, if it has an account.
func (c *Client) RequestPasswordReset(ctx context.Context, workspace, email string) error {
	return c.postAuth(ctx, authPath(workspace, "/reset/request"), chat.ResetMailRequest{Email: email}, nil)
}

// ResetPassword sets a password with the token or URL of a reset link, and starts a sign-in.
func (c *Client) ResetPassword(ctx context.Context, token, password string) (out chat.AuthResult, err error) {
	err = c.postAuth(ctx, tokenPath(token, "/reset/complete"), chat.ResetPassword{Token: token, Password: password}, &out)
	return out, err
}

const accountPath = "/api/v1/account"

// Account returns the caller's sign-in settings.
func (c *Client) Account(ctx context.Context) (out chat.OwnAccount, err error) {
	err = c.get(ctx, accountPath, nil, &out)
	return out, err
}

// ChangePassword sets the caller's password. current is empty if the caller has none.
func (c *Client) ChangePassword(ctx context.Context, current, password string) error {
	return c.postAuth(ctx, accountPath+"/password", chat.ChangePassword{CurrentPassword: current, Password: password}, nil)
}

// BeginTOTP starts to enroll an authenticator app for the caller.
func (c *Client) BeginTOTP(ctx context.Context, currentPassword string) (out chat.TOTPEnrollment, err error) {
	err = c.postAuth(ctx, accountPath+"/totp", chat.BeginTOTP{CurrentPassword: currentPassword}, &out)
	return out, err
}

// ConfirmTOTP completes the enrollment with a code from the app, and returns the recovery codes.
func (c *Client) ConfirmTOTP(ctx context.Context, code string) ([]string, error) {
	var out chat.RecoveryCodes
	err := c.postAuth(ctx, accountPath+"/totp/confirm", chat.CodeRequest{Code: code}, &out)
	return out.RecoveryCodes, err
}

const invitationsPath = adminPath + "/invitations"

// CreateInvitations invites email addresses, or creates one link. This and the following calls require
// an admin token.
func (c *Client) CreateInvitations(ctx context.Context, r chat.InvitationRequest) (out chat.CreatedInvitations, err error) {
	err = c.do(ctx, call{method: http.MethodPost, path: invitationsPath, body: r}, &out)
	return out, err
}

// Invitations returns the pending invitations, or those in any state if all is set, newest first.
func (c *Client) Invitations(ctx context.Context, all bool) ([]chat.Invitation, error) {
	out := []chat.Invitation{}
	query := url.Values{"all": {strconv.FormatBool(all)}, "limit": {strconv.Itoa(chat.PageMax)}}
	for {
		var page chat.InvitationPage
		if err := c.get(ctx, invitationsPath, query, &page); err != nil {
			return nil, err
		}
		if out = append(out, page.Invitations...); page.Next == "" {
			return out, nil
		}
		query.Set("after", page.Next)
	}
}

// ResendInvitation replaces an invitation's link, and sends its email again.
func (c *Client) ResendInvitation(ctx context.Context, id string) (out chat.Invitation, err error) {
	err = c.do(ctx, call{method: http.MethodPost, path: invitationsPath + "/" + url.PathEscape(id) + "/resend"}, &out)
	return out, err
}

// RevokeInvitation makes an invitation's link stop working.
func (c *Client) RevokeInvitation(ctx context.Context, id string) error {
	return c.do(ctx, call{method: http.MethodDelete, path: invitationsPath + "/" + url.PathEscape(id), idempotent: true}, nil)
}

// CreatePasswordReset creates a password reset link for a user, and optionally sends it by email.
func (c *Client) CreatePasswordReset(ctx context.Context, u topology.UserID, sendEmail bool) (out chat.ResetLink, err error) {
	path := adminPath + "/users/" + url.PathEscape(string(u)) + "/password_reset"
	err = c.do(ctx, call{method: http.MethodPost, path: path, body: chat.AdminResetRequest{SendEmail: sendEmail}}, &out)
	return out, err
}

// ResetSecondFactor removes a user's second factor and ends the user's sessions.
func (c *Client) ResetSecondFactor(ctx context.Context, u topology.UserID) error {
	return c.do(ctx, call{method: http.MethodDelete, path: adminPath + "/users/" + url.PathEscape(string(u)) + "/second_factor", idempotent: true}, nil)
}

const signInPolicyPath = adminPath + "/sign_in_policy"

// SignInPolicy returns the workspace's sign-in policy.
func (c *Client) SignInPolicy(ctx context.Context) (out chat.SignInPolicy, err error) {
	err = c.get(ctx, signInPolicyPath, nil, &out)
	return out, err
}

// SetSignInPolicy sets the sign-in policy and ends the sessions that do not meet it. A dry run only
// counts them. An admin can change the maximum session age; the other rules require an owner or a service token.
func (c *Client) SetSignInPolicy(ctx context.Context, policy chat.SignInPolicy, dryRun bool) (out chat.PolicyResult, err error) {
	query := url.Values{"dry_run": {strconv.FormatBool(dryRun)}}
	err = c.do(ctx, call{method: http.MethodPut, path: signInPolicyPath, query: query, body: policy, idempotent: true}, &out)
	return out, err
}

// InvitationURL returns the URL of an invitation's token at this client's edge.
func (c *Client) InvitationURL(token string) string {
	return c.base.String() + chat.InvitationFragment + token
}

// ResetURL returns the URL of a password reset token at this client's edge.
func (c *Client) ResetURL(token string) string { return c.base.String() + chat.ResetFragment + token }
