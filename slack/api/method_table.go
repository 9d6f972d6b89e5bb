package api

import (
	"context"
	"maps"
	"slices"
	"strings"

	"parley/internal/wire/cellapi"
)

// handler serves a Web API method. It returns the members of a successful response, other than ok.
type handler func(ctx context.Context, r *request) (object, error)

// method is a Web API method. "make slack-docs" lists the methods in docs/api/slack.md.
type method struct {
	handle handler
	token  cellapi.BotCredentialKind // empty if the method needs no token
	// scopes has the scopes of which the bot needs one. If the first starts with "*:", the scope depends
	// on the type of the channel, and the handler checks it.
	scopes []string
	// args has the supported arguments. NAME=VALUE is an argument that is supported only with this value.
	// Any other argument gives a warning, unless it is empty or false. "*" accepts every argument.
	args []string
	note string // Markdown for the documentation, without a final period
}

// botMethod returns a method that needs a bot token. Spaces separate the items of scopes and args.
func botMethod(handle handler, scopes, args, note string) method {
	return method{handle: handle, token: cellapi.BotToken, scopes: strings.Fields(scopes), args: strings.Fields(args), note: note}
}

// onlyPosts reports whether a restricted bot may call a method. None of them reads or changes an earlier message.
func onlyPosts(name string) bool {
	return slices.Contains([]string{
		"auth.test", "chat.postMessage", "chat.meMessage", "chat.postEphemeral", "chat.scheduleMessage",
		"chat.startStream", "chat.appendStream", "chat.stopStream", "files.getUploadURLExternal", "files.completeUploadExternal",
	}, name)
}

// Arguments that several methods share. Each list ends with a space.
const (
	// contentArgs are the arguments that args.compose reads.
	contentArgs = "text blocks attachments markdown_text mrkdwn link_names parse unfurl_links "
	// authorArgs are the arguments that request.content adds.
	authorArgs = "username icon_emoji icon_url "
	// postArgs are the arguments of a new message, also in a webhook's payload.
	postArgs = "channel thread_ts reply_broadcast metadata " + contentArgs + authorArgs
	pageArgs = "cursor limit "
)

// methodTable returns the Web API methods by name.
func (a *Adapter) methodTable() map[string]method {
	table := map[string]method{
		"api.test": {handle: apiTest, args: []string{"*"}, note: "Needs no token"},

		"apps.connections.open": {handle: a.sockets.connectionsOpen, token: cellapi.AppToken, note: "Needs the app token; see [Socket Mode](slack-apps.md#socket-mode)"},

		"auth.test": botMethod(authTest, "", "", ""),

		"views.open": botMethod(a.viewsMethod(cellapi.ViewOpen), "", "trigger_id view", "See [Views](slack-apps.md#views)"),

		"views.publish": botMethod(a.viewsMethod(cellapi.ViewPublish), "", "user_id view hash", "The manifest must enable the Home tab"),

		"views.push": botMethod(a.viewsMethod(cellapi.ViewPush), "", "trigger_id view", ""),

		"views.update": botMethod(a.viewsMethod(cellapi.ViewUpdate), "", "view_id external_id view hash", ""),
	}
	maps.Copy(table, messageMethods())
	maps.Copy(table, conversationMethods())
	maps.Copy(table, workspaceMethods())
	return table
}

