package accounts_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/accounts"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func TestInvitation_ReturnsAnErrorPerState(t *testing.T) {
	f := newFixture(t)
	used, revoked := f.invite(operator, chat.InvitationRequest{}), f.invite(operator, chat.InvitationRequest{Reusable: true})
	expired := f.invite(operator, chat.InvitationRequest{TTLSeconds: 60})
	f.session(f.accept(used.URL, "ann@example.com"))
	f.check(f.Revoke(f.ctx, operator, revoked.ID))
	f.check(f.Revoke(f.ctx, operator, revoked.ID))
	f.advance(time.Minute)
	for state, v := range map[string]chat.Invitation{"used": used, "revoked": revoked, "expired": expired} {
		f.fails(errOf(f.accept(v.Token, "bob@example.com")), problem.Conflict, state)
		if got := must(f.PreviewInvitation(f.ctx, place, v.Token)); got.State != state || got.Role != "" {
			t.Errorf("preview of a %s invitation: %+v", state, got)
		}
	}
	if pending, all := must(f.Invitations(f.ctx, place, false, "", 10)), must(f.Invitations(f.ctx, place, true, "", 2)); len(pending.Invitations) != 0 || all.Next != revoked.ID {
		t.Errorf("pending: %+v; first page of all: %+v", pending, all)
	}
	f.fails(errOf(f.Resend(f.ctx, operator, used.ID)), problem.Conflict, "used")
	f.fails(errOf(f.Resend(f.ctx, operator, revoked.ID)), problem.Conflict, "revoked")
	renewed := must(f.Resend(f.ctx, operator, expired.ID))
	f.fails(errOf(f.accept(expired.Token, "bob@example.com")), problem.NotFound, "replaced")
	f.session(f.accept(renewed.Token, "bob@example.com"))
}

func TestInvitation_IsUsedOnceUnderConcurrency(t *testing.T) {
	f := newFixture(t)
	for reusable, want := range map[bool]int32{false: 1, true: 8} {
		v := f.invite(operator, chat.InvitationRequest{Reusable: reusable})
		var joined atomic.Int32
		var wg sync.WaitGroup
		for n := range 8 {
			wg.Go(func() { // the user names collide
				if _, err := f.accept(v.Token, fmt.Sprintf("sam@%t%d.example", reusable, n)); err == nil {
					joined.Add(1)
				}
			})
		}
		if wg.Wait(); joined.Load() != want {
			t.Errorf("reusable = %t: %d users joined, want %d", reusable, joined.Load(), want)
		}
	}
}

func TestInvitation_ByEmail(t *testing.T) {
	f := newFixture(t)
	f.join("ann", chat.RoleMember)
	bob := f.imported("bob", chat.RoleMember)
	f.check(errOf(f.dir.PutStanding(f.ctx, place, f.imported("gone", chat.RoleMember), directory.Deactivate, f.now())))
	created := must(f.Invite(f.ctx, operator, chat.InvitationRequest{Role: chat.RoleAdmin, Emails: "ANN@example.com, Bob <Bob@Example.com>; gone@example.com\nbounce@example.com cid@example.com"}))
	if want := []chat.SkippedEmail{{Email: "ann@example.com", Reason: chat.SkipMember}, {Email: "gone@example.com", Reason: chat.SkipDeactivated}}; !slices.Equal(created.Skipped, want) {
		t.Errorf("skipped %v, want %v", created.Skipped, want)
	}
	if got := f.session(f.accept(f.mailedURL("bob@example.com"), "")); got.User != bob || f.user(bob).Admin || created.Invitations[0].Role != chat.RoleMember {
		t.Errorf("bob did not claim his account with its role: %+v", f.user(got.User))
	}
	replaced := f.mailedURL("cid@example.com")
	for deadline := time.Now().Add(patience); ; runtime.Gosched() {
		list := must(f.Invitations(f.ctx, place, false, "", 10)).Invitations
		// The IDs of one millisecond have a random order.
		slices.SortFunc(list, func(a, b chat.Invitation) int { return strings.Compare(b.Email, a.Email) })
		if list[0].Mail == chat.MailSent && list[1].Mail == chat.MailFailed {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("delivery states: %+v", list)
		}
	}
	withoutMail := must(f.newService(nil).Invite(f.ctx, operator, chat.InvitationRequest{Emails: "cid@example.com"})).Invitations[0]
	f.fails(errOf(f.accept(replaced, "")), problem.Conflict, "revoked")
	f.fails(errOf(f.accept(withoutMail.URL, "other@example.com")), problem.Invalid, "must be cid@example.com")
	f.session(f.accept(withoutMail.URL, "CID@example.com"))
}

