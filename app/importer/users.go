package importer

import (
	"context"
	"slices"
	"strings"

	"parley/internal/problem"
	"parley/internal/slack"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// Person is what became of a person of the export.
type Person struct {
	SlackID   string          `json:"slack_id"`
	SlackName string          `json:"slack_name"`
	ID        topology.UserID `json:"id,omitempty"` // none yet, if nothing was written
	Name      string          `json:"name"`
	Outcome   string          `json:"outcome"` // found, joined or added
}

// People tells who the export's people are here, in its order.
func (im *Importer) People() []Person { return im.userResults }

// userOrigin is who somebody is in Slack. Guests are of another workspace.
func (im *Importer) userOrigin(u *slack.User) string {
	if u.Team == "" || u.Team == im.export.Team {
		return im.origin(u.ID)
	}
	return "slack:" + escapeID(u.Team) + "/" + escapeID(u.ID)
}

// putUsers finds the export's people, or adds them. A dry run only looks.
func (im *Importer) putUsers(ctx context.Context, dryRun bool) error {
	us := im.export.Users
	im.users = make(map[string]topology.UserID, len(us))
	im.userResults = make([]Person, 0, len(us))
	seenNames, emails := map[string]bool{}, im.countEmails()
	for batch := range slices.Chunk(us, chat.BulkMax) {
		r := chat.PutUsersRequest{DryRun: dryRun, Users: make([]chat.NewUser, len(batch))}
		for i := range batch {
			r.Users[i] = im.newUser(&batch[i], emails)
		}
		done, err := im.api.PutPeople(ctx, r)
		if err != nil {
			return err
		}
		if len(done.Users) != len(batch) || len(done.Outcomes) != len(batch) {
			return problem.New(problem.Internal, "%d people were sent, %d came back", len(batch), len(done.Users))
		}
		for i := range batch {
			im.recordUser(&batch[i], done.Users[i], done.Outcomes[i], seenNames)
		}
	}
	return nil
}

// recordUser notes who somebody of the export is here, and tells what the operator may not expect.
// wished are the names that the export's people had so far.
func (im *Importer) recordUser(u *slack.User, user chat.User, outcome string, seenNames map[string]bool) {
	im.users[u.ID] = user.ID
	im.userResults = append(im.userResults, Person{u.ID, u.Name, user.ID, user.Name, outcome})
	if im.Mapping[u.ID].New && outcome == chat.UserFound {
		im.warnAt(warnAlreadyMapped, 1, u.File, u.Line, u.Name+" is "+user.Name)
	}
	name := markup.Fold(u.Name)
	if outcome == chat.UserAdded && markup.Fold(user.Name) != name {
		kind := warnNameConflict
		if seenNames[name] { // two of the export have it
			kind = warnUserRenamed
		}
		im.warnAt(kind, 1, u.File, u.Line, u.Name+" → "+user.Name)
	}
	seenNames[name] = true
}

// emailKey is an address as one team knows it.
type emailKey struct{ team, address string }

func emailKeyOf(u *slack.User) emailKey {
	return emailKey{u.Team, markup.Fold(strings.TrimSpace(u.Email))}
}

// countEmails are how many people have each address. Of several in one team nobody is known by
// it: whoever comes first would be taken for the one person elsewhere who has it, and read
// what is theirs.
func (im *Importer) countEmails() map[emailKey]int {
	out := map[emailKey]int{}
	for i := range im.export.Users {
		out[emailKeyOf(&im.export.Users[i])]++
	}
	return out
}

func (im *Importer) newUser(u *slack.User, emails map[emailKey]int) chat.NewUser {
	n := chat.NewUser{Name: u.Name, DisplayName: u.DisplayName, Origin: im.userOrigin(u), Email: u.Email}
	if u.Bot || !strings.Contains(u.Email, "@") || emails[emailKeyOf(u)] > 1 { // a bot has its maker's, others "none"
		n.Email = ""
	}
	switch is := im.Mapping[u.ID]; {
	case is.New:
		n.Email = "" // it would find whoever has it
	case is.Person != "":
		n.UserID = is.Person
	}
	return n
}

// listUsers is all people of the workspace.
func listUsers(ctx context.Context, api People) ([]chat.User, error) {
	var all []chat.User
	for after := ""; ; {
		page, err := api.Users(ctx, after, chat.BulkMax)
		if err != nil {
			return nil, err
		}
		all = append(all, page.Users...)
		if after = page.Next; after == "" {
			return all, nil
		}
	}
}
