package importer

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"unicode/utf8"

	"parley/internal/collect"
	"parley/internal/mailaddr"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
	"parley/slack/archive"
)

// Person is the import result for one exported user.
type Person struct {
	SlackID   string          `json:"slack_id"`
	SlackName string          `json:"slack_name"`
	ID        topology.UserID `json:"id,omitempty"` // empty for a new user in a dry run
	Name      string          `json:"name"`
	Outcome   string          `json:"outcome"` // found, joined or added
}

// People returns the result for each exported user, in export order.
func (im *Importer) People() []Person { return im.userResults }

// userOrigin returns the origin of u. Guests belong to a different Slack team.
func (im *Importer) userOrigin(u *archive.User) string {
	if u.Team == "" || u.Team == im.export.Team {
		return im.origin(u.ID)
	}
	return "slack:" + escapeID(u.Team) + "/" + escapeID(u.ID)
}

// matchUsers calls visit with the workspace's response for each exported user.
func (im *Importer) matchUsers(ctx context.Context, dryRun bool, visit func(*archive.User, userMatch)) error {
	holders := im.emailHolders()
	r := chat.PutUsersRequest{DryRun: dryRun, OtherTeams: im.otherSources()}
	for batch := range slices.Chunk(im.export.Users, chat.BulkMax) {
		r.Users = make([]chat.NewUser, len(batch))
		for i := range batch {
			r.Users[i] = im.newUser(&batch[i], holders[batch[i].Team])
		}
		done, err := im.api.PutPeople(ctx, r)
		if err != nil {
			return err
		}
		if len(done.Users) != len(batch) || len(done.Outcomes) != len(batch) {
			return problem.New(problem.Internal, "sent %d users, but the response has %d", len(batch), len(done.Users))
		}
		for i, u := range r.Users {
			visit(&batch[i], userMatch{done.Users[i], done.Outcomes[i], done.SameEmail[u.Origin], done.Uncertain[u.Origin], slices.Contains(done.Activated, u.Origin)})
		}
	}
	return nil
}

// userMatch is the part of a chat.PutUsersResponse for one user. Absent users have no name.
type userMatch struct {
	user      chat.User
	outcome   string
	sameEmail chat.User
	uncertain chat.UncertainMatch
	activated bool
}

// candidate returns the user who may be the exported one, and whether the import must stop until an admin has decided.
func (m *userMatch) candidate(u *archive.User) (_ chat.User, blocking bool) {
	if m.sameEmail.Name != "" {
		return m.sameEmail, splitsAccount(u, &m.sameEmail, m.outcome)
	}
	return m.uncertain.User, m.uncertain.Kind == chat.DoubtReusedName
}

// otherSources returns the sources of the export's other teams.
func (im *Importer) otherSources() []string {
	teams := im.export.OtherTeams[:min(len(im.export.OtherTeams), chat.BulkMax)]
	return collect.Map(teams, func(team string) string { return strings.ToLower(im.export.Product()) + ":" + escapeID(team) })
}

// putUsers matches the exported users to workspace users and, unless dryRun is set, creates the
// missing ones.
func (im *Importer) putUsers(ctx context.Context, dryRun bool) error {
	im.users, im.matches, im.userResults = map[string]topology.UserID{}, map[string]userMatch{}, make([]Person, 0, len(im.export.Users))
	seenNames := map[string]bool{}
	return im.matchUsers(ctx, dryRun, func(u *archive.User, m userMatch) {
		m = im.access.afterReductions(m)
		im.recordUser(u, m.user, m.outcome, seenNames)
		im.warnUserChanges(u, &m)
		if other, _ := m.candidate(u); other.Name != "" {
			im.matches[u.ID] = m
		}
	})
}

// splitsAccount reports whether importing u would create a second active account for the address of
// other. Either they are one person, whose history would end up in the wrong account, or other has
// entered an address that is not theirs.
func splitsAccount(u *archive.User, other *chat.User, outcome string) bool {
	return outcome == chat.UserAdded && !u.Left && !other.Inactive
}

func describeSameEmail(u *archive.User, other *chat.User) string {
	return u.Name + " (" + u.ID + ") and " + other.Name + " have " + u.Email
}

// checkUsersCertain returns Conflict if an admin must decide on an exported user. It changes nothing.
func (im *Importer) checkUsersCertain() error {
	var taken, reused []string
	for i, m := range im.access.matches {
		u, m := &im.export.Users[i], im.access.afterReductions(m)
		switch other, blocking := m.candidate(u); {
		case !blocking:
		case m.uncertain.Kind == chat.DoubtReusedName:
			reused = append(reused, u.Name)
		default:
			taken = append(taken, describeSameEmail(u, &other))
		}
	}
	if len(reused) > 0 {
		return problem.New(problem.Conflict, "nothing was imported, because these user names may belong to other people than in an earlier import: %s. "+
			"Their address or directory ID has changed, or their account is deactivated. Run with --dry-run --users users.csv to list all %d, "+
			"and enter the existing user if they are the same person, or %q if not", strings.Join(reused[:min(len(reused), maxLabels)], ", "), len(reused), newUserKeyword)
	}
	if len(taken) == 0 {
		return nil
	}
	return problem.New(problem.Conflict, "nothing was imported, because an existing user has an exported user's email address, but has not proved it or belongs to another %s account: %s. "+
		"Run with --dry-run --users users.csv to list all %d, and enter the existing user if they are the same person, or %q if not",
		im.export.Product(), strings.Join(taken[:min(len(taken), maxLabels)], "; "), len(taken), newUserKeyword)
}

