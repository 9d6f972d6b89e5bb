package api_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"parley/cell/directory"
	"parley/cell/store/presence"
	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// guestRules maps an operation to the status that a guest gets for their own channel, message and
// file. Operations under /api/v1/admin/ need no rule: a guest must get 403 for all of them.
func guestRules() map[string]int {
	rules := map[string]int{}
	for status, operations := range map[int]string{
		200: `get-me update-profile get-away set-away get-dnd set-dnd delete-avatar get-preferences set-preferences list-sessions
			get-notification-settings set-notification-settings list-devices send-test-notification explain-notification
			get-sidebar change-section move-to-section remove-from-section list-drafts get-draft save-draft list-reacted
			list-unread get-inbox list-threads list-mentions list-saved list-dms open-dm get-account begin-totp begin-sso-link get-retention get-storage
			list-commands preview-command list-channels list-users resolve-slack-ids list-presence search get-file get-file-content get-file-thumbnail
			list-bookmarks list-channel-notices list-user-directory list-channel-users
			get-channel leave-channel list-members list-files list-pins get-channel-retention get-channel-notifications set-channel-notifications
			list-messages get-message list-replies edit-message delete-message add-reaction remove-reaction pin-message unpin-message
			get-permissions get-topic-change list-emoji list-user-groups list-apps
			get-link-previews remove-link-preview
			mark-read mark-unread list-thread-participants get-thread-state follow-thread unfollow-thread mark-thread-read`,
		201: `post-message create-link`,
		204: `dismiss-channel-notices mark-all-read mute-channel unmute-channel save-message unsave-message`,
		400: `create-section delete-section run-command set-avatar add-device change-password confirm-totp approve-terminal`, // the requests are invalid for any user
		404: `end-session remove-device confirm-email`,
		409: `close-dm delete-file disable-totp replace-recovery-codes send-email-confirmation`,
		403: `add-bookmark edit-bookmark remove-bookmark get-profile-email
			add-emoji delete-emoji list-user-group-members
			append-to-message set-thread-status
			create-channel update-channel join-channel add-members remove-member list-looks create-session-key
			post-ephemeral`,
		// The edge serves these. An upload belongs to its uploader, and a download of an export calls get-export.
		edges: `download-export connect create-ticket upload-file create-upload get-upload append-upload delete-upload`,
	} {
		for op := range strings.FieldsSeq(operations) {
			rules[op] = status
		}
	}
	rules["send-interaction"], rules["get-modals"], rules["get-app-home"] = 200, 200, 403
	rules["create-scheduled"], rules["list-scheduled"], rules["update-scheduled"], rules["cancel-scheduled"] = 201, 200, 404, 404
	rules["send-scheduled"] = 404
	rules["broadcast-reply"] = 400 // the message is not a reply
	rules["start-personal-export"], rules["download-personal-export"] = 201, edges
	rules["get-personal-export"], rules["list-personal-export-section"] = 403, 403 // the guest has not started this export
	return rules
}

// subject is a set of objects that a request can refer to.
type subject struct {
	channel, channelName, message, file, user, userName string
}

func (s subject) fill(text string) string {
	return strings.NewReplacer("{channel_id}", s.channel, "{channel_name}", s.channelName, "{message_id}", s.message, "{file_id}", s.file,
		"{user_id}", s.user, "{user_name}", s.userName, "{name}", "tada", "{preview_id}", "0a1b2c3d", "{section_id}", "starred", "{n}", "1", "Udan", s.user).Replace(text)
}

// guestFixture is a workspace in which the guest Ugus shares a channel with ann, and must not discover
// anything else. Before becoming a guest, Ugus left personal state in a channel that is now hidden.
type guestFixture struct {
	*cell

	t       *testing.T
	shared  chat.Channel
	hidden  []subject
	absent  subject
	secrets []string
}

