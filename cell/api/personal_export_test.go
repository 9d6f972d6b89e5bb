package api_test

import (
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"parley/cell/chat/channel"
	"parley/cell/directory"
	"parley/cell/feature/notify/push/pushtest"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// personalExport reads an export through the API.
type personalExport struct {
	chat.PersonalExport

	c    *cell
	user string
}

func (c *cell) startPersonalExport(user string) personalExport {
	c.t.Helper()
	e := personalExport{c: c, user: user}
	c.as(user, "POST", chat.PersonalExportsPath, nil).into(201, &e.PersonalExport)
	return e
}

func (e personalExport) get(section, after string) answered {
	e.c.t.Helper()
	return e.c.as(e.user, "GET", chat.PersonalExportsPath+"/"+e.ID+"/sections/"+section+"?after="+url.QueryEscape(after), nil)
}

// read returns a section's responses, which include the cursors, and the texts of its items.
func (e personalExport) read(section, after string) (responses string, texts []string) {
	e.c.t.Helper()
	var all []byte
	for more := true; more; more = after != "" {
		var page chat.PersonalExportPage
		got := e.get(section, after)
		got.into(200, &page)
		all, after = append(all, got.body...), page.Next
		for _, raw := range page.Items {
			var item struct{ Text string }
			if e.c.check(json.Unmarshal(raw, &item)); item.Text != "" {
				texts = append(texts, item.Text)
			}
		}
	}
	return string(all), texts
}

// verify checks that each section has its wanted strings, and that none has a secret.
func (e personalExport) verify(want map[string][]string, secrets ...string) {
	e.c.t.Helper()
	for _, section := range e.Sections {
		got, _ := e.read(section, "")
		for _, s := range want[section] {
			if !strings.Contains(got, s) {
				e.c.t.Errorf("%s lacks %q: %s", section, s, got)
			}
		}
		delete(want, section)
		for _, s := range secrets {
			if strings.Contains(got, s) {
				e.c.t.Errorf("%s reveals %q: %s", section, s, got)
			}
		}
	}
	if len(want) > 0 {
		e.c.t.Errorf("the export lacks the sections of %v", want)
	}
}

func (c *cell) postText(user string, ch topology.ChannelID, text string, files ...topology.FileID) (out chat.Posted) {
	c.t.Helper()
	c.as(user, "POST", "/api/v1/channels/"+string(ch)+"/messages", chat.PostRequest{Text: text, FileIDs: files}).into(201, &out)
	return out
}

func TestPersonalExport_AccountData(t *testing.T) {
	service := pushtest.Start()
	t.Cleanup(service.Close)
	r := newInboxRoom(t)
	var settings chat.NotificationSettings
	r.as("Ubob", "GET", "/api/v1/notifications/settings", nil).into(200, &settings)
	device := service.Subscribe("bob-phone", settings.VAPIDPublicKey).Request()
	r.do("Ubob", "POST", "/api/v1/devices", device)
	for user, mark := range map[topology.UserID]string{"Ubob": "own", "Uann": "foreign"} {
		u, now := string(user), time.Now()
		r.do("", "PUT", "/api/v1/admin/users/"+u+"/email", chat.EmailAddress{Email: mark + "@example.com", Confirmed: true})
		r.do("", "POST", "/api/v1/admin/user_groups", chat.UserGroupRequest{Handle: new(mark + "-group"), AddUserIDs: []topology.UserID{user}})
		r.do(u, "PATCH", "/api/v1/users/me", chat.ProfileRequest{Title: new(mark + "-title")})
		r.do(u, "PUT", "/api/v1/users/me/avatar", chat.AvatarRequest{FileID: r.upload(u, mark+"-avatar.png", testImage(t, 8, 8)).ID})
		r.do(u, "PUT", "/api/v1/emoji/"+mark, chat.EmojiRequest{FileID: r.upload(u, mark+"-emoji.png", testImage(t, 8, 8)).ID})
		r.do(u, "PATCH", "/api/v1/preferences", chat.Preferences{Preferences: map[string]any{"theme": mark + "-theme"}})
		r.do(u, "PATCH", "/api/v1/notifications/settings", chat.NotificationSettingsRequest{Keywords: &[]string{mark + "word"}})
		r.do(u, "PUT", "/api/v1/drafts/"+string(r.id), chat.SaveDraftRequest{Text: mark + "-draft"})
		r.do(u, "POST", "/api/v1/scheduled", chat.ScheduleRequest{Kind: "message", ChannelID: r.id, Text: mark + "-later", At: new(chat.Timestamp(now.Add(time.Hour).UnixMicro()))})
		r.check(directory.Update(t.Context(), r.cached, place, func(tx *directory.Tx) error {
			for _, statement := range []string{
				`INSERT INTO signins (workspace, generation, id, person, hash, device, since, seen, until) VALUES ($1, $2, $3, $3, 'session-hash', $4, 1, 1, 9000000000000000)`,
				`INSERT INTO sso_identities (workspace, generation, person, subject, issuer) VALUES ($1, $2, $3, $4, 'https://idp.example')`,
				`INSERT INTO provisioned_users (workspace, generation, person, external_id, source, name, folded, email, address, display_name, title, attributes,
					deactivated, deleted, created, modified) VALUES ($1, $2, $3, $4, 'scim', '', '', '', '', '', '', '{"department":"sales"}', 0, 0, 1, 1)`,
			} {
				if _, err := tx.Exec(t.Context(), statement, u, mark+"-row"); err != nil {
					return err
				}
			}
			return nil
		}))
	}
	r.startPersonalExport("Ubob").verify(map[string][]string{
		"profile": {"own-title", "own@example.com", "own-avatar.png"}, "identities": {"own-row"}, "provisioning": {"own-row", `"department":"sales"`},
		"sessions": {"own-row"}, "devices": {"bob-phone"}, "preferences": {"own-theme", "ownword"}, "memberships": {string(r.id)},
		"groups": {"own-group"}, "emoji": {"own-emoji.png"}, "drafts": {"own-draft"}, "scheduled": {"own-later"},
	}, "foreign", "session-hash", device.Endpoint, device.Keys.Auth)
}

func TestPersonalExport_HasOnlyOwnReadableMessages(t *testing.T) {
	r := newInboxRoom(t)
	r.postText("Ubob", r.id, "expired-text", r.upload("Ubob", "expired-file", "x").ID)
	root := r.postText("Uann", r.id, "foreign-text", r.upload("Uann", "foreign-file", "x").ID)
	_, err := r.commits.Channels.(*channel.Cluster).Expire(t.Context(), channel.Expiration{Channel: topology.ChannelRef{Place: place, Channel: r.id}, Before: int64(root.TS)})
	r.check(err)
	r.do("Uann", "PATCH", r.path, `{"topic":"foreign-topic"}`)
	r.do("Ubob", "PUT", r.at(root.MessageID)+"/save", nil)
	r.do("Ubob", "PUT", r.at(root.MessageID)+"/reactions/tada", nil)
	r.do("Uann", "PUT", r.at(r.write("Ubob", root.MessageID, "own <reply>"))+"/reactions/rocket", nil)
	r.do("Ubob", "DELETE", r.at(r.write("Ubob", "", "deleted-text")), nil)
	public, private := r.channel("left-public", false), r.channel("left-private", true)
	for _, ch := range []chat.Channel{public, private} {
		r.addMembers(ch.ID, "Ubob")
		r.postText("Ubob", ch.ID, ch.Name+"-text", r.upload("Ubob", ch.Name+"-file", "x").ID)
		r.do("Ubob", "POST", "/api/v1/channels/"+string(ch.ID)+"/leave", nil)
	}
	var dm chat.Channel
	r.as("Ubob", "POST", "/api/v1/dms", `{"user_ids":["Uann"]}`).into(200, &dm)
	r.postText("Ubob", dm.ID, "own-direct")
	r.post(dm.ID, "foreign-direct")

	e := r.startPersonalExport("Ubob")
	e.verify(map[string][]string{
		"messages_and_reactions": {"own <reply>", "own-direct", "tada", "left-public-text", "left-public-file"},
		"saved":                  {string(root.MessageID)}, "memberships": {`["ann","bob"]`},
	}, "foreign", "expired-", "deleted-text", "rocket", "left-private", string(private.ID))
	if e.Channels != 3 {
		t.Errorf("the export searches %d channels, want 3", e.Channels)
	}
}

func TestPersonalExport_GuestDiscoversNothing(t *testing.T) {
	w := newGuestFixture(t)
	w.postAs("Ugus", w.shared, "from the guest")
	w.startPersonalExport("Ugus").verify(map[string][]string{"messages_and_reactions": {"from the guest"}}, w.secrets...)
}

func TestPersonalExport_PagesCheckAccess(t *testing.T) {
	const section = "messages_and_reactions"
	r := newInboxRoom(t)
	var want []string
	for i := range 30 {
		r.write("Uann", "", strings.Repeat("x", 39_000)) // read with the neighboring messages of bob
		want = append(want, strconv.Itoa(i))
		r.write("Ubob", "", want[i])
	}
	other := r.channel("other", true)
	r.addMembers(other.ID, "Ubob")
	r.postText("Ubob", other.ID, "last")
	e := r.startPersonalExport("Ubob")
	if _, got := e.read(section, ""); !slices.Equal(got, append(want, "last")) {
		t.Errorf("the pages have %q", got)
	}
	var first chat.PersonalExportPage
	if e.get(section, "").into(200, &first); first.ChannelsDone != 0 {
		t.Fatal("the first page has the whole channel")
	}
	r.do("Ubob", "POST", r.path+"/leave", nil)
	if _, got := e.read(section, first.Next); !slices.Equal(got, []string{"last"}) {
		t.Errorf("after bob left the private channel, the remaining pages have %q", got)
	}
	e.get(section, "junk").fails(400, problem.Invalid, "after")
	e.get("junk", "").fails(404, problem.NotFound, "")
}

func TestPersonalExport_SkipsTheChannelsOfOthers(t *testing.T) {
	r := newInboxRoom(t)
	ids := []topology.ChannelID{r.id}
	for i := range 8 {
		ids = append(ids, r.channel("other-"+strconv.Itoa(i), false).ID)
		r.post(ids[i+1], "foreign")
	}
	root := r.write("Uann", "", "root")
	var reply chat.Posted
	r.as("Uann", "POST", r.path+"/messages", chat.PostRequest{Text: "broadcast", ThreadRoot: &root, Broadcast: true}).into(201, &reply)
	r.do("Ubob", "PUT", r.at(getAsBob[chat.MessagePage](r, r.path+"/messages?limit=1").Messages[0].MessageID)+"/reactions/tada", nil)
	for _, id := range ids {
		_, _, err := r.authors.First(t.Context(), place, "Ubob", []topology.ChannelID{id}, time.Now().Add(time.Hour))
		r.check(err)
	}
	e := r.startPersonalExport("Ubob")
	var items []json.RawMessage
	var page chat.PersonalExportPage
	var requests, done int64
	for ; requests == 0 || page.HasMore; requests++ {
		after := page.Next
		page = chat.PersonalExportPage{}
		e.get("messages_and_reactions", after).into(200, &page)
		items, done = append(items, page.Items...), done+page.ChannelsDone
	}
	if len(items) != 1 || !strings.Contains(string(items[0]), string(reply.MessageID)) || requests > 2 || done != e.Channels {
		t.Errorf("%d requests searched %d of %d channels and found %s, want the reaction to the reply", requests, done, e.Channels, items)
	}
}

func TestPersonalExport_IsAuditedAndLimited(t *testing.T) {
	c := newCell(t)
	e := c.startPersonalExport("Uroot")
	c.as("Uann", "GET", chat.PersonalExportsPath+"/"+e.ID, nil).fails(403, problem.Denied, "")
	c.asAdmin("Uroot", "GET", exportsPath+"/"+e.ID, nil).fails(403, problem.Denied, "")
	for range 9 {
		c.startPersonalExport("Uroot")
	}
	c.as("Uroot", "POST", chat.PersonalExportsPath, nil).fails(409, problem.Conflict, "")
	c.startPersonalExport("Uann")
	if audit := string(c.asAdmin("Uroot", "GET", "/api/v1/admin/audit", nil).body); strings.Count(audit, `"export.start_personal"`) != 11 {
		t.Errorf("the audit log does not have each export once: %s", audit)
	}
}
