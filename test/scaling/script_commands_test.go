package scaling_test

import (
	"archive/zip"
	"bytes"
	"testing/fstest"

	"parley/internal/testkit/testutil"
	"parley/internal/wire/chat"
)

// commandSteps run the commands that need arguments.
func commandSteps() []step {
	const key = " --key {dir}/backup.key"
	return []step{
		command("app create", "--manifest {dir}/manifest.yaml --name assistant").after(writeInputs),
		command("app show", "assistant"),
		command("app update", "assistant --manifest {dir}/manifest.yaml"),
		command("app rotate", "assistant"),
		command("app revoke", "assistant"),
		command("bot create", "third --channel all-hands"),
		command("bot scopes", "third --add commands"),
		command("bot command add", "third ship"),
		command("bot command remove", "ship"),
		command("bot rotate", "third"),
		command("bot revoke", "third"),
		command("webhook create", "--channel all-hands").save("webhook_id", "id"),
		command("webhook rotate", "{webhook_id}").save("webhook_id", "id"),
		command("webhook revoke", "{webhook_id}"),
		command("channel create", "scratch --member light"),
		command("channel delete", "scratch --yes"),
		job("purge").named("of an empty channel"),
		command("emoji import", "{dir}/logo.png"),
		command("emoji alias", "brand logo"),
		command("emoji delete", "logo"),
		command("user create", "hire --channel all-hands"),
		command("user email", "hire --set hire@example.com"),
		route("create-link", "light").save("link", "link"),
		command("login", "{url}"+chat.LinkFragment+"{link}"),
		command("logout", "{url}"),
		command("user link", "hire"),
		command("user reset-password", "hire"),
		command("user reset-second-factor", "hire"),
		command("user role", "hire admin"),
		command("user sign-out", "hire"),
		command("user deactivate", "hire"),
		command("user restore", "hire"),
		command("invite create", "friend@example.com").save("invitation_id", "invitations.0.id"),
		command("invite resend", "{invitation_id}"),
		command("invite revoke", "{invitation_id}"),
		command("invite all", "--dry-run"),
		command("permissions set", "--invite members"),
		command("sign-in-policy set", "--max-session-age 48h"),
		command("retention set", "30d --dry-run"),
		command("scim create-token", "--yes"),
		command("scim revoke-token", ""),
		command("search", "needle --user light"),
		command("chat", "--plain --user light --channel all-hands"),
		command("seed", "--users 5"),
		command("workspace update", slug+" --name Acme"),
		command("export personal", "{out} --user light"),
		command("export slack", "{out}"),
		command("import slack", "{dir}/slack.zip"),
		command("import check", "{dir}/slack.zip"),
		command("import drop", "from-slack --yes"),
		command("import mattermost", "{dir}/mattermost.jsonl"),
		command("backup create", "--to {dir}/backups"+key).named("in full"),
		command("backup create", "--to {dir}/backups"+key).named("without changes"),
		route("post-message", "light").named("for a backup").body(`{"text":"new"}`),
		command("backup create", "--to {dir}/backups"+key).named("after a post"),
		command("backup list", "--from {dir}/backups"+key),
		command("backup verify", "--from {dir}/backups"+key),
	}
}

// writeInputs writes the files that commands read.
func writeInputs(s *site) {
	s.writeFile("manifest.yaml", "display_information:\n  name: assistant\nsettings:\n  socket_mode_enabled: true\n")
	s.writeFile("logo.png", picture())
	s.writeFile("mattermost.jsonl", `{"type":"version","version":1}
{"type":"team","team":{"name":"team","display_name":"Team","type":"O"}}
{"type":"channel","channel":{"team":"team","name":"from-mattermost","display_name":"From Mattermost","type":"O"}}
{"type":"user","user":{"username":"max","email":"max@example.com","teams":[{"name":"team","channels":[{"name":"from-mattermost"}]}]}}
{"type":"post","post":{"team":"team","channel":"from-mattermost","user":"max","message":"hello","create_at":1600000000000}}
`)
	var export bytes.Buffer
	w := zip.NewWriter(&export)
	testutil.Must(s.t, w.AddFS(fstest.MapFS{
		"users.json":                 {Data: []byte(`[{"id":"USAM","team_id":"T2","name":"sam"}]`)},
		"channels.json":              {Data: []byte(`[{"id":"CSLACK","name":"from-slack","created":1500000000,"members":["USAM"]}]`)},
		"from-slack/2020-09-13.json": {Data: []byte(`[{"type":"message","user":"USAM","text":"hello","ts":"1600000000.000100"}]`)},
	}))
	testutil.Must(s.t, w.Close())
	s.writeFile("slack.zip", export.String())
}