func messageMethods() map[string]method {
	return map[string]method{
		"assistant.threads.setStatus": botMethod(assistantSetStatus, "chat:write", "channel_id thread_ts status", "See [Streaming replies](#streaming-replies)"),

		"assistant.threads.setSuggestedPrompts": botMethod(withoutEffect("Parley does not show suggested prompts; post them as buttons"), "chat:write", "*",
			"Has no effect, and returns the warning `no_effect`"),

		"assistant.threads.setTitle": botMethod(withoutEffect("threads have no title in Parley"), "chat:write", "*", "Has no effect, and returns the warning `no_effect`"),

		"chat.appendStream": botMethod(chatAppendStream, "chat:write", "channel ts markdown_text chunks", "See [Streaming replies](#streaming-replies)"),

		"chat.delete": botMethod(chatDelete, "chat:write", "channel ts", "Only the bot's own messages"),

		"chat.deleteScheduledMessage": botMethod(chatDeleteScheduledMessage, "chat:write", "channel scheduled_message_id", ""),

		"chat.getPermalink": botMethod(chatGetPermalink, "", "channel message_ts", "The message's link in the web client"),

		"chat.meMessage": botMethod(chatMeMessage, "chat:write", "channel text", "Posts `text` in italics, without a subtype"),

		"chat.postEphemeral": botMethod(chatPostEphemeral, "chat:write", "channel user thread_ts "+contentArgs+authorArgs, "See [Ephemeral messages](slack-apps.md#ephemeral-messages)"),

		"chat.postMessage": botMethod(chatPostMessage, "chat:write", postArgs, "`channel` is an ID, a name, a user ID or an `@name`"),

		"chat.scheduleMessage": botMethod(chatScheduleMessage, "chat:write", "post_at "+postArgs,
			"A bot can have 200 [scheduled messages](messages.md#scheduled-messages-and-reminders), up to 2 years ahead"),

		"chat.scheduledMessages.list": botMethod(chatScheduledMessagesList, "", "channel oldest latest "+pageArgs,
			"A message that could not be posted stays listed, with the cause in `failure`, until the bot deletes it"),

		"chat.startStream": botMethod(chatStartStream, "chat:write",
			"channel thread_ts markdown_text chunks recipient_user_id recipient_team_id task_display_mode=timeline "+authorArgs, "See [Streaming replies](#streaming-replies)"),

		"chat.stopStream": botMethod(chatStopStream, "chat:write", "channel ts markdown_text chunks blocks metadata", "See [Streaming replies](#streaming-replies)"),

		"chat.update": botMethod(chatUpdate, "chat:write", "channel ts metadata file_ids reply_broadcast "+contentArgs,
			"Omitted content is kept, except that new `text` without `blocks` removes the blocks. "+
				"`[]` removes blocks or attachments. See [Updates](#updates)"),

		"files.completeUploadExternal": botMethod(filesCompleteUpload, "files:write", "files channel_id channels thread_ts initial_comment blocks "+authorArgs,
			"See [Files](#files)"),

		"files.getUploadURLExternal": botMethod(filesGetUploadURL, "files:write", "filename length", "See [Files](#files)"),

		// slack-go sends count and page. They apply to comments, which files do not have.
		"files.info": botMethod(filesInfo, "files:read", "file count page "+pageArgs, "A file that the bot uploaded, or in one of its channels"),

		"pins.add": botMethod(pinsAdd, "pins:write", "channel timestamp", "A channel can have 100 pins"),

		"pins.list": botMethod(pinsList, "pins:read", "channel", "The bot must be a member. Items have no `created`"),

		"pins.remove": botMethod(pinsRemove, "pins:write", "channel timestamp", ""),

		"reactions.add": botMethod(reactionsAdd, "reactions:write", "channel timestamp name", "Standard and custom emoji"),

		"reactions.remove": botMethod(reactionsRemove, "reactions:write", "channel timestamp name", ""),
	}
}