// recordUser stores the workspace user that u maps to and warns about unexpected outcomes.
// seenNames holds the names of the exported users processed so far.
func (im *Importer) recordUser(u *archive.User, user chat.User, outcome string, seenNames map[string]bool) {
	im.users[u.ID] = user.ID
	im.userResults = append(im.userResults, Person{u.ID, u.Name, user.ID, user.Name, outcome})
	if im.Mapping[u.ID].New && outcome == chat.UserFound {
		im.warnAt(warnAlreadyMapped, 1, u.File, u.Line, u.Name+" is "+user.Name)
	}
	name := markup.Fold(u.Name)
	if outcome == chat.UserAdded && markup.Fold(user.Name) != name {
		kind := warnNameConflict
		if seenNames[name] { // duplicate name within the export
			kind = warnUserRenamed
		}
		im.list(kind, u.File, u.Line, u.Name+" → "+user.Name)
	}
	seenNames[name] = true
	if outcome == chat.UserAdded && hasNickname(u) {
		im.warnAt(warnNickname, 1, u.File, u.Line, u.DisplayName+" → "+displayNameOf(u))
	}
}

// hasNickname reports whether Slack shows u by something other than the user name, full name or first name.
func hasNickname(u *archive.User) bool {
	full := markup.Fold(u.RealName)
	first, _, _ := strings.Cut(full, " ")
	return full != "" && !slices.Contains([]string{"", markup.Fold(u.Name), full, first}, markup.Fold(u.DisplayName))
}

// displayNameOf returns the full name, followed by the nickname if it fits, so that both find the user.
func displayNameOf(u *archive.User) string {
	both := u.RealName + " (" + u.DisplayName + ")"
	if strings.HasPrefix(u.DisplayName, u.RealName+" (") { // as in "Max Holm (Sales)"
		both = u.DisplayName
	}
	if hasNickname(u) && utf8.RuneCountInString(both) <= chat.NameRunesMax {
		return both
	}
	return cmp.Or(u.RealName, u.DisplayName)
}

// isActive reports whether u still has an account at the source, possibly in another team.
func isActive(u *archive.User) bool { return !u.Left || u.Outside }

// emailHolders returns the holders of the addresses in each Slack team. Bots have their creator's address, and do not count.
func (im *Importer) emailHolders() map[string]mailaddr.Holders {
	out := map[string]mailaddr.Holders{}
	for i := range im.export.Users {
		u := &im.export.Users[i]
		if out[u.Team] == nil {
			out[u.Team] = mailaddr.Holders{}
		}
		out[u.Team].Add(u.Email, isActive(u) && !u.Bot)
	}
	return out
}

func (im *Importer) newUser(u *archive.User, holders mailaddr.Holders) chat.NewUser {
	n := chat.NewUser{Name: u.Name, DisplayName: displayNameOf(u), Title: u.Title, Pronouns: u.Pronouns, Phone: u.Phone, TimeZone: u.TimeZone, Origin: im.userOrigin(u), Email: u.Email}
	n.Bot, n.Guest, n.Inactive = u.Bot, u.Guest && !u.Bot, u.Left                             // these apply only to a new user
	if u.Bot || !strings.Contains(u.Email, "@") || !holders.BelongsTo(u.Email, isActive(u)) { // some users have "none"
		n.Email = ""
	}
	if im.export.Product() != archive.Product { // its IDs are user names
		n.Exported = chat.ExportedUser{ByName: true, LDAPID: u.LDAPID, ProviderID: u.ProviderID, Outside: u.Outside}
		if !im.order.current && !u.Left && !u.Bot { // the user may have left the team since
			n.Inactive, n.Exported.Outside = true, true
		}
	}
	switch is := im.Mapping[u.ID]; {
	case is.New:
		n.Exported.Separate = true
	case is.Person != "":
		n.UserID = is.Person
		if is.WithoutEmail {
			n.Email = ""
		}
	}
	return n
}

// listUsers returns all users of the workspace.
func listUsers(ctx context.Context, api People) ([]chat.User, error) {
	return collect.Pages(func(after string) ([]chat.User, string, error) {
		page, err := api.Users(ctx, after, chat.BulkMax)
		return page.Users, page.Next, err
	})
}