func TestInvitation_BadInput(t *testing.T) {
	f := newFixture(t)
	for text, r := range map[string]chat.InvitationRequest{
		"at least one channel":   {Role: chat.RoleGuest},
		"is not a channel":       {ChannelIDs: []topology.ChannelID{"Cnone"}},
		"only for members":       {Role: chat.RoleAdmin, Reusable: true},
		"cannot be combined":     {Emails: "ann@example.com", Reusable: true},
		"contains no address":    {Emails: " ,\n"},
		`"bob@" is not an email`: {Emails: "ann@example.com, bob@"},
		"30 days":                {TTLSeconds: 1 << 62},
	} {
		f.fails(errOf(f.Invite(f.ctx, operator, r)), problem.Invalid, text)
	}
	f.imported("ann", chat.RoleOwner)
	token := f.invite(operator, chat.InvitationRequest{}).Token
	named := func(name string) error {
		return errOf(f.Accept(f.ctx, visitor, chat.AcceptInvitation{Token: token, Email: "new@example.com", Name: name, Password: password}))
	}
	f.fails(errOf(f.accept(token, "Ann@example.com")), problem.Conflict, "already exists") // an open link claims no account
	f.fails(errOf(f.accept(token, "")), problem.Invalid, "email")
	f.fails(named("ANN"), problem.Conflict, "is taken")
	f.fails(named("here"), problem.Invalid, "name")
	f.fails(named("ann\u3164"), problem.Invalid, "U+3164")
	escape := chat.AcceptInvitation{Token: token, Email: "new@example.com", DisplayName: "\x1b]0;title\a\nrow", Password: password}
	f.fails(errOf(f.Accept(f.ctx, visitor, escape)), problem.Invalid, "display_name")
	f.check(named("@Zoë")) // the failures did not use the invitation
}

func TestInvitation_ChannelsOfGuestsAndMembers(t *testing.T) {
	f := newFixture(t)
	for _, ch := range []directory.Channel{{ID: "Cgeneral", Name: "general"}, {ID: "Claunch", Name: "launch", Private: true}} {
		_, _, err := f.dir.CreateChannel(f.ctx, place, ch, nil)
		f.check(err)
	}
	v := f.invite(operator, chat.InvitationRequest{Role: chat.RoleGuest, ChannelIDs: []topology.ChannelID{"Claunch", "Claunch"}})
	guest := f.session(f.accept(v.Token, "gus@partner.example")).User
	if joined := must(f.dir.ChannelsOf(f.ctx, place, guest)); !f.user(guest).Guest || len(joined) != 1 || joined[0].Channel != "Claunch" {
		t.Errorf("%+v is in %+v", f.user(guest), joined)
	}
}

