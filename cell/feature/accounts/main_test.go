package accounts_test

import (
	"context"
	"crypto/rand"
	"errors"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pquerna/otp/totp"

	"parley/cell/celltest"
	"parley/cell/directory"
	"parley/cell/feature/accounts"
	"parley/cell/feature/notify/mail"
	"parley/cell/feature/notify/push"
	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/testkit/testutil"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

func TestMain(m *testing.M) { testutil.VerifyNoLeaks(m) }

const (
	password      = "seven maples by the harbour"
	otherPassword = "a quiet tram to the zoo"
	patience      = time.Minute
)

var (
	place    = topology.Place{Workspace: "W1", Generation: 1}
	visitor  = accounts.Caller{Place: place, Address: "192.0.2.1"}
	operator = accounts.Caller{Place: place, Owner: true}
)

func from(address string) accounts.Caller { return accounts.Caller{Place: place, Address: address} }

// fixture is a workspace on a real directory, with a clock that the test advances.
type fixture struct {
	*accounts.Service

	t       *testing.T
	ctx     context.Context //nolint:containedctx // the test's context
	dir     *directory.Cache
	cell    *celltest.Cell
	elapsed atomic.Int64
	outbox  chan mail.Message // invitations and resets
	// notices and confirmations hold the other email.
	notices, confirmations chan mail.Message
}

func newFixture(t *testing.T) *fixture {
	t.Helper()
	t.Parallel()
	f := &fixture{t: t, ctx: t.Context(), outbox: make(chan mail.Message, 1000)}
	f.notices, f.confirmations = make(chan mail.Message, 1000), make(chan mail.Message, 1000)
	c := celltest.New(t, celltest.Config{Now: f.now, Cache: directory.CacheConfig{TTL: time.Hour}})
	c.AddWorkspace(place)
	f.dir, f.cell = c.Cache, c
	f.Service = f.newService(f)
	return f
}

// newService starts another service on the same directory, as a second gateway process would.
func (f *fixture) newService(mailer accounts.Mailer) *accounts.Service {
	s := accounts.New(accounts.Config{PublicURL: "https://chat.example.com/", HashCost: accounts.HashCost{MemoryKiB: 8, Passes: 1}},
		accounts.Deps{Directory: f.dir, Mail: mailer, ReadState: f.cell.DB.ReadState(), Now: f.now})
	testutil.Run(f.t, s.Run)
	return s
}

// now advances by 1 µs per call, so that events have distinct times.
func (f *fixture) now() time.Time {
	return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(time.Duration(f.elapsed.Add(int64(time.Microsecond))))
}

func (f *fixture) advance(d time.Duration) { f.elapsed.Add(int64(d)) }

// Send implements accounts.Mailer.
func (f *fixture) Send(_ context.Context, m mail.Message) error {
	if strings.HasPrefix(m.ToAddress, "bounce@") {
		return push.Errorf(push.Permanent, "no such mailbox")
	}
	switch {
	case strings.HasPrefix(m.Subject, "Security notice"):
		f.notices <- m
	case strings.HasPrefix(m.Subject, "Confirm"):
		f.confirmations <- m
	default:
		f.outbox <- m
	}
	return nil
}

// mailedURL returns the URL in the next email, which must be for the given address.
func (f *fixture) mailedURL(to string) string {
	f.t.Helper()
	select {
	case m := <-f.outbox:
		if m.ToAddress != to {
			f.t.Fatalf("got an email to %s, want one to %s", m.ToAddress, to)
		}
		return regexp.MustCompile(`https://chat\.example\.com/#\S+`).FindString(m.Text)
	case <-time.After(patience):
		f.t.Fatalf("no email to %s", to)
		return ""
	}
}

func (f *fixture) check(err error) {
	f.t.Helper()
	testutil.Must(f.t, err)
}

// fails checks the kind of an error, and that its message contains text.
func (f *fixture) fails(err error, kind problem.Kind, text string) {
	f.t.Helper()
	if p, ok := errors.AsType[*problem.Error](err); !ok || p.Kind != kind || !strings.Contains(p.Msg, text) {
		f.t.Fatalf("err = %v, want kind %s with %q", err, kind, text)
	}
}

func errOf[T any](_ T, err error) error { return err }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (f *fixture) invite(by accounts.Caller, r chat.InvitationRequest) chat.Invitation {
	f.t.Helper()
	created, err := f.Invite(f.ctx, by, r)
	if err != nil || len(created.Invitations) != 1 {
		f.t.Fatalf("Invite = %+v, %v", created, err)
	}
	return created.Invitations[0]
}

func (f *fixture) accept(token, email string) (chat.AuthResult, error) {
	return f.Accept(f.ctx, visitor, chat.AcceptInvitation{Token: token, Email: email, Password: password})
}

// join invites NAME@example.com by email, and returns that user's first session.
func (f *fixture) join(name string, role chat.Role) accounts.Caller {
	f.t.Helper()
	f.invite(operator, chat.InvitationRequest{Emails: name + "@example.com", Role: role})
	return f.session(f.accept(f.mailedURL(name+"@example.com"), ""))
}

// imported creates a user with the address NAME@example.com and no credentials.
func (f *fixture) imported(name string, role chat.Role) topology.UserID {
	f.t.Helper()
	u := directory.User{ID: topology.UserID("U" + name), Name: name}.WithRole(role)
	f.check(errOf(f.dir.PutPeople(f.ctx, place, []directory.Person{{User: u, Email: name + "@example.com"}}, false)))
	return u.ID
}

func (f *fixture) signIn(login, password string) (chat.AuthResult, error) {
	return f.SignIn(f.ctx, visitor, chat.PasswordSignIn{Login: login, Password: password})
}

// session redeems the link of a successful sign-in.
func (f *fixture) session(r chat.AuthResult, err error) accounts.Caller {
	f.t.Helper()
	f.check(err)
	_, secret, ok := cellapi.ReadLink(r.Link)
	if !ok {
		f.t.Fatalf("no sign-in link in %+v", r)
	}
	s, err := f.dir.BeginSignIn(f.ctx, place, secret, rand.Text(), directory.SignIn{ID: ids.New(ids.SignIn)}, f.now())
	f.check(err)
	return accounts.Caller{Place: place, User: s.Person, Session: s.ID, Owner: f.user(s.Person).Owner}
}

// sessionFrom creates a session with a link from the session by, or from an operator if by is empty.
func (f *fixture) sessionFrom(u topology.UserID, by string) accounts.Caller {
	f.t.Helper()
	secret := rand.Text()
	err := f.dir.PutLink(f.ctx, place, secret, directory.Link{Person: u, Until: f.now().Add(time.Hour).UnixMicro(), From: by})
	return f.session(chat.AuthResult{Link: cellapi.Link("W1", secret)}, err)
}

func (f *fixture) user(id topology.UserID) directory.User { return must(f.dir.User(f.ctx, place, id)) }

// wantActive checks sessions as the API does, through the cache.
func (f *fixture) wantActive(want bool, sessions ...accounts.Caller) {
	f.t.Helper()
	for i, c := range sessions {
		if err := f.user(c.User).AdmitsSignIn(c.Session, f.now()); (err == nil) != want {
			f.t.Fatalf("session %d: err = %v, want active = %t", i, err, want)
		}
	}
}

// code returns the TOTP code of the next period, and advances the clock to it.
func (f *fixture) code(secret string) string {
	f.advance(30 * time.Second)
	return must(totp.GenerateCode(secret, f.now()))
}

func (f *fixture) enroll(c accounts.Caller) (secret string, recovery []string) {
	secret = must(f.BeginTOTP(f.ctx, c, password)).Secret
	return secret, must(f.ConfirmTOTP(f.ctx, c, f.code(secret)))
}

func (f *fixture) answer(challenge chat.AuthResult, code string) (chat.AuthResult, error) {
	return f.SecondFactor(f.ctx, visitor, chat.SecondFactorSignIn{Challenge: challenge.Challenge, Code: code})
}

func (f *fixture) reset(token string) (chat.AuthResult, error) {
	return f.CompleteReset(f.ctx, visitor, chat.ResetPassword{Token: token, Password: otherPassword})
}

func (f *fixture) configureSSO() {
	f.check(f.dir.PutSSOProvider(f.ctx, place, directory.SSOProvider{Issuer: "https://id.example.com", ClientID: "parley"}, ""))
}

func (f *fixture) ssoSession(u topology.UserID) accounts.Caller {
	link, err := f.IssueSSOLink(f.ctx, place, u)
	return f.session(chat.AuthResult{Link: link.Link}, err)
}

func (f *fixture) setRole(u topology.UserID, role chat.Role) {
	f.t.Helper()
	_, _, err := f.dir.SetRole(f.ctx, place, directory.RoleChange{User: u, Role: role, ByOwner: true})
	f.check(err)
}
