package accounts_test

import (
	"testing"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

func TestPolicy_RequireSecondFactor(t *testing.T) {
	f := newFixture(t)
	policy := chat.SignInPolicy{RequireSecondFactor: true}
	owner, ann, enrolled := f.join("olga", chat.RoleOwner), f.join("ann", chat.RoleMember), f.join("bob", chat.RoleMember)
	f.enroll(enrolled)
	bySSO, ownerWithoutPassword := f.ssoSession(ann.User), f.sessionFrom(f.imported("otto", chat.RoleOwner), "")
	unredeemed := must(f.signIn("ann", password))
	f.fails(errOf(f.SetPolicy(f.ctx, owner, policy, false)), problem.Conflict, "while you have none")
	f.enroll(owner)
	for _, dryRun := range []bool{true, false} {
		f.wantActive(true, ann)
		if got := must(f.SetPolicy(f.ctx, owner, policy, dryRun)); got.SessionsEnded != 1 || must(f.Policy(f.ctx, place)).RequireSecondFactor == dryRun {
			t.Fatalf("dry run = %t: %+v", dryRun, got)
		}
	}
	f.wantActive(false, ann)
	f.wantActive(true, owner, enrolled, bySSO, ownerWithoutPassword)
	f.fails(errOf(f.dir.LinkOf(f.ctx, place, unredeemed.Link[len("W1."):], f.now())), problem.Unauthentic, "expired")

	step, parallel := must(f.signIn("ann", password)), must(f.signIn("ann", password))
	if step.Next != chat.NextEnroll || step.Link != "" {
		t.Fatalf("after the password: %+v", step)
	}
	f.fails(errOf(f.answer(step, "abcdef")), problem.Invalid, "code")
	done, err := f.answer(step, f.code(step.TOTP.Secret))
	ann = f.session(done, err)
	f.fails(errOf(f.answer(parallel, f.code(parallel.TOTP.Secret))), problem.Unauthentic, "expired") // it cannot replace the second factor
	f.check(f.DisableTOTP(f.ctx, ann, done.RecoveryCodes[0]))
	f.wantActive(false, ann)
	if got := must(f.accept(f.invite(owner, chat.InvitationRequest{}).Token, "new@example.com")); got.Next != chat.NextEnroll {
		t.Errorf("after an invitation: %+v", got)
	}
}

func TestPolicy_RequireSSO(t *testing.T) {
	f := newFixture(t)
	policy := chat.SignInPolicy{RequireSSO: true}
	owner, ann := f.join("olga", chat.RoleOwner), f.join("ann", chat.RoleAdmin)
	f.fails(errOf(f.SetPolicy(f.ctx, owner, policy, false)), problem.Conflict, "no identity provider")
	f.configureSSO()
	f.fails(errOf(f.SetPolicy(f.ctx, f.sessionFrom(f.imported("otto", chat.RoleOwner), ""), policy, false)), problem.Conflict, "locked out")
	bySSO, reset := f.ssoSession(ann.User), must(f.CreateReset(f.ctx, owner, ann.User, false))
	copyOfSSO, copyOfPassword := f.sessionFrom(ann.User, bySSO.Session), f.sessionFrom(ann.User, ann.Session)
	f.check(errOf(f.SetPolicy(f.ctx, operator, policy, false)))
	f.wantActive(false, ann, copyOfPassword)
	f.wantActive(true, owner, bySSO, copyOfSSO)

	f.fails(errOf(f.signIn("ann", "wrong")), problem.Unauthentic, "wrong")
	f.fails(errOf(f.signIn("ann", password)), problem.Denied, "single sign-on")
	f.fails(errOf(f.reset(reset.Token)), problem.Denied, "single sign-on")
	f.fails(errOf(f.accept(f.invite(owner, chat.InvitationRequest{}).Token, "new@example.com")), problem.Denied, "single sign-on")
	f.session(f.signIn("olga", password))

	f.check(errOf(f.SetPolicy(f.ctx, operator, chat.SignInPolicy{}, false)))
	f.session(f.signIn("ann", password))
}

func TestPolicy_AppliesToADemotedOwner(t *testing.T) {
	f := newFixture(t)
	f.configureSSO()
	other, owner := f.join("otto", chat.RoleOwner), f.join("olga", chat.RoleOwner)
	bySSO := f.ssoSession(owner.User)
	f.check(errOf(f.SetPolicy(f.ctx, other, chat.SignInPolicy{RequireSSO: true}, false)))
	f.setRole(owner.User, chat.RoleAdmin)
	f.wantActive(false, owner)
	f.wantActive(true, other, bySSO)
}