func conversationMethods() map[string]method {
	return map[string]method{
		"conversations.archive": botMethod(conversationsArchive, manageScopes, "channel", "The bot must be a member. A default channel cannot be archived"),

		"conversations.create": botMethod(conversationsCreate, manageScopes, "name is_private", "The bot becomes a member"),

		"conversations.history": botMethod(conversationsHistory, "*:history", "channel oldest latest inclusive include_all_metadata "+pageArgs,
			"The bot must be a member. A page has at most 200 messages"),

		"conversations.info": botMethod(conversationsInfo, "*:read", "channel include_num_members", ""),

		"conversations.invite": botMethod(conversationsInvite, manageScopes+"channels:write.invites groups:write.invites", "channel users force",
			"Up to 1,000 users, and no guests. If only some are already members, it adds the others"),

		"conversations.join": botMethod(conversationsJoin, "channels:join", "channel", ""),

		"conversations.kick": botMethod(conversationsKick, manageScopes, "channel user", "Like a member, only in a private channel, and not its creator"),

		"conversations.leave": botMethod(conversationsLeave, manageScopes, "channel", ""),

		"conversations.list": botMethod(conversationsList, "*:read", "types exclude_archived "+pageArgs,
			"As in Slack, a filtered page can be short although more follow"),

		"conversations.members": botMethod(conversationsMembers, "*:read", "channel "+pageArgs, ""),

		"conversations.open": botMethod(conversationsOpen, "im:write mpim:write", "channel users return_im", "A group needs `mpim:write`"),

		"conversations.rename": botMethod(conversationsRename, manageScopes, "channel name", "Only a channel that the bot created"),

		"conversations.replies": botMethod(conversationsReplies, "*:history", "channel ts oldest latest inclusive include_all_metadata "+pageArgs,
			"The bot must be a member. A page has at most 200 messages"),

		"conversations.setPurpose": botMethod(conversationsSetPurpose, manageScopes+"channels:write.topic groups:write.topic", "channel purpose",
			"The web client shows the purpose as the channel's description"),

		"conversations.setTopic": botMethod(conversationsSetTopic, manageScopes+"channels:write.topic groups:write.topic", "channel topic",
			"Direct conversations have no topic"),

		"conversations.unarchive": botMethod(conversationsUnarchive, manageScopes, "channel", "The bot must be a member"),
	}
}

func workspaceMethods() map[string]method {
	return map[string]method{
		"bots.info": botMethod(botsInfo, "users:read", "bot", ""),

		"emoji.list": botMethod(emojiList, "emoji:read", "", "An image's URL needs the bot token and `files:read`"),

		"team.info": botMethod(teamInfo, "team:read", "team", "`domain` is the workspace's slug"),

		"usergroups.create": botMethod(usergroupsCreate, "usergroups:write", "name handle description include_count", "`handle` defaults to the words of `name`"),

		"usergroups.disable": botMethod(usergroupsDisable, "usergroups:write", "usergroup include_count", "Removes all members. The group stays listed"),

		"usergroups.enable": botMethod(usergroupsEnable, "usergroups:write", "usergroup include_count", "Changes nothing, and does not restore the members"),

		"usergroups.list": botMethod(usergroupsList, "usergroups:read users:read", "include_users include_count include_disabled", ""),

		"usergroups.update": botMethod(usergroupsUpdate, "usergroups:write", "usergroup name handle description include_count", ""),

		"usergroups.users.list": botMethod(usergroupsUsersList, "usergroups:read users:read", "usergroup include_disabled", ""),

		"usergroups.users.update": botMethod(usergroupsUsersUpdate, "usergroups:write", "usergroup users include_count", "Up to 1,000 users"),

		"users.conversations": botMethod(usersConversations, "*:read", "user types exclude_archived "+pageArgs, "Only conversations that the bot can see"),

		// slack-go always sends include_locale, so a warning would tell its users nothing.
		"users.info": botMethod(usersInfo, "users:read", "user users include_locale", "Users have no `locale` or picture. `profile.email` needs `users:read.email`"),

		"users.list": botMethod(usersList, "users:read", "include_locale "+pageArgs, "As for `users.info`"),

		"users.lookupByEmail": botMethod(usersLookupByEmail, "users:read.email", "email",
			"Like `profile.email`, it omits an address that its user entered and has not confirmed"),

		"users.profile.get": botMethod(usersProfileGet, "users.profile:read", "user include_labels", "Profiles have no custom fields"),
	}
}
