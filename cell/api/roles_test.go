package api_test

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

// inSession sends a request in a browser session. The edge may have cached any role for it.
func (c *cell) inSession(user, method, path string, body any) answered {
	c.t.Helper()
	return c.as(user, method, path, body, cellapi.HeaderSession, "S"+user, cellapi.HeaderPlain, "1", cellapi.HeaderAddress, "192.0.2.7")
}

func (c *cell) setRole(user string, role chat.Role) {
	c.t.Helper()
	c.as("", "PUT", "/api/v1/admin/users/"+user+"/role", chat.RoleRequest{Role: role}).into(200, &chat.User{})
}

func TestRoles_ChangeAppliesToExistingCredentials(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	issued := strconv.FormatInt(time.Now().UnixMicro(), 10)
	credentials := map[string][]string{
		"member session": {cellapi.HeaderSession, "S1", cellapi.HeaderRole, "member"},
		"admin session":  {cellapi.HeaderSession, "S1", cellapi.HeaderRole, "admin"},
		"member token":   {cellapi.HeaderIssued, issued, cellapi.HeaderRole, "member"},
		"admin token":    {cellapi.HeaderIssued, issued, cellapi.HeaderRole, "admin"},
	}
	for _, role := range []chat.Role{chat.RoleAdmin, chat.RoleGuest, chat.RoleMember, chat.RoleOwner} {
		c.setRole("Ubob", role)
		for name, headers := range credentials {
			var me chat.User
			c.as("Ubob", "GET", "/api/v1/users/me", nil, headers...).into(200, &me)
			allowed := c.as("Ubob", "GET", "/api/v1/admin/audit", nil, headers...).status == 200
			if me.Role() != role || allowed != (role == chat.RoleAdmin || role == chat.RoleOwner) {
				t.Errorf("%s of a new %s: role %s, admin rights %t", name, role, me.Role(), allowed)
			}
		}
	}
	// An operator can still issue a token with another role, except to a guest or a bot.
	_, err := c.rows.PutUsers(t.Context(), place, []directory.User{{ID: "Ugus", Name: "gus", Guest: true}, {ID: "Ubot", Name: "bot", Bot: true}})
	c.check(err)
	for user, want := range map[string]int{"Ucid": 200, "Ugus": 403, "Ubot": 403} {
		if got := c.as(user, "GET", "/api/v1/admin/audit", nil, cellapi.HeaderRole, "admin"); got.status != want {
			t.Errorf("admin token of %s: %d, want %d", user, got.status, want)
		}
	}
	c.as("Ubob", "GET", "/api/v1/admin/audit", nil).fails(403, problem.Denied, "")
	c.inSession("Ubot", "GET", "/api/v1/users/me", nil).fails(401, problem.Unauthentic, "")
	c.as("Ubot", "POST", "/api/v1/links", "{}").fails(403, problem.Denied, "")
	c.as("", "PUT", "/api/v1/admin/users/Ubot/role", `{"role":"admin"}`).fails(409, problem.Conflict, "")
	c.as("", "POST", "/api/v1/admin/users", `{"users":[{"name":"x","bot":true,"admin":true}]}`).fails(400, problem.Invalid, "users[0].bot")
}

func TestRoles_AdminsCannotTouchOwners(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.inSession("Uroot", "PUT", "/api/v1/admin/users/Uroot/role", `{"role":"owner"}`).fails(403, problem.Denied, "") // although there is no owner yet
	c.setRole("Uann", chat.RoleOwner)
	c.setRole("Ubob", chat.RoleOwner)
	c.setRole("Ucid", chat.RoleAdmin)
	requests := [][3]string{
		{"PUT", "/Ubob/email", `{"email":"root@example.com"}`},
		{"PUT", "/Ucid/email", `{"email":"root2@example.com"}`},
		{"POST", "", `{"users":[{"name":"x","origin":"slack:T/U","user_id":"Ubob","email":"other@example.com"}]}`},
		{"POST", "", `{"users":[{"name":"y","owner":true}]}`},
		{"POST", "/Ubob/standing", `{"standing":"sign_out"}`},
		{"POST", "/Ubob/standing", `{"standing":"deactivate"}`},
		{"POST", "/Ubob/standing", `{"standing":"restore"}`},
		{"PUT", "/Ubob/role", `{"role":"admin"}`},
		{"PUT", "/Ubob/role", `{"role":"member"}`},
		{"PUT", "/Ucid/role", `{"role":"owner"}`},
	}
	for _, r := range requests {
		c.inSession("Uroot", r[0], "/api/v1/admin/users"+r[1], r[2]).fails(403, problem.Denied, "")
		if got := c.inSession("Uann", r[0], "/api/v1/admin/users"+r[1], r[2]); got.status != 200 {
			t.Errorf("an owner's %s: %d %s", got.what, got.status, got.body)
		}
	}
	c.inSession("Uroot", "PUT", "/api/v1/admin/users/Uroot/email", `{"email":"me@example.com"}`).fails(403, problem.Denied, "")
	c.inSession("Uann", "POST", "/api/v1/admin/users", `{"users":[{"name":"x","origin":"slack:T/V","user_id":"Uann","email":"me@example.com"}]}`).fails(403, problem.Denied, "")
	c.inSession("Uroot", "PUT", "/api/v1/admin/users/Ubob/role", `{"role":"admin"}`).into(200, &chat.User{})
	c.inSession("Uroot", "PUT", "/api/v1/admin/users/Uroot/role", `{"role":"member"}`).into(200, &chat.User{})
}

