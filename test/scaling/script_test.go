package scaling_test

import (
	"time"

	"parley/internal/wire/chat"
)

// The script has the steps for which discover's defaults are not enough. They run in order, and later ones use what earlier
// ones have saved. A step should act on the largest channel, thread or list that its operation can meet.

const manifest = `display_information:\n  name: helper\nsettings:\n  socket_mode_enabled: true`

// creationSteps create what the discovered steps read.
func creationSteps() []step {
	tomorrow := time.Now().AddDate(0, 0, 1).Format(time.RFC3339)
	schedule := `{"kind":"message","channel_id":"{channel_id}","text":"later","at":"` + tomorrow + `"}`
	return []step{
		job("backup").named("for the first time").until("parley_backup_points_total").beside("backup"),
		command("backup status", ""),
		command("user deactivate", "typical").named("for an erasure"),
		command("user deactivate", "colleague-7").named("for another erasure"),
		route("admin-put-users", "owner").body(`{"users":[{"name":"visitor","guest":true},{"name":"spare"}]}`).
			save("visitor", "users.0.id").save("spare", "users.1.id").after(func(s *site) { s.deactivated = time.Now() }),
		route("admin-put-users", "owner").named("for an import").
			body(`{"users":[{"name":"newcomer","origin":"slack:T1/UNEW","email":"newcomer@example.com"}]}`),
		route("admin-set-guest-channels", "owner").with("user_id", "{visitor}").body(`{"channel_ids":["{channel_id}"]}`),
		command("workspace token", slug+" --user visitor").save("guest_token", "token"),
		route("add-members", "owner").body(`{"user_ids":["{robot}"]}`).withDerived(),
		route("post-message", "light").body(`{"text":"needle"}`).save("own_message", "message_id").withDerived(),
		route("post-message", "busiest").named("to @channel").body(`{"text":"@channel hello"}`).withDerived(),
		route("post-message", "busiest").named("to a group").body(`{"text":"@staff hello"}`).withDerived(),
		route("post-message", "busiest").named("in a thread").body(`{"text":"@light hello","thread_root":"{message_id}"}`).
			save("reply", "message_id"),
		route("post-message", "busiest").named("in a conversation").with("channel_id", "{conversation}").
			body(`{"text":"hello"}`).withDerived(),
		route("post-message", "robot").body(`{"text":"thinking","rich":{"stream":"`+string(chat.StreamOpen)+`"}}`).
			save("stream", "message_id"),
		route("upload-file", "light").params("name=picture.png").body(picture()).header("Content-Type", "image/png").save("file_id", "id"),
		route("post-message", "light").named("with a file").body(`{"file_ids":["{file_id}"]}`).withDerived(),
		route("pin-message", "busiest"),
		route("save-message", "busiest"),
		route("add-bookmark", "busiest").body(`{"title":"Wiki","url":"{url}"}`).save("bookmark_id", "bookmarks.0.id"),
		route("save-draft", "busiest").body(`{"text":"unsent"}`),
		route("create-scheduled", "busiest").body(schedule).save("scheduled_id", "id"),
		route("create-scheduled", "light").body(schedule).save("canceled", "id"),
		route("admin-create-app", "owner").body(`{"manifest":"`+manifest+`"}`).save("app_id", "id"),
		route("admin-get-app", "owner").with("bot_id", "{app_id}"),
		route("admin-put-command", "owner").with("name", "deploy").body(`{"bot_user_id":"{robot}"}`),
		route("admin-create-webhook", "owner").body(`{"channel_id":"{channel_id}"}`).save("webhook_id", "id"),
		route("admin-create-invitations", "owner").body(`{"emails":"invited@example.com"}`).save("invitation_id", "invitations.0.id"),
		route("admin-put-import-records", "owner").body(`{"records":[{"name":"a","value":"b"}]}`),
		route("create-scim-token", "service").save("scim_token", "token"),
		scim("POST", "/Users").body(`{"userName":"provisioned","externalId":"entry-1"}`).save("provisioned", "id"),
		scim("POST", "/Groups").body(`{"displayName":"crew","members":[{"value":"{provisioned}"}]}`).save("scim_group", "id"),
		route("start-export", "owner").save("export_id", "id"),
		route("start-personal-export", "light").save("personal_export", "id"),
		route("admin-start-personal-export", "service"),
	}
}

// readSteps are reads whose arguments discover cannot guess.
func readSteps() []step {
	personal := func(id string) step { return route(id, "light").with("export_id", "{personal_export}") }
	return []step{
		personal("list-personal-export-section").with("name", "messages_and_reactions"),
		personal("get-personal-export"),
		personal("download-personal-export"),
		route("get-profile-email", "busiest").with("user_id", "{busiest}"),
		route("list-thread-participants", "light").params("ids={message_id}"),
		route("resolve-slack-ids", "light").params("ids=U0000003,C0000001"),
		route("search", "busiest").params("q=needle"),
		route("search", "light").params("q=needle"),
		route("search", "light").named("in a channel").params("q=needle&channel_id={channel_id}"),
		route("search", "light").named("by an author").params("q=from:light"),
		route("search", "light").named("for a common word").params("q=ban&sort=relevant"),
		connect("light"),
		connect("busiest"),
		scim("GET", "/Users?count=10"),
		scim("GET", "/Users?count=10&startIndex={last_page}"),
		scim("GET", "/Users?filter=userName+eq+%22light%22"),
		scim("GET", "/Users?filter=externalId+eq+%22entry-1%22"),
		scim("GET", "/Users/{provisioned}"),
		scim("GET", "/Groups?count=10&excludedAttributes=members"),
		scim("GET", "/Groups/{scim_group}"),
	}
}

