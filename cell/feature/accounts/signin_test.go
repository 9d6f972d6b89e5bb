package accounts_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"image/png"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/accounts"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

func TestSignIn_AcceptsAnySpelling(t *testing.T) {
	f := newFixture(t)
	ann := f.join("ann", chat.RoleMember)
	f.check(f.ChangePassword(f.ctx, ann, chat.ChangePassword{CurrentPassword: password, Password: "cre\u0300me bru\u0302le\u0301e for \uff12 guests"}))
	for _, login := range []string{"ann@example.com", " Ann@EXAMPLE.com ", "ANN", "@ann"} {
		if got := f.session(f.signIn(login, "crème brûlée for 2 guests")); got.User != ann.User {
			t.Errorf("%q signed in as %s", login, got.User)
		}
	}
}

func TestSignIn_A2_FailuresLookTheSame(t *testing.T) {
	f := newFixture(t)
	f.join("ann", chat.RoleMember)
	f.imported("bob", chat.RoleMember)
	f.check(errOf(f.dir.PutStanding(f.ctx, place, f.join("cid", chat.RoleMember).User, directory.Deactivate, f.now())))
	responses := func(login string) string {
		var all strings.Builder
		for range 11 {
			fmt.Fprintln(&all, errOf(f.signIn(login, "")))
		}
		return all.String()
	}
	want := responses("ann@example.com")
	if strings.Count(want, "unauthentic") != 10 || !strings.Contains(want, "try again in 15 min") {
		t.Fatalf("responses to wrong passwords:\n%s", want)
	}
	for _, login := range []string{"bob@example.com", "cid@example.com", "unknown@example.com", "a\x00b", ""} {
		if got := responses(login); got != want {
			t.Errorf("responses for %q:\n%s\nwant:\n%s", login, got, want)
		}
	}
	f.advance(15 * time.Minute)
	f.fails(errOf(f.signIn("cid@example.com", password)), problem.Denied, "deactivated")
}

func TestLimits_A1_HoldAcrossGateways(t *testing.T) {
	f := newFixture(t)
	f.join("ann", chat.RoleMember)
	var judged atomic.Int32
	var wg sync.WaitGroup
	for range 4 {
		gateway := f.newService(nil)
		for n := range 8 {
			wg.Go(func() { // all addresses are in one /64
				_, err := gateway.SignIn(f.ctx, from(fmt.Sprintf("2001:db8::%d", n)), chat.PasswordSignIn{Login: "Ann@example.com", Password: "wrong"})
				if problem.Is(err, problem.Unauthentic) {
					judged.Add(1)
				}
			})
		}
	}
	wg.Wait()
	if judged.Load() != 10 {
		t.Errorf("%d concurrent guesses were judged, want 10", judged.Load())
	}
	right := chat.PasswordSignIn{Login: "ann@example.com", Password: password}
	f.fails(errOf(f.SignIn(f.ctx, from("2001:db8::99"), right)), problem.Exhausted, "too many")
	f.session(f.SignIn(f.ctx, visitor, right)) // another address is not locked out

	for n := range 40 {
		_, err := f.SignIn(f.ctx, from(fmt.Sprintf("198.51.100.%d", n)), chat.PasswordSignIn{Login: right.Login, Password: "wrong"})
		f.fails(err, problem.Unauthentic, "wrong")
	}
	f.fails(errOf(f.SignIn(f.ctx, visitor, right)), problem.Exhausted, "60 min")
	f.check(f.RequestReset(f.ctx, visitor, right.Login))
	f.session(f.reset(f.mailedURL(right.Login)))
	f.session(f.signIn(right.Login, otherPassword)) // the reset lifted the lockout
}

func TestLimits_PerAddress(t *testing.T) {
	f := newFixture(t)
	for n := range 300 {
		f.fails(errOf(f.signIn(fmt.Sprint("user", n), "wrong")), problem.Unauthentic, "wrong")
	}
	f.fails(errOf(f.signIn("another", "wrong")), problem.Exhausted, "too many")
	f.fails(errOf(f.SignIn(f.ctx, from("192.0.2.2"), chat.PasswordSignIn{Login: "another"})), problem.Unauthentic, "wrong")
}

