package scaling_test

import (
	"net/url"
	"path/filepath"
	"regexp"
	"time"

	"github.com/pquerna/otp/totp"

	"parley/cell/feature/notify/mail/mailtest"
	"parley/cell/feature/sso/ssotest"
	"parley/internal/testkit/testutil"
	"parley/internal/wire/chat"
)

const password = "correct horse battery"

// accountSteps sign users in, and provision them.
func accountSteps() []step {
	const (
		terminalSecret = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
		signIn         = `{"login":"invited","password":"` + password + `"}`
		ssoSettings    = `{"issuer":"{issuer}","client_id":"` + ssotest.ClientID + `","client_secret":"` + ssotest.ClientSecret + `"}`
	)
	return []step{
		route("admin-resend-invitation", "owner").save("invitation_token", "token"),
		route("preview-invitation", anonymous).body(`{"token":"{invitation_token}"}`),
		route("accept-invitation", anonymous).body(`{"token":"{invitation_token}","name":"invited","password":"` + password + `"}`),
		route("sign-in-with-password", anonymous).body(signIn).save("link", "link"),
		route("look-at-link", anonymous).body(`{"link":"{link}"}`),
		route("create-session", anonymous).body(`{"link":"{link}"}`),
		route("create-session-key", "invited").after(startSession),
		route("begin-totp", "invited").body(`{"current_password":"`+password+`"}`).save("totp_secret", "secret"),
		route("confirm-totp", "invited").after(computeTOTP).body(`{"code":"{code}"}`).save("code", "recovery_codes.0"),
		route("replace-recovery-codes", "invited").body(`{"code":"{code}"}`).
			save("code", "recovery_codes.0").save("last_code", "recovery_codes.1"),
		route("sign-in-with-password", anonymous).named("with a second factor").body(signIn).save("challenge", "challenge"),
		route("sign-in-with-second-factor", anonymous).body(`{"challenge":"{challenge}","code":"{code}"}`),
		route("disable-totp", "invited").body(`{"code":"{last_code}"}`),
		route("change-password", "invited").body(`{"current_password":"` + password + `","password":"another ` + password + `"}`),
		route("approve-terminal", "invited").body(`{"code":"` + chat.TerminalCode(terminalSecret) + `"}`),
		route("poll-terminal", anonymous).body(`{"secret":"` + terminalSecret + `"}`),
		route("set-user-email", "owner").with("user_id", "{invited}").body(`{"email":"changed@example.com"}`),
		route("send-email-confirmation", "invited").body(`{"email":"changed@example.com"}`),
		route("confirm-email", "invited").after(readConfirmation).body(`{"email":"changed@example.com","token":"{confirmation}"}`),
		route("end-session", "invited"),
		route("request-password-reset", anonymous).body(`{"email":"changed@example.com"}`),
		route("admin-reset-password", "owner").with("user_id", "{invited}").save("reset_token", "token"),
		route("preview-password-reset", anonymous).body(`{"token":"{reset_token}"}`),
		route("complete-password-reset", anonymous).body(`{"token":"{reset_token}","password":"a third ` + password + `"}`),
		route("admin-reset-second-factor", "owner").with("user_id", "{invited}"),
		route("admin-create-invitations", "owner").named("to revoke").save("invitation_id", "invitations.0.id"),
		route("admin-revoke-invitation", "owner"),
		route("admin-set-sign-in-policy", "owner").
			body(`{"require_sso":false,"require_second_factor":false,"max_session_age_seconds":86400}`),

		route("put-sso", "owner").params("origin={url}").body(ssoSettings),
		route("start-sso", anonymous).body(`{"origin":"{url}"}`).save("authorization", "url").save("flow", "flow"),
		route("finish-sso", anonymous).after(authorize).body(`{"flow":"{flow}","callback":"{callback}"}`),
		route("unlink-sso", "owner").with("user_id", "{colleague-3}"),
		command("sso set", "--issuer {issuer} --client-id "+ssotest.ClientID+" --client-secret "+ssotest.ClientSecret),
		command("sso unlink", "colleague-3"),
		command("sso remove", ""),
		route("delete-sso", "owner"),

		// The address is that of the test's own provider, and no step connects to it.
		route("put-ldap", "owner").after(defineLDAP).
			body(`{"url":"{ldap}","bind_dn":"cn=a","bind_password":"b","user_base_dn":"dc=c","enabled":false}`),
		route("unlink-ldap", "owner"),
		route("unlink-all-ldap", "owner"),
		command("ldap unlink", "light"),
		command("ldap remove", ""),
		route("delete-ldap", "owner"),

		scim("PATCH", "/Users/{provisioned}").body(`{"Operations":[{"op":"replace","path":"title","value":"Chef"}]}`),
		scim("PUT", "/Users/{provisioned}").body(`{"userName":"provisioned","externalId":"entry-1","active":true}`),
		scim("PATCH", "/Groups/{scim_group}").body(`{"Operations":[{"op":"add","path":"members","value":[{"value":"{light}"}]}]}`),
		route("link-account", "owner").body(`{"user_id":"{spare}","entry":"entry-1","dry_run":true}`),
		command("directory link", "spare entry-1"),
		route("separate-account", "owner").body(`{"user_id":"{spare}"}`),
		command("directory separate", "spare"),
		scim("POST", "/Users").named("like another colleague").body(`{"userName":"colleague-5","externalId":"entry-2"}`).
			save("provisioned", "id"),
		scim("POST", "/Users").named("like a colleague").body(`{"userName":"colleague-4","externalId":"entry-3"}`),
		command("directory review", "").save("doubt", "doubts.0.id").save("other_doubt", "doubts.1.id"),
		route("dismiss-review-item", "owner").body(`{"id":"{doubt}"}`),
		command("directory dismiss", "{other_doubt}"),
		scim("DELETE", "/Groups/{scim_group}"),
		scim("DELETE", "/Users/{provisioned}"),
		route("revoke-scim-token", "owner"),
		route("admin-invite-all", "owner"),
	}
}

// startSession signs the invited user in, and keeps the session's token for the next steps.
func startSession(s *site) {
	c := s.client("")
	defer c.Close()
	signedIn, err := c.SignInWithPassword(s.t.Context(), slug, "invited", password)
	testutil.Must(s.t, err)
	session, token, err := c.CreateSession(s.t.Context(), signedIn.Link, "test")
	testutil.Must(s.t, err)
	s.vars["session_id"], s.vars["invited"], s.vars["invited_token"] = session.ID, string(session.User.ID), token
}

func computeTOTP(s *site) {
	code, err := totp.GenerateCode(s.vars["totp_secret"], time.Now())
	testutil.Must(s.t, err)
	s.vars["code"] = code
}

func readConfirmation(s *site) {
	link := regexp.MustCompile(chat.ConfirmFragment + `([^&\s]+)`)
	testutil.Eventually(s.t, "the confirmation has arrived", func() bool {
		emails, _ := mailtest.ReadFolder(filepath.Join(s.dir, "mail")) // fails while a file is incomplete
		for _, email := range emails {
			if match := link.FindStringSubmatch(email.Text); match != nil && email.To.Address == "changed@example.com" {
				s.vars["confirmation"] = match[1]
			}
		}
		return s.vars["confirmation"] != ""
	})
}

func authorize(s *site) {
	s.vars["callback"] = s.provider.Authorize(s.vars["authorization"], ssotest.User("subject", "colleague-3@example.com"), nil)
}

func defineLDAP(s *site) {
	u, err := url.Parse(s.provider.URL)
	testutil.Must(s.t, err)
	s.vars["ldap"] = "ldaps://" + u.Host
}