func TestRoles_LastOwner(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.setRole("Uann", chat.RoleOwner)
	for _, got := range []answered{
		c.inSession("Uann", "PUT", "/api/v1/admin/users/Uann/role", `{"role":"admin"}`),
		c.as("", "PUT", "/api/v1/admin/users/Uann/role", `{"role":"guest","dry_run":true}`),
		c.as("", "POST", "/api/v1/admin/users/Uann/standing", `{"standing":"deactivate"}`),
	} {
		if d := got.fails(409, problem.Conflict, ""); !strings.Contains(d.Detail, "last active owner; make another active user an owner first") {
			t.Errorf("%s: %q lacks the cause or the remedy", got.what, d.Detail)
		}
	}
}

func TestRoles_GuestChannels(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	old, private, archived := c.channel("old", false), c.channel("private", true), c.channel("archived", false)
	c.addMembers(old.ID, "Ubob")
	c.as("Uann", "PATCH", "/api/v1/channels/"+string(archived.ID), `{"archived":true}`).into(200, &chat.Channel{})
	const bob = "/api/v1/admin/users/Ubob"
	check := func(role chat.Role, want string) {
		t.Helper()
		var me chat.User
		var got chat.GuestChannels
		c.as("Ubob", "GET", "/api/v1/users/me", nil).into(200, &me)
		c.as("Uroot", "GET", bob+"/channels", nil).into(200, &got)
		if me.Role() != role || len(got.Channels) != 1 || got.Channels[0].Name != want {
			t.Errorf("bob is a %s in %+v, want a %s in %s", me.Role(), got, role, want)
		}
	}
	guestIn := func(chs ...topology.ChannelID) chat.RoleRequest {
		return chat.RoleRequest{Role: chat.RoleGuest, ChannelIDs: chs}
	}
	c.as("Uroot", "PUT", bob+"/role", guestIn(private.ID, "Cnone")).fails(400, problem.Invalid, "channel_ids")
	c.as("Uroot", "PUT", bob+"/role", guestIn(private.ID, archived.ID)).fails(409, problem.Conflict, "")
	c.as("Uroot", "PUT", bob+"/role", chat.RoleRequest{Role: chat.RoleAdmin, ChannelIDs: []topology.ChannelID{old.ID}}).fails(400, problem.Invalid, "channel_ids")
	c.as("Uroot", "PUT", bob+"/role", chat.RoleRequest{Role: chat.RoleGuest, ChannelIDs: []topology.ChannelID{private.ID}, DryRun: true}).into(200, &chat.User{})
	check(chat.RoleMember, "old")
	c.as("Uroot", "PUT", bob+"/role", guestIn()).into(200, &chat.User{})
	check(chat.RoleGuest, "old")
	c.as("Uroot", "PUT", bob+"/channels", chat.GuestChannelsRequest{ChannelIDs: []topology.ChannelID{private.ID, private.ID}}).into(200, &chat.GuestChannels{})
	check(chat.RoleGuest, "private")
	c.as("Ubob", "POST", "/api/v1/channels/"+string(private.ID)+"/messages", `{"text":"hi"}`).into(201, &chat.Posted{})
	c.as("Ubob", "GET", "/api/v1/channels/"+string(old.ID), nil).fails(404, problem.NotFound, "")
	if pending, err := c.rows.OutboxPending(t.Context(), 0, 10); err != nil || len(pending) > 0 {
		t.Errorf("membership changes are not in the channels' logs: %+v, %v", pending, err)
	}
}