func TestChangePassword(t *testing.T) {
	f := newFixture(t)
	here := f.sessionFrom(f.imported("ann", chat.RoleMember), "")
	f.fails(f.ChangePassword(f.ctx, here, chat.ChangePassword{Password: "ann@example.com!"}), problem.Invalid, "easy to guess")
	f.check(f.ChangePassword(f.ctx, here, chat.ChangePassword{Password: password})) // the first one needs no current password
	elsewhere, reset := f.session(f.signIn("ann", password)), must(f.CreateReset(f.ctx, operator, here.User, false))
	f.fails(f.ChangePassword(f.ctx, here, chat.ChangePassword{Password: otherPassword}), problem.Invalid, "current_password")
	f.wantActive(true, elsewhere)

	f.check(f.ChangePassword(f.ctx, here, chat.ChangePassword{CurrentPassword: password, Password: otherPassword}))
	f.wantActive(true, here)
	f.wantActive(false, elsewhere)
	f.fails(errOf(f.signIn("ann", password)), problem.Unauthentic, "wrong")
	f.fails(errOf(f.reset(reset.Token)), problem.NotFound, "expired")
	for range 10 {
		f.fails(errOf(f.BeginTOTP(f.ctx, here, "wrong")), problem.Invalid, "current_password")
	}
	f.fails(errOf(f.BeginTOTP(f.ctx, here, otherPassword)), problem.Exhausted, "too many")
}

func TestSecondFactor(t *testing.T) {
	f := newFixture(t)
	ann := f.join("ann", chat.RoleMember)
	earlier := f.session(f.signIn("ann", password))
	enrollment := must(f.BeginTOTP(f.ctx, ann, password))
	image := must(png.Decode(base64.NewDecoder(base64.StdEncoding, strings.NewReader(strings.TrimPrefix(enrollment.QRCode, "data:image/png;base64,")))))
	if r, _, _, _ := image.At(0, 0).RGBA(); r != 0xffff || !strings.Contains(enrollment.URI, "secret="+enrollment.Secret) {
		t.Errorf("the QR code has no white margin, or %s lacks the secret", enrollment.URI)
	}
	f.fails(errOf(f.ConfirmTOTP(f.ctx, ann, "abcdef")), problem.Invalid, "code")
	f.session(f.signIn("ann", password)) // not in effect yet
	first := f.code(enrollment.Secret)
	recovery := must(f.ConfirmTOTP(f.ctx, ann, first))
	f.wantActive(false, earlier)

	challenge := must(f.signIn("ann", password))
	if challenge.Link != "" || challenge.Next != chat.NextSecondFactor {
		t.Fatalf("after the password: %+v", challenge)
	}
	f.fails(errOf(f.answer(challenge, first)), problem.Invalid, "already used")
	next := f.code(enrollment.Secret)
	f.session(f.answer(challenge, next[:3]+" "+next[3:]))
	f.fails(errOf(f.answer(challenge, f.code(enrollment.Secret))), problem.Unauthentic, "expired")

	f.session(f.answer(must(f.signIn("ann", password)), strings.ToUpper(recovery[0])))
	challenge = must(f.signIn("ann", password))
	f.fails(errOf(f.answer(challenge, recovery[0])), problem.Invalid, "this recovery code is wrong or was already used")
	if left := must(f.OwnAccount(f.ctx, ann)).RecoveryCodesLeft; left != 9 {
		t.Errorf("%d recovery codes are left, want 9", left)
	}
	replaced := must(f.ReplaceRecoveryCodes(f.ctx, ann, recovery[1]))
	f.fails(f.DisableTOTP(f.ctx, ann, recovery[2]), problem.Invalid, "code")
	f.advance(15 * time.Minute)
	f.fails(errOf(f.answer(challenge, replaced[0])), problem.Unauthentic, "expired")
	f.check(f.DisableTOTP(f.ctx, ann, replaced[0]))
	f.session(f.signIn("ann", password))
}

func TestSecondFactor_LimitAndAdminReset(t *testing.T) {
	f := newFixture(t)
	ann, admin := f.join("ann", chat.RoleMember), f.join("root", chat.RoleAdmin)
	secret, _ := f.enroll(ann)
	for range 10 { // a new challenge does not bring new attempts
		f.fails(errOf(f.answer(must(f.signIn("ann", password)), "abcdef")), problem.Invalid, "wrong")
	}
	challenge := must(f.signIn("ann", password))
	f.fails(errOf(f.answer(challenge, f.code(secret))), problem.Exhausted, "too many wrong codes")
	f.check(f.ResetSecondFactor(f.ctx, admin, ann.User))
	f.wantActive(false, ann)
	f.fails(errOf(f.answer(challenge, "")), problem.Unauthentic, "expired")
	f.enroll(f.session(f.signIn("ann", password)))
}

