package scaling_test

import (
	"slices"

	"parley/bench/skewed"
)

// notRun returns the operations that cannot succeed here, with the reasons.
func notRun() map[string]string {
	const (
		ldap       = "it needs an LDAP server, which make test does not install"
		secondCell = "it needs a second cell; a copy reads the source as a backup does, and fills the target as a restore does"
		restricted = "it needs a token whose creator a directory has deactivated, and reads what review-directory reads"
	)
	return map[string]string{
		"test-ldap": ldap, "sync-ldap": ldap, "parley ldap set": ldap, "parley ldap test": ldap, "parley ldap sync": ldap,
		"parley workspace move": secondCell, "parley workspace failover": secondCell,
		"parley workspace discard-copy": secondCell, "parley workspace export-lost": secondCell,
		"confirm-token": restricted, "parley directory confirm": restricted,
	}
}

// exceptions returns the steps whose work may grow, and by how much. The first that matches a step applies.
func exceptions(small, large skewed.Size) []exception {
	ratio := func(large, small int) growth {
		return func(comparison) float64 { return float64(large) / float64(small) }
	}
	var (
		users     = ratio(large.Users, small.Users)
		channels  = ratio(large.Channels, small.Channels)
		messages  = ratio(large.Messages, small.Messages)
		files     = ratio(large.Files, small.Files)
		reactions = ratio(large.Reactions, small.Reactions)
		busiest   = ratio(large.Threads, small.Threads)
		result    = func(c comparison) float64 { return float64(c.large.resultBytes) / float64(max(c.small.resultBytes, 1)) }
	)
	return slices.Concat(
		allow(result, "the result is a whole list, or a page that the small workspace does not fill",
			"export-users", "export-channels", "export-members", "export-messages", "parley user list", "parley channel list",
			"parley directory unmanaged", "admin-invite-all", "list-unread as busiest"),
		allow(users, "it copies, checks or deletes the whole workspace",
			"job backup", "parley backup create in full", "download-export", "parley export slack", "parley workspace review",
			"job retention for the workspace"),
		allow(messages, "it copies, indexes or checks every message",
			"parley backup restore", "admin-rebuild-search", "parley cell search rebuild", "job refill/tokenizer-2", "job earlier_edits"),
		allow(files, "it checks every file", "parley scrub start", "job file-orphans"),
		allow(users, "it changes or lists every member or user",
			"admin-delete-channel", "delete-user-group", "parley invite all"),
		allow(messages, "it counts every message that is due",
			"admin-set-retention as owner as a preview", "admin-set-channel-retention as owner as a preview", "parley retention set"),
		allow(channels, "it checks the head of every channel",
			"job author_index", "admin-preview-erasure", "parley user erase", "parley workspace copies",
			"list-personal-export-section", "(start|admin-start|get|download)-personal-export", "parley export personal"),
		allow(users, "it looks for the user's name in the audit log", "admin-erase-user"),
		allow(users, "it lists all imported channels, and an import also all users", "parley import (slack|mattermost|check|drop|list)"),
		allow(users, "it finds the invitation in the list of all", "parley invite (resend|revoke)"),
		allow(users, "the terminal client loads all users and channels to complete their names", "parley chat"),
		allow(busiest, "it reads or changes each of the caller's channels and followed threads",
			"get-inbox as busiest", "list-threads as busiest", "list-mentions as busiest", "mark-all-read as busiest",
			"list-channels as busiest mine=true", "admin-set-role as owner to make the busiest user a guest"),
		allow(reactions, "it reads a message with all its reactions, which are stored one by one",
			"get-message", "list-replies", "list-pins", "pin-message", "(un)?save-message", "list-saved as busiest",
			"list-threads as light", "post-message as busiest in a thread",
			"delete-message", "mark-unread", "get-thread-state", "set-thread-status", "list-thread-participants", "get-link-previews",
			"explain-notification", "admin-amend-import", "admin-list-imported-messages", "(un)?follow-thread", "mark-thread-read"),
		allow(messages, "the index reads the whole posting list of each term", "search as light (in a channel|for a common word)"),
		allow(users, "no index serves this filter, so it scans until it has a page",
			"list-(channel-users|user-directory|channels) as .* q=light", "admin-list-users as owner (q|role|status)=.*",
			"admin-list-audit as owner (since|until)=.*", "resolve-slack-ids", "admin-list-imports"),
		allow(users, "the total counts all users, and the pages of one listing share that scan", `SCIM GET /Users\?count=10.*`),
	)
}
