package api_test

import (
	"slices"
	"testing"

	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// audited returns the actor, the target's name and the detail of an action's entries, newest first.
func (c *cell) audited(action string) (out []string) {
	c.t.Helper()
	var page chat.AuditPage
	c.as("Uroot", "GET", "/api/v1/admin/audit?action="+action, nil).into(200, &page)
	for _, e := range page.Entries {
		out = append(out, e.ActorName+"/"+e.TargetName+"/"+e.Detail)
	}
	return out
}

func TestMembers_OnlyAdminsRemoveOthersFromAPublicChannel(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	public, private := "/api/v1/channels/"+string(c.channel("town", false).ID), "/api/v1/channels/"+string(c.channel("club", true).ID)
	for _, base := range []string{public, private} {
		c.as("Uann", "POST", base+"/members", `{"user_ids":["Ubob","Ucid","Uroot"]}`).into(200, &chat.MembershipResponse{})
	}
	c.as("Ubob", "DELETE", public+"/members/Uroot", nil).fails(403, problem.Denied, "")
	c.as("Uann", "DELETE", public+"/members/Ubob", nil).fails(403, problem.Denied, "") // ann created the channel
	c.as("Ubob", "DELETE", private+"/members/Uann", nil).fails(403, problem.Denied, "")
	for _, step := range [][2]string{
		{"Ubob", private + "/members/Ucid"},
		{"Ubob", public + "/members/Ubob"},
		{"Uroot", public + "/members/Ucid"},
		{"Uroot", public + "/members/Ucid"}, // no longer a member
		{"Uroot", private + "/members/Uann"},
		{"Uroot", public + "/members/Uroot"},
	} {
		c.as(step[0], "DELETE", step[1], nil).into(200, &chat.MembershipResponse{})
	}
	if got, want := c.audited("channel.remove_member"), []string{"root/club/ann", "root/town/cid"}; !slices.Equal(got, want) {
		t.Errorf("the audit log has %q, want %q", got, want)
	}
}