func TestRoles_MemberList(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	c.as("", "POST", "/api/v1/admin/users", `{"users":[{"name":"gus","guest":true,"email":"Gus@Partner.example"},{"name":"old","inactive":true}]}`).into(200, &chat.PutUsersResponse{})
	for query, want := range map[string]string{
		"":                   "ann member active |bob member active |cid member active |gus guest active gus@partner.example|old member deactivated |root admin active ",
		"q=PARTNER":          "gus guest active gus@partner.example",
		"role=admin":         "root admin active ",
		"status=deactivated": "old member deactivated ",
	} {
		var got []string
		for after, more := "", true; more; more = after != "" {
			var page chat.AdminUserPage
			c.as("Uroot", "GET", "/api/v1/admin/users?limit=2&after="+after+"&"+query, nil).into(200, &page)
			for _, u := range page.Users {
				got = append(got, fmt.Sprint(u.Name, " ", u.Role, " ", u.Status, " ", u.Email))
			}
			after = page.Next
		}
		if strings.Join(got, "|") != want {
			t.Errorf("%q: %q, want %q", query, got, want)
		}
	}
}

// auditLines returns the matching entries, oldest first, after reading them in small pages.
func (c *cell) auditLines(query string) (out []string) {
	c.t.Helper()
	for after, more := "", true; more; more = after != "" {
		var page chat.AuditPage
		c.as("", "GET", "/api/v1/admin/audit?limit=3&after="+after+"&"+query, nil).into(200, &page)
		for _, e := range page.Entries {
			out = append(out, strings.Join([]string{e.ActorName, e.Address, e.Action, e.TargetName, e.Detail}, "|"))
		}
		after = page.Next
	}
	slices.Reverse(out)
	return out
}

func TestAudit_RecordsAdministration(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	private, doomed := string(c.channel("private", true).ID), string(c.channel("doomed", false).ID)
	var imported chat.AdminChannel
	c.as("", "POST", "/api/v1/admin/channels", `{"name":"history","import_digest":"d"}`).into(201, &imported)
	began := url.QueryEscape(time.Now().Format(time.RFC3339Nano))
	var want []string
	for _, r := range [][4]string{
		{"POST", "/admin/users", `{"users":[{"name":"dan","admin":true},{"name":"ann"}]}`, "user.create|dan|as admin"},
		{"POST", "/admin/users", `{"users":[{"name":"eve"}],"dry_run":true}`, ""},
		{"PUT", "/admin/users/Ubob/role", `{"role":"guest"}`, "user.set_role|bob|from member to guest"},
		{"PUT", "/admin/users/Ubob/role", `{"role":"guest"}`, ""},
		{"PUT", "/admin/users/Ubob/channels", `{"channel_ids":["` + private + `"]}`, "user.set_channels|bob|added to #private"},
		{"PUT", "/admin/users/Ubob/email", `{"email":"bob@example.com"}`, "user.set_email|bob|bob@example.com"},
		{"POST", "/admin/users/Ubob/standing", `{"standing":"deactivate"}`, "user.deactivate|bob|"},
		{"POST", "/admin/channels/" + private + "/look", `{"why":"a complaint"}`, "channel.access|private|a complaint"},
		{"POST", "/channels/" + private + "/join", `{}`, "channel.add_members|private|root"},
		{"PUT", "/admin/retention", `{"days":30,"dry_run":true}`, ""},
		{"PUT", "/admin/retention", `{"days":30}`, "retention.set||30 days"},
		{"DELETE", "/admin/channels/" + doomed, "", "channel.delete||#doomed"},
		{"POST", "/admin/channels/" + string(imported.ID) + "/import/finish", "", "import.finish|history|#history"},
	} {
		if got := c.inSession("Uroot", r[0], "/api/v1"+r[1], r[2]); got.status >= 300 {
			t.Fatalf("%s: %d %s", got.what, got.status, got.body)
		}
		if r[3] != "" {
			want = append(want, "root|192.0.2.7|"+r[3])
		}
	}
	for query, want := range map[string][]string{
		"since=" + began: want, "actor=Uroot": want, "actor=Uroot&action=channel": {want[5], want[6], want[8]},
		"target=Ubob&action=user.set_role": want[1:2], "action=user.set": nil, "until=" + began + "&target=Uroot": {"||user.create|root|as admin"},
	} {
		if got := c.auditLines(query); !slices.Equal(got, want) {
			t.Errorf("%s:\n%s\nwant\n%s", query, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	}
	c.as("Uroot", "GET", "/api/v1/admin/audit?since=yesterday", nil).fails(400, problem.Invalid, "since")
}

func TestAudit_AdminDeletesAnotherUsersMessage(t *testing.T) {
	c := newCell(t)
	ch := c.channel("town", false).ID
	message := string(c.post(ch, "hello").MessageID)
	for range 2 {
		c.as("Uroot", "DELETE", "/api/v1/channels/"+string(ch)+"/messages/"+message, nil).into(200, &chat.Amended{})
	}
	if got := c.auditLines("action=channel.delete_message"); len(got) != 1 || !strings.Contains(got[0], message+" of user Uann") {
		t.Errorf("the audit log has %q", got)
	}
}
