package api_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/slack-go/slack"

	"parley/client"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// history reads #general.
func (b *testBot) history(p slack.GetConversationHistoryParameters) []slack.Message {
	p.ChannelID = string(b.w.general)
	return must(b.api.GetConversationHistory(&p)).Messages
}

func (b *testBot) newestMessage() slack.Message {
	return b.history(slack.GetConversationHistoryParameters{Limit: 1, IncludeAllMetadata: true})[0]
}

// wantWarning calls a method in #general, and checks for success with the given warning, which may be empty.
func (b *testBot) wantWarning(want, method string, args ...string) reply {
	b.w.t.Helper()
	r := b.wantResult("", method, append([]string{"channel", string(b.w.general)}, args...)...)
	if r.field("warning") != want {
		b.w.t.Errorf("%s %.80q: %.300s; want the warning %q", method, args, r.body, want)
	}
	return r
}

// uploadUnposted uploads a file without a channel, and returns its ID.
func (b *testBot) uploadUnposted(name string) string {
	b.w.t.Helper()
	reserved := b.wantResult("", "files.getUploadURLExternal", "filename", name, "length", "1")
	if r := send(http.MethodPost, reserved.field("upload_url"), "x"); r.status != http.StatusOK {
		b.w.t.Fatal(r.body)
	}
	return reserved.field("file_id")
}

func TestMessages_Metadata(t *testing.T) {
	w := newWorkspace(t)
	b := w.newBot("deploy")
	wantMetadata := func(want string) {
		t.Helper()
		if m := b.newestMessage(); fmt.Sprint(m.Text, m.Metadata.EventType, m.Metadata.EventPayload) != want {
			t.Errorf("the message has %q and %+v, want %s", m.Text, m.Metadata, want)
		}
	}
	ts := b.wantWarning("", "chat.postMessage", "text", "a:", "metadata", `{"event_type":"first","event_payload":{"id":"1"}}`).field("ts")
	wantMetadata("a:firstmap[id:1]")
	if m := b.history(slack.GetConversationHistoryParameters{})[0].Metadata; m.EventType != "first" || m.EventPayload != nil {
		t.Errorf("without include_all_metadata, the message has %+v", m)
	}
	b.wantWarning("", "chat.update", "ts", ts, "text", "b:")
	b.wantWarning("invalid_metadata_format", "chat.update", "ts", ts, "metadata", `[1]`)
	wantMetadata("b:firstmap[id:1]")
	b.wantWarning("", "chat.update", "ts", ts, "metadata", `{"event_type":"second","event_payload":{"id":"2"}}`)
	wantMetadata("b:secondmap[id:2]")
	b.wantWarning("", "chat.update", "ts", ts, "metadata", `{}`)
	wantMetadata("b:map[]")
	b.wantWarning("invalid_metadata_schema", "chat.postMessage", "text", "c:", "metadata", `{"event_payload":{"id":"3"}}`)
	wantMetadata("c:map[]")
}