func TestAdmin_A4_CannotTakeOverAdminsOrOwners(t *testing.T) {
	f := newFixture(t)
	owner, admin, member := f.join("olga", chat.RoleOwner), f.join("adam", chat.RoleAdmin), f.join("mia", chat.RoleMember)
	for _, u := range []topology.UserID{owner.User, f.imported("ada", chat.RoleAdmin), admin.User} {
		f.fails(errOf(f.CreateReset(f.ctx, admin, u, false)), problem.Denied, "owner")
		f.fails(f.ResetSecondFactor(f.ctx, admin, u), problem.Denied, "owner")
	}
	f.fails(errOf(f.Invite(f.ctx, admin, chat.InvitationRequest{Role: chat.RoleOwner})), problem.Denied, "only an owner")
	f.fails(errOf(f.Resend(f.ctx, admin, f.invite(owner, chat.InvitationRequest{Role: chat.RoleAdmin}).ID)), problem.Denied, "only an owner")
	if got := must(f.Invite(f.ctx, admin, chat.InvitationRequest{Emails: "ada@example.com"})); len(got.Invitations) != 0 {
		t.Errorf("an admin invited an imported admin: %+v", got)
	}

	// The links were created while they gave access only to a member.
	early, reset := f.invite(admin, chat.InvitationRequest{Emails: "ceo@example.com"}), must(f.CreateReset(f.ctx, admin, member.User, false))
	f.imported("ceo", chat.RoleOwner)
	f.setRole(member.User, chat.RoleAdmin)
	f.fails(errOf(f.accept(early.Token, "")), problem.Conflict, "revoked")
	f.fails(errOf(f.reset(reset.Token)), problem.NotFound, "request a new one")

	link := f.invite(admin, chat.InvitationRequest{Reusable: true})
	f.setRole(admin.User, chat.RoleMember)
	f.fails(errOf(f.accept(link.Token, "again@example.com")), problem.Conflict, "revoked")
	f.session(f.reset(must(f.CreateReset(f.ctx, owner, member.User, false)).URL))

	link = f.invite(operator, chat.InvitationRequest{Role: chat.RoleOwner})
	f.check(f.dir.SignOutTools(f.ctx, place, f.now()))
	f.fails(errOf(f.accept(link.Token, "leaked@example.com")), problem.Conflict, "revoked")
}

func TestAdmit(t *testing.T) {
	f := newFixture(t)
	admit := func(e accounts.External) (topology.UserID, error) { return f.Admit(f.ctx, place, e) }
	ann := f.join("ann", chat.RoleMember)
	if got := must(admit(accounts.External{Email: "ANN@example.com"})); got != ann.User {
		t.Errorf("admitted as %s, want %s", got, ann.User)
	}
	f.wantActive(true, ann)
	f.fails(errOf(admit(accounts.External{Email: "bob@example.com"})), problem.Denied, "ask a workspace admin for an invitation")
	v := f.invite(operator, chat.InvitationRequest{Emails: "bob@example.com", Role: chat.RoleAdmin})
	f.fails(errOf(admit(accounts.External{Email: "eve@example.com", Invitation: v.Token})), problem.Denied, "is for bob@example.com")
	bob := must(admit(accounts.External{Email: "bob@example.com", Name: "Ann"}))
	if again := must(admit(accounts.External{Email: "bob@example.com", Invitation: v.Token})); again != bob || !f.user(bob).Admin || f.user(bob).Name != "ann-2" {
		t.Errorf("admitted %+v, and then %s", f.user(bob), again)
	}
	f.fails(errOf(f.accept(v.Token, "")), problem.Conflict, "used")
	if u := f.user(must(admit(accounts.External{Email: "cid@example.com", MayJoin: true}))); u.Role() != chat.RoleMember || u.Name != "cid" {
		t.Errorf("joined as %+v", u)
	}

	// The holder of an address does not get the account of someone who typed it into an open link.
	squatter := f.session(f.accept(f.invite(operator, chat.InvitationRequest{}).Token, "ceo@example.com"))
	f.fails(errOf(admit(accounts.External{Email: "ceo@example.com"})), problem.Denied, "has not confirmed it")
	f.wantActive(true, squatter)
}