func TestReset_ByEmail(t *testing.T) {
	f := newFixture(t)
	ann := f.join("ann", chat.RoleMember)
	secret, _ := f.enroll(ann)
	f.imported("former", chat.RoleMember)
	for _, email := range []string{"unknown@example.com", "former@example.com", "ANN@example.com"} {
		for range 3 {
			f.check(f.RequestReset(f.ctx, visitor, email))
		}
		f.fails(f.RequestReset(f.ctx, from("192.0.2.2"), email), problem.Exhausted, "too many password reset requests")
	}
	first, second := f.mailedURL("ann@example.com"), f.mailedURL("ann@example.com") // no email preceded them
	f.fails(errOf(f.CompleteReset(f.ctx, visitor, chat.ResetPassword{Token: first, Password: "short"})), problem.Invalid, "at least 15")
	f.wantActive(true, ann)
	challenge := must(f.reset("<" + first + ">."))
	if challenge.Link != "" {
		t.Fatal("the reset bypassed the second factor")
	}
	f.wantActive(false, ann)
	f.session(f.answer(challenge, f.code(secret)))
	f.fails(errOf(f.reset(first)), problem.NotFound, "already used")
	f.fails(errOf(f.reset(second)), problem.NotFound, "already used")
	f.fails(f.newService(nil).RequestReset(f.ctx, visitor, "ann@example.com"), problem.Conflict, "cannot send email")
}

func TestReset_LinkStopsWorking(t *testing.T) {
	f := newFixture(t)
	for name, event := range map[string]func(u accounts.Caller) error{
		"expiry": func(accounts.Caller) error { f.advance(time.Hour); return nil },
		"email":  func(u accounts.Caller) error { return f.dir.SetEmailAddress(f.ctx, place, u.User, "new@example.com") },
		"revocation": func(u accounts.Caller) error {
			return errOf(f.dir.PutStanding(f.ctx, place, u.User, directory.SignOut, f.now()))
		},
	} {
		u := f.join(name, chat.RoleMember)
		f.check(f.RequestReset(f.ctx, visitor, name+"@example.com"))
		url := f.mailedURL(name + "@example.com")
		f.check(errOf(f.PreviewReset(f.ctx, place, url)))
		f.check(event(u))
		f.fails(errOf(f.reset(url)), problem.NotFound, "request a new one")
	}
}

func TestSecretsAreNotStored(t *testing.T) {
	f := newFixture(t)
	ann := f.join("ann", chat.RoleMember)
	_, recovery := f.enroll(ann)
	f.fails(errOf(f.signIn(otherPassword, "typed in the wrong field")), problem.Unauthentic, "wrong")
	secrets := []string{
		password, otherPassword, recovery[0], strings.ReplaceAll(recovery[0], "-", ""), must(f.signIn("ann", password)).Challenge,
		must(f.CreateReset(f.ctx, operator, ann.User, false)).Token, f.invite(operator, chat.InvitationRequest{}).Token,
	}
	var dump strings.Builder
	for _, table := range directory.CopiedTables() {
		dump.WriteString(strings.ToLower(string(must(json.Marshal(must(f.dir.Table(f.ctx, place, table, nil, 1000)))))))
	}
	for _, secret := range secrets {
		if strings.Contains(dump.String(), strings.ToLower(strings.TrimPrefix(secret, "W1."))) {
			t.Errorf("%q is stored", secret)
		}
	}
	for _, want := range []string{"$argon2id$", "invitation.create", "invitation.accept", "user.sign_in", "second_factor.enable", "password.create_reset_link"} {
		if !strings.Contains(dump.String(), want) {
			t.Errorf("%q is not stored", want)
		}
	}
}

func TestLimits_SpellingsShareACounter(t *testing.T) {
	f := newFixture(t)
	for n := range 10 {
		f.fails(errOf(f.signIn("@"+strings.Repeat(" ", n)+"Ann", "wrong")), problem.Unauthentic, "wrong")
	}
	f.fails(errOf(f.signIn("ann", "wrong")), problem.Exhausted, "too many")
}

func TestEndedSession_CreatesNoCredential(t *testing.T) {
	f := newFixture(t)
	u := f.imported("ann", chat.RoleMember)
	signedOut := f.sessionFrom(u, "")
	f.check(errOf(f.dir.PutStanding(f.ctx, place, u, directory.SignOut, f.now())))
	revoked := f.sessionFrom(u, "")
	f.session(f.reset(must(f.CreateReset(f.ctx, operator, u, false)).Token))
	for _, c := range []accounts.Caller{signedOut, revoked} {
		link := directory.Link{Person: u, Until: f.now().Add(time.Hour).UnixMicro(), From: c.Session}
		f.fails(f.dir.PutLink(f.ctx, place, "secret", link), problem.Unauthentic, "signed out")
		f.fails(f.dir.ApproveTerminal(f.ctx, place, "code", link), problem.Unauthentic, "signed out")
		f.fails(f.ChangePassword(f.ctx, c, chat.ChangePassword{CurrentPassword: otherPassword, Password: password}), problem.Unauthentic, "signed out")
	}
}