func TestMessages_BroadcastHasTheTimestampOfItsReply(t *testing.T) {
	w := newWorkspace(t)
	b, root := w.newBot("deploy"), w.say(w.general, "root")
	ts := b.wantWarning("", "chat.postMessage", "thread_ts", slackTS(root.TS), "text", "reply", "reply_broadcast", "1").field("ts")
	last := slackTS(w.say(w.general, "last").TS)
	type query = slack.GetConversationHistoryParameters
	for _, c := range []struct {
		query
		want []string
	}{
		{query{Latest: ts, Inclusive: true, Limit: 1}, []string{ts}},
		{query{Latest: ts, Oldest: ts, Inclusive: true}, []string{ts}},
		{query{Latest: ts}, []string{slackTS(root.TS)}},
		{query{Oldest: ts}, []string{last}},
		{query{Latest: last, Limit: 1}, []string{ts}},
	} {
		var got []string
		for _, m := range b.history(c.query) {
			got = append(got, m.Timestamp)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%+v returned %v, want %v", c.query, got, c.want)
		}
	}
	for _, oldest := range []string{"", "1"} {
		var texts []string
		for q, more := (query{ChannelID: string(w.general), Oldest: oldest, Limit: 1}), true; more && len(texts) < 9; {
			page := must(b.api.GetConversationHistory(&q))
			texts, q.Cursor, more = append(texts, page.Messages[0].Text), page.ResponseMetaData.NextCursor, page.HasMore
		}
		if slices.Sort(texts); fmt.Sprint(texts) != "[last reply root]" {
			t.Errorf("the pages from %q have %v", oldest, texts)
		}
	}

	b.wantWarning("", "chat.update", "ts", ts, "text", "louder", "reply_broadcast", "true")
	must(w.bob.Post(t.Context(), w.general, chat.PostRequest{Text: "me too", ThreadRoot: &root.MessageID}))
	page := b.wantWarning("", "conversations.history", "latest", ts)
	if want := fmt.Sprintf(`"reply_users":[%q,%q],"reply_users_count":2`, w.bobID, b.ID); !strings.Contains(page.body, want) {
		t.Errorf("the root lacks %s: %s", want, page.body)
	}
}

func TestMessages_UpdateBroadcastsAnExistingReply(t *testing.T) {
	w := newWorkspace(t)
	b, root := w.newBot("deploy"), slackTS(w.say(w.general, "root").TS)
	ts := b.wantWarning("", "chat.postMessage", "thread_ts", root, "text", "quiet").field("ts")
	own := b.wantWarning("", "chat.postMessage", "text", "between").field("ts")
	general, in := string(w.general), b.inbox()
	in.connect(0)
	b.wantResult("no_dual_broadcast_content_update", "chat.update", "channel", general, "ts", ts, "text", "loud", "reply_broadcast", "true")
	b.wantResult("cant_broadcast_message", "chat.update", "channel", general, "ts", own, "reply_broadcast", "true")
	for range 2 {
		if r := b.wantWarning("", "chat.update", "ts", ts, "reply_broadcast", "true"); !strings.Contains(r.body, `"subtype":"thread_broadcast"`) {
			t.Errorf("the response is %s", r.body)
		}
	}
	in.wantEvent("subtype", "message_changed", "message.subtype", "thread_broadcast", "message.ts", ts, "message.text", "quiet", "message.edited", "")
	if got := b.history(slack.GetConversationHistoryParameters{}); len(got) != 3 || got[0].Timestamp != ts || got[0].ThreadTimestamp != root {
		t.Errorf("the history is %+v", got)
	}
	if got := b.history(slack.GetConversationHistoryParameters{Oldest: own}); len(got) > 0 {
		t.Errorf("the history after the reply has %+v", got)
	}
	b.wantWarning("", "chat.update", "ts", ts, "text", "loud")
	in.wantEvent("subtype", "message_changed", "message.text", "loud")
	if m := w.newest(w.general); m.Text != "loud" || m.BroadcastOf == nil {
		t.Errorf("the channel shows %+v", m)
	}
}

func TestMessages_WebhookPostsAreBotMessages(t *testing.T) {
	w := newWorkspace(t)
	b := w.newBot("deploy")
	_, address := w.newWebhook(chat.CreateWebhookRequest{ChannelID: w.general, Name: "deploy"})
	wantReply(t, address, `{"text":"alert"}`, "200 ok")
	if m := b.newestMessage(); m.SubType != "bot_message" || m.BotID == "" || m.Username != "deploy" {
		t.Errorf("the webhook's message is %+v", m.Msg)
	}
	b.wantWarning("", "chat.postMessage", "text", "by token")
	must(w.ann.Post(t.Context(), w.general, chat.PostRequest{Text: "by a user", ClientMsgID: "webhook:1"}))
	for _, m := range b.history(slack.GetConversationHistoryParameters{Limit: 2}) {
		if m.SubType != "" {
			t.Errorf("%q has the subtype %s", m.Text, m.SubType)
		}
	}
}