// changeSteps change messages, channels and settings.
func changeSteps() []step {
	const (
		tus         = "Tus-Resumable"
		importBatch = `{"from":0,"messages":[{"user_id":"{busiest}","ts":"2020-01-01T00:00:00Z","text":"old"}]}`
	)
	own := func(id string) step { return route(id, "light").with("message_id", "{own_message}") }
	upload := func(id string) step { return route(id, "light").with("file_id", "{upload}").header(tus, "1.0.0") }
	createUpload := route("create-upload", "light").header(tus, "1.0.0").header("Upload-Length", "10").
		header("Upload-Metadata", "filename YS50eHQ=")
	uploadPicture := route("upload-file", "light").params("name=picture.png").body(picture()).header("Content-Type", "image/png")
	imported := func(id string) step { return route(id, "owner").with("channel_id", "{imported}") }
	return []step{
		own("edit-message").body(`{"text":"needle @channel"}`).withDerived(),
		own("remove-link-preview").with("preview_id", "0a1b2c3d"),
		route("add-reaction", "light").with("name", "tada"),
		route("remove-reaction", "light").with("name", "tada"),
		route("unpin-message", "busiest"),
		route("broadcast-reply", "busiest").with("message_id", "{reply}").withDerived(),
		route("unsave-message", "busiest"),
		route("append-to-message", "robot").with("message_id", "{stream}").body(`{"parts":[{"markdown":"done"}],"stop":true}`),
		route("set-thread-status", "robot").body(`{"thread_root":"{message_id}","status":"thinking"}`),
		route("post-ephemeral", "robot").body(`{"user_id":"{light}","text":"psst"}`),
		route("run-command", "busiest").body(`{"command":"topic","text":"news","builtin":true}`),
		route("preview-command", "busiest").body(`{"command":"dnd","text":"1h"}`),
		route("send-interaction", "busiest").body(`{"type":"view_closed","view_id":"V1"}`),
		route("mark-read", "busiest").body(`{"last_read_message_id":"{own_message}"}`),
		route("mark-unread", "busiest").body(`{"message_id":"{message_id}"}`),
		route("follow-thread", "light"),
		route("mark-thread-read", "light").body(`{"last_read_message_id":"{reply}"}`),
		route("unfollow-thread", "light"),
		route("mark-all-read", "light"),
		route("mark-all-read", "busiest"),
		route("edit-bookmark", "busiest").body(`{"title":"Handbook","url":"{url}"}`),
		route("remove-bookmark", "busiest"),
		route("update-scheduled", "busiest").body(`{"text":"sooner"}`),
		route("send-scheduled", "busiest"),
		route("cancel-scheduled", "light").with("scheduled_id", "{canceled}"),
		route("create-section", "busiest").with("section_id", "work").body(`{"name":"Work"}`),
		route("change-section", "busiest").with("section_id", "work").body(`{"collapsed":true}`),
		route("move-to-section", "busiest").body(`{"section_id":"work"}`),
		route("remove-from-section", "busiest"),
		route("delete-section", "busiest").with("section_id", "work"),
		route("set-preferences", "busiest").body(`{"preferences":{"theme":"dark"}}`),
		route("update-profile", "busiest").body(`{"display_name":"Busy"}`),
		route("set-away", "busiest").body(`{"away":true}`),
		route("set-notification-settings", "busiest").body(`{"keywords":["urgent"]}`),
		route("set-channel-notifications", "busiest").body(`{"level":"all"}`),
		route("add-device", "busiest").after(subscribeToPush).body("{device}").save("device_id", "id"),
		route("send-test-notification", "busiest"),
		route("remove-device", "busiest"),

		createUpload,
		upload("get-upload").after(saveUpload),
		upload("append-upload").header("Content-Type", "application/offset+octet-stream").header("Upload-Offset", "0").body("12345"),
		upload("delete-upload"),
		createUpload.named("for an admin to cancel"),
		route("admin-cancel-upload", "owner").after(saveUpload).with("file_id", "{upload}"),
		createUpload.named("for the operator to cancel"),
		command("upload cancel", "{upload}").after(saveUpload),
		uploadPicture.named("for an avatar").save("upload", "id"),
		route("set-avatar", "light").body(`{"file_id":"{upload}"}`),
		route("delete-avatar", "light"),
		uploadPicture.named("for an emoji").save("upload", "id"),
		route("add-emoji", "light").with("name", "mine").body(`{"file_id":"{upload}"}`),
		route("delete-emoji", "light").with("name", "mine"),
		uploadPicture.named("to delete").save("upload", "id"),
		route("delete-file", "light").with("file_id", "{upload}"),
		job("file-sweep"),

		route("create-channel", "busiest").body(`{"name":"own"}`),
		route("update-channel", "owner").body(`{"name":"all-hands"}`),
		route("leave-channel", "busiest").withDerived(),
		route("join-channel", "busiest").withDerived(),
		route("remove-member", "owner").with("user_id", "{colleague-2}"),
		route("open-dm", "busiest").body(`{"user_ids":["{light}"]}`),
		route("close-dm", "busiest").with("channel_id", "{conversation}"),
		route("dismiss-channel-notices", "busiest").body(`{"ids":["1-{channel_id}"]}`),
		route("admin-create-channel", "owner").body(`{"name":"imported","import_digest":"a"}`).save("imported", "id"),
		imported("admin-import").body(importBatch),
		imported("admin-finish-import"),
		imported("admin-detach-import"),
		route("admin-create-channel", "owner").named("for a conversation").body(`{"name":"direct","import_digest":"b","private":true}`).
			save("imported", "id"),
		imported("admin-import").named("for a conversation").body(importBatch),
		imported("admin-finish-dm-import").body(`{"user_ids":["{busiest}","{colleague-6}"]}`),
		route("admin-amend-import", "owner").body(`{"amendments":[{"message_id":"{message_id}","text":"amended"}]}`),

		route("create-user-group", "owner").body(`{"handle":"pair","add_user_ids":["{light}"]}`),
		route("update-user-group", "owner").body(`{"add_user_ids":["{spare}"]}`),
		route("admin-create-bot", "owner").body(`{"name":"second"}`).save("bot_id", "id"),
		route("admin-update-bot", "owner").body(`{"scopes":["chat:write"]}`),
		route("admin-rotate-bot", "owner"),
		route("admin-revoke-bot", "owner"),
		route("admin-update-app", "owner").with("bot_id", "{app_id}").body(`{"manifest":"` + manifest + `"}`),
		route("admin-delete-command", "owner").with("name", "deploy"),
		route("admin-rotate-webhook", "owner").save("webhook_id", "id"),
		route("admin-revoke-webhook", "owner"),
		route("admin-set-calls", "owner").body(`{"link_template":"https://meet.example.com/{room}"}`),
		route("admin-set-link-previews", "owner").body(`{"enabled":false}`),
		route("set-notification-policy", "owner").body(`{"hide_text":true}`),
		route("admin-update-permissions", "owner").body(`{"invite":"admins"}`),
		route("set-quota", "owner").body(`{"quota_bytes":1000000000}`),
		route("set-workspace-name", "owner").body(`{"name":"Acme Inc"}`),
		route("set-workspace-icon", "owner").body(`{"icon":"AI"}`),
		route("admin-set-retention", "owner").named("as a preview").body(`{"days":30,"dry_run":true}`),
		route("admin-set-channel-retention", "owner").named("as a preview").body(`{"days":30,"dry_run":true}`),
	}
}