func newGuestFixture(t *testing.T) *guestFixture {
	t.Helper()
	w := &guestFixture{cell: newCell(t), t: t}
	_, err := w.rows.PutUsers(t.Context(), place, []directory.User{{ID: "Ugus", Name: "gus"}, {ID: "Uzq7x", Name: "annika-hidden", DisplayName: "Ann Concealed"}})
	w.check(err)
	w.secrets = []string{"Uzq7x", "annika-hidden", "Concealed", "Ubob", "Ucid", "classified"}
	w.shared = w.channel("shared", false)
	var dm chat.Channel
	w.as("Uann", "POST", "/api/v1/dms", chat.OpenDMRequest{UserIDs: []topology.UserID{"Uzq7x"}}).into(200, &dm)
	for _, ch := range []chat.Channel{w.channel("hidden-public", false), w.channel("hidden-private", true), dm} {
		if ch.Kind == "" {
			w.addMembers(ch.ID, "Uzq7x", "Ugus")
			w.secrets = append(w.secrets, ch.Name)
		}
		s := w.postAs("Uzq7x", ch, "classified needle for <@Ugus> <!channel>")
		s.user, s.userName = "Uzq7x", "annika-hidden"
		if ch.Kind == "" {
			for _, path := range []string{"/messages/{message_id}/save", "/messages/{message_id}/follow", "/mute"} {
				if got := w.as("Ugus", "PUT", s.fill("/api/v1/channels/{channel_id}"+path), nil); got.status >= 300 {
					t.Fatalf("%s: %s", got.what, got.body)
				}
			}
			reply := chat.PostRequest{Text: "classified reply", ThreadRoot: new(topology.MessageID(s.message))}
			w.as("Uann", "POST", s.fill("/api/v1/channels/{channel_id}/messages"), reply).into(201, &chat.Posted{})
		} else {
			s.channelName = s.channel
		}
		w.hidden, w.secrets = append(w.hidden, s), append(w.secrets, s.channel, s.message, s.file)
	}
	avatar := w.hidden[0]
	avatar.file = string(w.upload("Uzq7x", "classified.png", testImage(t, 8, 8)).ID)
	w.as("Uzq7x", "PUT", "/api/v1/users/me/avatar", chat.AvatarRequest{FileID: topology.FileID(avatar.file)}).into(200, &chat.User{})
	w.hidden, w.secrets = append(w.hidden, avatar), append(w.secrets, avatar.file)
	w.absent = subject{
		channel: ids.New(ids.Channel), channelName: "nowhere", message: string(w.post(w.shared.ID, "a needle in plain sight").MessageID)[:12] + "ZZZZZZ00000001",
		file: ids.New(ids.File), user: "Unobody", userName: "nobody",
	}
	var online []presence.Change
	for _, u := range []topology.UserID{"Uann", "Ubob", "Ucid", "Ugus", "Uzq7x"} {
		online = append(online, presence.Change{Place: place, User: u, Status: presence.Online})
	}
	_, err = w.online.Set(t.Context(), "gw", online)
	w.check(err)
	w.finds("Ugus", "needle", []string{"a needle in plain sight", "classified needle for <@Ugus> <!channel>", "classified needle for <@Ugus> <!channel>"})
	w.as("", "PUT", "/api/v1/admin/users/Ugus/role", chat.RoleRequest{Role: chat.RoleGuest, ChannelIDs: []topology.ChannelID{w.shared.ID}}).into(200, &chat.User{})
	return w
}

func (c *cell) addMembers(ch topology.ChannelID, us ...topology.UserID) {
	c.t.Helper()
	c.as("", "POST", "/api/v1/channels/"+string(ch)+"/members", chat.MembersRequest{UserIDs: us}).into(200, &chat.MembershipResponse{})
}

// postAs posts a message with an image.
func (w *guestFixture) postAs(user string, ch chat.Channel, text string) subject {
	w.t.Helper()
	file := w.upload(user, "image.png", testImage(w.t, 8, 8))
	var m chat.Posted
	w.as(user, "POST", "/api/v1/channels/"+string(ch.ID)+"/messages", chat.PostRequest{Text: text, FileIDs: []topology.FileID{file.ID}}).into(201, &m)
	return subject{channel: string(ch.ID), channelName: ch.Name, message: string(m.MessageID), file: string(file.ID), user: "Uann", userName: "ann"}
}

// call sends a request about s as the guest, and checks that the response reveals no secret that the
// request did not contain.
func (w *guestFixture) call(s subject, method, path, text string) answered {
	w.t.Helper()
	path, text = s.fill(path), s.fill(text)
	var body any
	if text != "" {
		body = text
	}
	got := w.as("Ugus", method, path, body)
	response := fmt.Sprint(got.header) + string(got.body)
	for _, secret := range w.secrets {
		if strings.Contains(response, secret) && (got.status < 400 || !strings.Contains(path+text, secret)) {
			w.t.Errorf("%s reveals %s: %s", got.what, secret, got.body)
		}
	}
	return got
}

