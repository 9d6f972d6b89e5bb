package chat

import "parley/internal/topology"

// AuthPrefix starts the routes that need no credential. {workspace} is a slug or an ID. A route that
// hashes a password responds with 503 and Retry-After while the hashing queue is full; the client
// should retry. Too many failed attempts result in 429 with Retry-After.
//
//	GET  /api/v1/auth                                 → AuthInfo of the only workspace; 404 unless there is exactly one
//	GET  /api/v1/auth/{workspace}                     → AuthInfo
//	POST /api/v1/auth/{workspace}/password            PasswordSignIn → AuthResult
//	POST /api/v1/auth/{workspace}/second_factor       SecondFactorSignIn → AuthResult
//	POST /api/v1/auth/{workspace}/invitation/preview  TokenRequest → InvitationPreview
//	POST /api/v1/auth/{workspace}/invitation/accept   AcceptInvitation → AuthResult
//	POST /api/v1/auth/{workspace}/reset/request       ResetMailRequest → 204
//	POST /api/v1/auth/{workspace}/reset/preview       TokenRequest → ResetPreview
//	POST /api/v1/auth/{workspace}/reset/complete      ResetPassword → AuthResult
const AuthPrefix = "/api/v1/auth"

// An invitation or reset URL is an edge's URL, one of these fragments and a token. A token has the
// form WORKSPACE_ID.SECRET.
const (
	InvitationFragment = "/#invite="
	ResetFragment      = "/#reset="
	ConfirmFragment    = "/#confirm=" // the token is followed by &email= and the address
)

// Length limits of a password, in characters after Unicode normalization.
const (
	PasswordRunesMin = 15
	PasswordRunesMax = 256
)

// AuthInfo tells the sign-in page which methods a workspace offers.
type AuthInfo struct {
	Workspace SessionWorkspace `json:"workspace"`
	Policy    SignInPolicy     `json:"policy"`
	SSO       bool             `json:"sso" doc:"true if single sign-on is configured"`
	SSOLabel  string           `json:"sso_label,omitempty" doc:"name of the identity provider"`
	LDAP      bool             `json:"ldap,omitempty" doc:"true if the password form also accepts the accounts of an LDAP server"`
	Mail      bool             `json:"mail" doc:"true if the server can send invitations and password resets by email"`
	Locked    bool             `json:"locked,omitempty" doc:"true after a forced failover or a restore, until an admin unlocks the workspace; only sign-in links work meanwhile"`
}

// PasswordSignIn is a request to sign in with a password. Wrong credentials result in 401, and a
// correct password that the policy does not allow in 403.
type PasswordSignIn struct {
	Login    string `json:"login" maxLength:"320" doc:"email address or user name, in any letter case"`
	Password string `json:"password"`
}

// Values of AuthResult.Next.
const (
	NextSecondFactor = "second_factor"        // send a TOTP or recovery code with the challenge
	NextEnroll       = "enroll_second_factor" // show TOTP, then send its first code with the challenge
)

// AuthResult is the outcome of a sign-in step. It has either Link, or Next and Challenge.
type AuthResult struct {
	Link          string          `json:"link,omitempty" doc:"single-use sign-in link for POST /api/v1/sessions; valid for 10 minutes"`
	Next          string          `json:"next,omitempty" enum:"second_factor,enroll_second_factor"`
	Challenge     string          `json:"challenge,omitempty" doc:"identifies this sign-in in the second_factor request; valid for 15 minutes"`
	TOTP          *TOTPEnrollment `json:"totp,omitempty" doc:"set if next is enroll_second_factor"`
	RecoveryCodes []string        `json:"recovery_codes,omitempty" doc:"set after an enrollment; they are shown only once"`
}

// SecondFactorSignIn completes a sign-in. A wrong code results in 400 with field code, and an
// expired challenge in 401.
type SecondFactorSignIn struct {
	Challenge string `json:"challenge"`
	Code      string `json:"code" doc:"TOTP code or recovery code; spaces, hyphens and letter case are ignored"`
}

// TokenRequest names an invitation or a password reset.
type TokenRequest struct {
	Token string `json:"token" doc:"the token, or the whole URL that contains it"`
}

// ResetMailRequest asks for an email with a link. For a password reset, the response is the same for every address.
type ResetMailRequest struct {
	Email string `json:"email" maxLength:"320"`
}

// ResetPreview describes a valid password reset link. Any other link results in 404.
type ResetPreview struct {
	Workspace SessionWorkspace `json:"workspace"`
	Name      string           `json:"name"`
	Email     string           `json:"email,omitempty"`
	ExpiresTS Timestamp        `json:"expires_ts" format:"date-time"`
}

// ResetPassword sets a password with a reset link, and ends all of the user's sessions.
type ResetPassword struct {
	Token    string `json:"token"`
	Password string `json:"password"`
}