// deletionSteps come last, because they destroy what other steps use.
func deletionSteps() []step {
	account := func(standing string) step {
		return route("admin-set-standing", "owner").with("user_id", "{busiest}").named(standing).body(`{"standing":"` + standing + `"}`)
	}
	return []step{
		route("delete-message", "owner"),
		route("delete-user-group", "owner"),
		route("admin-set-role", "owner").with("user_id", "{light}").body(`{"role":"admin"}`),
		route("admin-set-role", "owner").named("to make the busiest user a guest").with("user_id", "{busiest}").
			body(`{"role":"guest","channel_ids":["{quiet}"]}`),
		job("outbox").withDerived(),
		account("sign_out"), account("deactivate"), account("restore"),
		command("user erase", "light --content --dry-run").named("as a preview"),
		route("admin-erase-user", "owner").with("user_id", "{typical}").body(`{"content":true}`).after(awaitErasureDelay),
		job("erasure"),
		route("admin-get-erasure", "owner").with("user_id", "{typical}"),
		command("user erase", "colleague-7 --yes").beside("erasure"),
		route("make-channel-private", "owner"),
		route("admin-look", "owner").body(`{"why":"a complaint"}`),
		route("update-channel", "owner").named("to archive").body(`{"archived":true}`),
		route("admin-set-channel-retention", "owner").with("channel_id", "{quiet}").body(`{"days":30}`),
		job("retention").named("for one channel"),
		route("admin-delete-channel", "owner"),
		job("purge").named("of the largest channel"),
		route("admin-set-retention", "owner").body(`{"days":30}`),
		job("retention").named("for the workspace"),
		command("backup restore", "--from {dir}/backups --key {dir}/backup.key --replace"),
		command("workspace review", slug),
		command("workspace unlock", slug),
		route("admin-sign-out-tools", "service").after(func(s *site) { s.signIn("service", "--role", "admin") }),
		command("workspace delete", slug+" --yes --wait 0"),
	}
}