// checkIndistinguishable checks that a request gets the same response for hidden objects as for
// nonexistent ones.
func (w *guestFixture) checkIndistinguishable(method, path, text string) {
	w.t.Helper()
	if w.absent.fill(path+text) == w.hidden[0].fill(path+text) {
		return
	}
	result := func(s subject) string {
		got := w.call(s, method, path, text)
		echoed := strings.NewReplacer(s.channel, "*", s.channelName, "*", s.message, "*", s.file, "*", s.user, "*", s.userName, "*")
		return fmt.Sprint(got.status, " ", echoed.Replace(string(got.body)))
	}
	want := result(w.absent)
	for _, s := range w.hidden {
		if got := result(s); got != want {
			w.t.Errorf("%s %s %s: a hidden object gives %s, but a nonexistent one gives %s", method, s.fill(path), s.fill(text), got, want)
		}
	}
}

// TestGuest_EveryOperation calls every documented operation as a guest. A new operation needs a rule
// in guestRules, which states the expected status independently of the operation's route.Access.
func TestGuest_EveryOperation(t *testing.T) {
	t.Parallel()
	w, rules, bodies := newGuestFixture(t), guestRules(), allRights()
	var doc struct {
		Paths map[string]map[string]struct {
			OperationID string
			RequestBody any
			Security    *[]any
		}
	}
	w.check(json.Unmarshal(w.ask(w.edge, "GET", "/api/v1/openapi.json", nil).body, &doc))
	for _, path := range slices.Sorted(maps.Keys(doc.Paths)) {
		for method, op := range doc.Paths[path] {
			method = strings.ToUpper(method)
			want, ok := rules[op.OperationID]
			delete(rules, op.OperationID)
			if !ok && strings.HasPrefix(path, "/api/v1/admin/") {
				want, ok = http.StatusForbidden, true
			}
			if op.Security != nil && len(*op.Security) == 0 {
				continue // it takes no credential, so a guest gets what anyone gets
			}
			if !ok {
				t.Errorf("no guest rule for %s (%s %s)", op.OperationID, method, path)
			}
			if !ok || want == edges {
				continue
			}
			text, _ := bodies[method+" "+path].body.(string)
			if text == "" && op.RequestBody != nil {
				text = "{}"
			}
			w.checkOperation(method, path+strings.Replace(queryOf(method+" "+path, "{channel_name}"), "hush", "needle", 1), text, want)
		}
	}
	for op := range rules {
		t.Errorf("operation %s does not exist", op)
	}
}

func (w *guestFixture) checkOperation(method, path, text string, want int) {
	w.t.Helper()
	w.checkIndistinguishable(method, path, text)
	own := subject{channel: string(w.shared.ID), channelName: w.shared.Name, user: "Uann"}
	if strings.Contains(path+text, "{message_id}") || strings.Contains(path+text, "{file_id}") {
		own = w.postAs("Ugus", w.shared, "hello")
	}
	if got := w.call(own, method, path, text); got.status != want {
		w.t.Errorf("%s: %d %s, want %d", got.what, got.status, got.body, want)
	}
	if strings.HasSuffix(path, "/leave") {
		w.addMembers(w.shared.ID, "Ugus")
	}
}