func TestAdmit_NeedsTheExactAddress(t *testing.T) {
	f := newFixture(t)
	f.imported("kim", chat.RoleOwner)
	f.fails(errOf(f.Admit(f.ctx, place, accounts.External{Email: "'kim@example.com"})), problem.Denied, "not a member")
	for _, email := range []string{"k\u0130m@example.com", "\u212aim@example.com", "x:kim@example.com"} {
		f.fails(errOf(f.Admit(f.ctx, place, accounts.External{Email: email})), problem.Denied, "invalid email address")
	}
}

func TestOpenLink_CapturesNoAddress(t *testing.T) {
	f := newFixture(t)
	link := f.invite(operator, chat.InvitationRequest{Reusable: true}).Token
	f.invite(operator, chat.InvitationRequest{Emails: "cfo@example.com"})
	f.fails(errOf(f.accept(link, "CFO@example.com")), problem.Conflict, "its own invitation")
	typist := f.session(f.accept(link, "ceo@example.com")).User
	for _, mapped := range []topology.UserID{"", typist} {
		ceo := directory.Person{ID: "Uceo", Name: "ceo", Origin: "slack:T/U1", Email: "ceo@example.com", Is: mapped}
		if got := must(f.dir.PutPeople(f.ctx, place, []directory.Person{ceo}, false))[0]; (got.ID == typist) != (mapped == typist) {
			t.Errorf("mapped to %q, the import chose %s", mapped, got.ID)
		}
	}
}

func TestSharedAddress_PrefersTheOwner(t *testing.T) {
	f := newFixture(t)
	owner, member := f.imported("olga", chat.RoleOwner), f.join("mia", chat.RoleMember).User
	f.fails(f.dir.SetEmailAddress(f.ctx, place, member, "OLGA@example.com"), problem.Conflict, "olga already has")
	f.check(errOf(f.dir.PutPeople(f.ctx, place, []directory.Person{{Origin: "slack:T/U1", Email: "olga@example.com", Is: member}}, false)))
	if got := must(f.Admit(f.ctx, place, accounts.External{Email: "olga@example.com"})); got != owner {
		t.Errorf("the owner was admitted as %s", got)
	}
}

func TestGuestInvitation_ClaimsNoMember(t *testing.T) {
	f := newFixture(t)
	_, _, err := f.dir.CreateChannel(f.ctx, place, directory.Channel{ID: "C1", Name: "launch"}, nil)
	f.check(err)
	request := chat.InvitationRequest{Emails: "gus@example.com", Role: chat.RoleGuest, ChannelIDs: []topology.ChannelID{"C1"}}
	early := f.invite(operator, request)
	gus := f.imported("gus", chat.RoleMember)
	f.fails(errOf(f.accept(early.Token, "")), problem.Conflict, "revoked")
	if got := must(f.Invite(f.ctx, operator, request)); len(got.Skipped) != 1 || got.Skipped[0].Reason != chat.SkipNotGuest {
		t.Errorf("Invite = %+v", got)
	}
	f.setRole(gus, chat.RoleGuest)
	f.session(f.accept(f.invite(operator, request).Token, ""))
}

func TestMail_UsesTheLanguageOfTheInviterOrTheRecipient(t *testing.T) {
	f := newFixture(t)
	owner := f.join("olga", chat.RoleOwner)
	f.cell.SetPreference(place, owner.User, "language", `"de"`)
	f.invite(owner, chat.InvitationRequest{Emails: "new@example.com"})
	f.wantMail("new@example.com", "Öffne diesen Link, um beizutreten")
	f.DirectoryLinked(f.ctx, place, owner.User)
	f.wantMail("olga@example.com", "Dein Konto wurde mit dem Verzeichnis")
}

// wantMail waits for an email to an address that contains a text, and discards earlier ones.
func (f *fixture) wantMail(to, text string) {
	f.t.Helper()
	for timeout := time.After(patience); ; {
		select {
		case m := <-f.outbox:
			if m.ToAddress == to && strings.Contains(m.Text, text) {
				return
			}
		case <-timeout:
			f.t.Fatalf("no email to %s contains %q", to, text)
		}
	}
}
