package scaling

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"parley/bench/skewed"
)

// subject is a workspace on a running server.
type subject struct {
	*server
	*skewed.Workspace

	slug, scimToken string
}

// operation is something that a run times in both workspaces.
type operation struct {
	name string
	run  func(context.Context) error
	// samples is how often a run repeats it, to take the median.
	samples int
	// grows is true if its result is larger in the large workspace.
	grows bool
}

const requestSamples, commandSamples = 9, 1

// The names of the operations that the benchmark compares with each other.
const (
	FullBackup = "backup create --full"
	Restore    = "backup restore"
)

// keyFile is the backup key in the working directory.
const keyFile = "backup.key"

// operations returns the operations in the order in which they must run.
func (s *subject) operations() []operation {
	largest := "/channels/" + string(s.Largest())
	owner, busiest, light := s.Owner.Token, s.Busiest.Token, s.Light.Token
	lastPage := fmt.Sprint("&startIndex=", len(s.Others))
	backup := "backup create --key " + keyFile + " --to backups-" + s.slug
	return []operation{
		s.get("history", busiest, largest+"/messages?limit=10"),
		s.get("replies", busiest, largest+"/messages/"+string(s.LongThread)+"/replies?limit=10"),
		s.get("channel users", busiest, largest+"/users?limit=10"),
		s.get("user directory", busiest, "/users/directory?limit=10"),
		s.get("user directory by name", busiest, "/users/directory?limit=10&q=light"),
		s.get("user autocomplete", busiest, "/users?limit=10&q=light"),
		s.get("channels by name", busiest, "/channels?limit=10&q=every"),
		s.get("own channels, light user", light, "/channels?mine=true"),
		s.get("threads, busiest user", busiest, "/threads?limit=10"),
		s.get("mentions, busiest user", busiest, "/mentions?limit=10"),
		s.get("reactions, busiest user", busiest, "/reactions?limit=10"),
		s.get("inbox, busiest user", busiest, "/inbox"),
		s.get("unread counts, light user", light, "/unread"),
		growing(s.get("unread counts, busiest user", busiest, "/unread")),
		s.get("search for a common word", light, "/search?limit=10&q=ban"),
		s.get("apps", light, "/apps"),
		s.get("bots", owner, "/admin/bots"),
		s.get("users by role", owner, "/admin/users?limit=10&role=owner"),
		s.get("audit log by actor", owner, "/admin/audit?limit=10&actor="+string(s.Owner.ID)),
		s.get("audit log by action", owner, "/admin/audit?limit=10&action=bot.create"),
		s.get("audit log by target", owner, "/admin/audit?limit=10&target="+string(s.Bot)),
		s.request("SCIM users, first page", requestSamples, s.scimToken, http.MethodGet, "/scim/v2/Users?count=20", ""),
		s.request("SCIM users, last page", requestSamples, s.scimToken, http.MethodGet, "/scim/v2/Users?count=20"+lastPage, ""),
		s.request("post", requestSamples, s.Colleagues[0].Token, http.MethodPost, "/api/v1"+largest+"/messages", `{"text":"hello"}`),
		s.command("export personal, light user", "export personal --user light personal-"+s.slug+".zip"),
		s.command("erasure preview, light user", "user erase light --content --dry-run"),
		s.command("retention preview", "retention set 30d --dry-run"),
		growing(s.command(FullBackup, backup+" --full")),
		s.command("backup create without changes", backup),
		s.request("archive the largest channel", 1, owner, http.MethodPatch, "/api/v1"+largest, `{"archived":true}`),
		s.request("make the busiest user a guest", 1, owner, http.MethodPut, "/api/v1/admin/users/"+string(s.Busiest.ID)+"/role",
			`{"role":"guest","channel_ids":["`+string(s.Quiet())+`"]}`),
		growing(s.command(Restore, "backup restore --replace --key "+keyFile+" --from backups-"+s.slug)),
	}
}

func growing(o operation) operation {
	o.grows = true
	return o
}

func (s *subject) get(name, token, path string) operation {
	return s.request(name, requestSamples, token, http.MethodGet, "/api/v1"+path, "")
}

func (s *subject) request(name string, samples int, token, method, path, body string) operation {
	return operation{name: name, samples: samples, run: func(ctx context.Context) error { return s.send(ctx, token, method, path, body) }}
}

func (s *subject) command(name, line string) operation {
	return operation{name: name, samples: commandSamples, run: func(ctx context.Context) error {
		_, err := s.cli.Run(ctx, append(strings.Fields(line), "--workspace", s.slug)...)
		return err
	}}
}