// TestGuest_Lookups covers the parameters that name users, channels, messages or files.
func TestGuest_Lookups(t *testing.T) {
	t.Parallel()
	w := newGuestFixture(t)
	shared := "/api/v1/channels/" + string(w.shared.ID)
	w.post(w.shared.ID, "an ID that the guest can read: <@UZQ7X>")
	for _, path := range []string{
		"/api/v1/users?ids={user_id}", "/api/v1/users?names={user_name}", "/api/v1/users?names={user_id}", "/api/v1/users?q={user_name}",
		"/api/v1/channels?q={channel_name}", "/api/v1/channels?all=true&q={channel_name}",
		"/api/v1/search?q=from:{user_name}", "/api/v1/search?q=from:{user_id}", "/api/v1/search?q=needle+in:@{user_name}", "/api/v1/search?q=@{user_name}",
		"/api/v1/search?q=in:{channel_name}", "/api/v1/search?q=in:{channel_id}", "/api/v1/search?q=needle&channel_id={channel_id}",
		"/api/v1/notifications/why?message_id={message_id}",
		shared + "/members?ids={user_id}", shared + "/messages/{message_id}", shared + "/messages?before={message_id}",
	} {
		w.checkIndistinguishable("GET", path, "")
	}
	w.checkIndistinguishable("POST", shared+"/messages", `{"file_ids":["{file_id}"]}`)
	w.checkIndistinguishable("POST", shared+"/messages", `{"text":"x","thread_root":"{message_id}"}`)
	w.checkIndistinguishable("POST", "/api/v1/channels/{channel_id}/messages", `{"text":""}`)
	w.checkIndistinguishable("POST", "/api/v1/dms", `{"user_ids":["Uann","{user_id}"]}`)
	w.checkIndistinguishable("POST", "/api/v1/channels", `{"name":"{channel_name}"}`)

	for path, want := range map[string]string{
		"/api/v1/users?limit=1": "ann gus", "/api/v1/users?q=ann&limit=1": "ann", "/api/v1/users?q=a+c": "", "/api/v1/users?q=g": "gus",
		"/api/v1/users?ids=Ubob,Uann&limit=1": "ann", "/api/v1/users?names=bob,gus": "gus",
	} {
		var got []string
		for page := (chat.UserPage{}); ; {
			after := page.Next
			page.Next = ""
			w.call(subject{}, "GET", path+"&after="+after, "").into(200, &page)
			for _, u := range page.Users {
				got = append(got, u.Name)
			}
			if page.Next == "" {
				break
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s returned %q, want %q", path, got, want)
		}
	}
	var online chat.PresencePage
	if w.call(subject{}, "GET", "/api/v1/presence?limit=2", "").into(200, &online); len(online.Users) != 2 || online.Next != "" {
		t.Errorf("presence = %+v, want ann and gus without a next page", online)
	}
	if page := w.search("Ugus", "needle", "limit", "1"); len(page.Messages) != 1 || page.HasMore {
		t.Errorf("search = %+v, want only the message in the shared channel", page)
	}
	w.as("", "PUT", "/api/v1/admin/users/Ugus/channels", `{"channel_ids":[]}`).into(200, &chat.GuestChannels{})
	if page := w.search("Ugus", "needle", "limit", "1"); len(page.Messages) != 0 || page.HasMore {
		t.Errorf("a guest without channels found %+v", page)
	}
}

// TestGuest_OnlyAdminsExtendVisibility checks that only admins can widen what a guest sees.
func TestGuest_OnlyAdminsExtendVisibility(t *testing.T) {
	t.Parallel()
	c := newCell(t)
	general, project := c.channel("general", false), c.channel("project", false)
	c.as("Uroot", "PATCH", "/api/v1/channels/"+string(general.ID), `{"default":true}`).into(200, &chat.Channel{})
	var added chat.PutUsersResponse
	c.as("Uroot", "POST", "/api/v1/admin/users", `{"users":[{"name":"gus","guest":true},{"name":"meg"}]}`).into(200, &added)
	gus := added.Users[0].ID
	for i, want := range []int{0, 1} {
		var got chat.GuestChannels
		if c.as("Uroot", "GET", "/api/v1/admin/users/"+string(added.Users[i].ID)+"/channels", nil).into(200, &got); len(got.Channels) != want {
			t.Errorf("%s joined %+v, want %d default channels", added.Users[i].Name, got, want)
		}
	}
	dm := func(by string, us ...topology.UserID) answered {
		return c.as(by, "POST", "/api/v1/dms", chat.OpenDMRequest{UserIDs: us})
	}
	c.as("Uann", "POST", "/api/v1/channels/"+string(project.ID)+"/members", chat.MembersRequest{UserIDs: []topology.UserID{gus}}).fails(403, problem.Denied, "")
	dm("Uann", gus).fails(403, problem.Denied, "")
	c.addMembers(project.ID, gus)
	dm("Uann", gus, "Ubob").fails(403, problem.Denied, "")
	dm("Uann", gus).into(200, &chat.Channel{})
	c.addMembers(project.ID, "Ubob")
	dm(string(gus), "Uann", "Ubob").into(200, &chat.Channel{})
}