func TestMessages_ShareTheFilesOfImageBlocks(t *testing.T) {
	w := newWorkspace(t)
	b := w.newBot("deploy")
	image := func(field, value string) string {
		return fmt.Sprintf(`[{"type":"image","alt_text":"graph","slack_file":{%q:%q}}]`, field, value)
	}
	byID, byURL, linked := b.uploadUnposted("a.png"), b.uploadUnposted("b.png"), b.uploadUnposted("c.txt")
	address := func(id string) string { return w.admin.SlackAPIURL() + "files/" + id + "/name" }
	b.wantWarning("", "chat.postMessage", "blocks", image("id", byID))
	b.wantWarning("", "chat.postMessage", "blocks", image("url", address(byURL)))
	b.wantWarning("", "chat.postMessage", "text", "see <"+address(linked)+"|the log>")
	for _, id := range []string{byID, byURL, linked} {
		if _, err := w.bob.Download(t.Context(), topology.FileID(id), io.Discard, client.Transfer{}); err != nil {
			t.Errorf("a member cannot download %s: %v", id, err)
		}
	}
	ts := b.wantWarning("", "chat.postMessage", "blocks", image("id", byID)).field("ts")
	later := b.uploadUnposted("d.png")
	b.wantWarning("", "chat.update", "ts", ts, "blocks", image("id", later))
	must(w.bob.Download(t.Context(), topology.FileID(later), io.Discard, client.Transfer{}))
	anns := must(w.ann.UploadStream(t.Context(), "private.png", strings.NewReader("x"), 1))
	b.wantWarning("file_not_shared", "chat.postMessage", "blocks", image("id", string(anns.ID)))
	if files := w.newest(w.general).Files; len(files) > 0 {
		t.Errorf("the bot shared a user's upload: %+v", files)
	}
}

func TestMessages_FileTitlesAndUpdates(t *testing.T) {
	w := newWorkspace(t)
	b := w.newBot("deploy")
	first, second := b.uploadUnposted("a.txt"), b.uploadUnposted("b.txt")
	b.wantResult("", "files.completeUploadExternal", "channel_id", string(w.general), "files", fmt.Sprintf(`[{"id":%q,"title":"Report"},{"id":%q}]`, first, second))
	m := b.newestMessage()
	link := fmt.Sprintf("/%s/%s", w.general, w.newest(w.general).MessageID)
	if len(m.Files) != 2 || m.Files[0].Title != "Report" || m.Files[1].Title != "b.txt" || !strings.HasSuffix(m.Files[0].Permalink, link) {
		t.Fatalf("the files are %+v", m.Files)
	}
	third, anns := b.uploadUnposted("c.txt"), must(w.ann.UploadStream(t.Context(), "private.png", strings.NewReader("x"), 1))
	b.wantResult("file_not_found", "chat.update", "channel", string(w.general), "ts", m.Timestamp, "file_ids", third+","+string(anns.ID))
	if files := b.newestMessage().Files; len(files) != 2 {
		t.Errorf("a refused list left %d files", len(files))
	}
	r := b.wantWarning("", "chat.update", "ts", m.Timestamp, "file_ids", first+","+third)
	if files := b.newestMessage().Files; len(files) != 2 || files[1].ID != third || !strings.Contains(r.body, third) {
		t.Errorf("after attaching a file, the files are %+v, and the response is %s", files, r.body)
	}
	must(w.bob.Download(t.Context(), topology.FileID(third), io.Discard, client.Transfer{}))
	b.wantWarning("", "chat.update", "ts", m.Timestamp, "file_ids", `["`+first+`"]`)
	if files := b.newestMessage().Files; len(files) != 1 || files[0].Title != "Report" {
		t.Errorf("after the update, the files are %+v", files)
	}
	other := b.wantWarning("", "chat.postMessage", "text", "again").field("ts")
	b.wantWarning("", "chat.update", "ts", other, "file_ids", first)
	if m := b.newestMessage(); m.Text != "again" || len(m.Files) != 1 || m.Files[0].ID == first || m.Files[0].Name != "a.txt" {
		t.Errorf("the message with a copy of a posted file is %+v", m.Msg)
	}
}