// Account describes how a user signs in. The routes for the caller's own account are:
//
//	GET  /api/v1/account                 → OwnAccount
//	POST /api/v1/account/password        ChangePassword → 204; ends the other sessions
//	POST /api/v1/account/totp            BeginTOTP → TOTPEnrollment
//	POST /api/v1/account/totp/confirm    CodeRequest → RecoveryCodes; ends the other sessions
//	POST /api/v1/account/totp/disable    CodeRequest → 204
//	POST /api/v1/account/recovery_codes  CodeRequest → RecoveryCodes; replaces the earlier codes
//	POST /api/v1/account/email/send      ResetMailRequest → 204; sends a confirmation link
//	POST /api/v1/account/email/confirm   ConfirmEmail → 204
//	POST /api/v1/account/sso_link        BeginTOTP → SSOLink
//
// A wrong password or code results in 400 with its field. The routes for admins follow. Only an
// owner can reset another admin or an owner, or change the policy.
//
//	GET    /api/v1/admin/accounts?after=&limit=          → AccountPage, sorted by user ID
//	POST   /api/v1/admin/users/{user_id}/password_reset  AdminResetRequest → ResetLink
//	DELETE /api/v1/admin/users/{user_id}/second_factor   → 204; ends the user's sessions
//	GET    /api/v1/admin/sign_in_policy                  → SignInPolicy
//	PUT    /api/v1/admin/sign_in_policy?dry_run=         SignInPolicy → PolicyResult
type Account struct {
	UserID            topology.UserID `json:"user_id"`
	Email             string          `json:"email,omitempty"`
	HasPassword       bool            `json:"has_password"`
	SecondFactor      bool            `json:"second_factor"`
	RecoveryCodesLeft int             `json:"recovery_codes_left"`
	HasSSO            bool            `json:"has_sso" doc:"true if the user is linked to an account at an identity provider"`
	HasLDAP           bool            `json:"has_ldap,omitempty" doc:"true if the user signs in through the LDAP server; only an owner can then also have a local password"`
	Emails            []AccountEmail  `json:"emails,omitempty" doc:"all of the user's addresses; the first is email"`
}

// AccountEmail is an address of a user.
type AccountEmail struct {
	Email     string `json:"email"`
	Confirmed bool   `json:"confirmed" doc:"only a confirmed address receives message text and password resets"`
}

// ConfirmEmail confirms an address of the caller with the link that was sent to it.
type ConfirmEmail struct {
	Token string `json:"token" maxLength:"320"`
	Email string `json:"email" maxLength:"320"`
}

// SSOLink allows linking the caller to an account at the identity provider.
type SSOLink struct {
	Token string `json:"token" doc:"pass it as link_token when finishing a single sign-on; valid once, for 15 minutes"`
}

// OwnAccount is the caller's account and the policy that applies to it.
type OwnAccount struct {
	Account

	Policy SignInPolicy `json:"policy"`
}

// AccountPage is a page of accounts. It omits bots.
type AccountPage struct {
	Accounts []Account `json:"accounts"`
	Next     string    `json:"next,omitempty"`
	HasMore  bool      `json:"has_more"`
}

// ChangePassword sets or changes the caller's password.
type ChangePassword struct {
	CurrentPassword string `json:"current_password,omitempty" doc:"required if the user has a password"`
	Password        string `json:"password"`
}

// BeginTOTP starts the enrollment of an authenticator app, or the linking of an identity.
type BeginTOTP struct {
	CurrentPassword string `json:"current_password,omitempty" doc:"required if the user has a password"`
}

// TOTPEnrollment is a new TOTP secret. It takes effect when the user confirms it with a code.
type TOTPEnrollment struct {
	Secret string `json:"secret" doc:"base32, for manual entry"`
	URI    string `json:"uri" doc:"otpauth: URI"`
	QRCode string `json:"qr_code" doc:"the URI as a PNG image in a data: URL"`
}

// CodeRequest carries a TOTP code or a recovery code.
type CodeRequest struct {
	Code string `json:"code"`
}

// RecoveryCodes are single-use replacements for a TOTP code. They are shown only once.
type RecoveryCodes struct {
	RecoveryCodes []string `json:"recovery_codes"`
}

// AdminResetRequest asks for a password reset link for another user.
type AdminResetRequest struct {
	SendEmail bool `json:"send_email,omitempty" doc:"also send the link to the user's email address"`
}

// ResetLink is a single-use password reset link.
type ResetLink struct {
	Token     string    `json:"token" doc:"append it to an edge's URL and /#reset="`
	URL       string    `json:"url,omitempty" doc:"set if the cell knows its public URL"`
	ExpiresTS Timestamp `json:"expires_ts" format:"date-time"`
	Email     string    `json:"email,omitempty" doc:"the address to which the link is being sent"`
}

// SignInPolicy restricts how the users of a workspace sign in.
type SignInPolicy struct {
	RequireSSO          bool `json:"require_sso" doc:"only owners can sign in with a password"`
	RequireSecondFactor bool `json:"require_second_factor" doc:"a sign-in with a password also needs a TOTP code; users enroll at their next sign-in"`

	MaxSessionAgeSeconds *int64 `json:"max_session_age_seconds,omitempty" doc:"a session ends this long after its sign-in, from 60 s to 365 days; 0 selects the default, and a request without the field keeps it"`
}

// PolicyResult is the response to a change of the sign-in policy.
type PolicyResult struct {
	SignInPolicy

	SessionsEnded int `json:"sessions_ended" doc:"sessions that did not meet the policy; in a dry run, those that would end"`
}
