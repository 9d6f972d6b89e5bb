package importer

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"parley/internal/problem"
	"parley/internal/slack"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// Mapping says who people of an export are here, by their ids in Slack.
type Mapping map[string]Is

// Is is what an operator says of a person.
type Is struct {
	New    bool            // nobody who is here
	Person topology.UserID // "" = not said
}

// newUserKeyword is the word for somebody who is nobody that is here.
const newUserKeyword = "new"

// Columns of a file of people. Only slack_id and parley are read.
const (
	colID        = "slack_id"
	colName      = "slack_name"
	colEmail     = "email"
	colDisplay   = "display_name"
	colOutcome   = "outcome"
	colLocalName = "name_here"
	colSame      = "same_name_here"
	colTarget    = "parley"
)

// maxRowErrors is how many wrong rows are told at once.
const maxRowErrors = 20

// ReadMapping reads a file of people and finds those whom it names.
func ReadMapping(ctx context.Context, api People, file string, e *slack.Export) (Mapping, error) {
	data, err := os.ReadFile(file)
	if err != nil {
		return nil, problem.Wrap(err, problem.Invalid, "%s can't be read: %v", file, errors.Unwrap(err))
	}
	rows, err := readCSV(file, data, colID, colTarget)
	if err != nil {
		return nil, err
	}
	us, err := listUsers(ctx, api)
	if err != nil {
		return nil, err
	}
	known := make(map[string]bool, len(e.Users))
	for i := range e.Users {
		known[e.Users[i].ID] = true
	}
	index, out := newUserIndex(us), Mapping{}
	lines := map[string]int{}
	var errs []error
	for _, r := range rows {
		id, target := r.cells[0], r.cells[1]
		is, err := index.find(target)
		switch first, twice := lines[id]; {
		case target == "":
			continue
		case id == "":
			err = problem.New(problem.Invalid, "%s: is empty, so nothing says who %q is: put the id in that the person has in Slack", colID, target)
		case !known[id]:
			err = problem.New(problem.Invalid, "%s: nobody in the export has the id %q: mend it, or take the row out", colID, id)
		case twice && out[id] != is:
			err = problem.New(problem.Invalid, "%s: %s is somebody else in line %d: take one of the rows out", colID, id, first)
		}
		if err != nil {
			if errs = append(errs, problem.New(problem.Invalid, "%s:%d: %s", file, r.line, problem.Show(err))); len(errs) == maxRowErrors {
				break
			}
			continue
		}
		out[id], lines[id] = is, r.line
	}
	return out, errors.Join(errs...)
}

// userIndex finds people of the workspace by what an operator writes.
type userIndex struct {
	ids     map[topology.UserID]bool
	names   map[string][]chat.User // folded
	display map[string][]chat.User // as above
}

func newUserIndex(us []chat.User) *userIndex {
	r := &userIndex{ids: make(map[topology.UserID]bool, len(us)), names: map[string][]chat.User{}, display: map[string][]chat.User{}}
	for _, u := range us {
		r.ids[u.ID] = true
		name, shown := markup.Fold(u.Name), markup.Fold(u.DisplayName)
		r.names[name] = append(r.names[name], u)
		if shown != "" && shown != name {
			r.display[shown] = append(r.display[shown], u)
		}
	}
	return r
}

// label is how a person is written so that find finds them.
func label(u chat.User) string { return u.Name + " (" + string(u.ID) + ")" }

// find reads a name, an id, a label, or the word for nobody.
func (r *userIndex) find(target string) (Is, error) {
	if target == "" || markup.Fold(target) == newUserKeyword {
		return Is{New: target != ""}, nil
	}
	if id := topology.UserID(target); r.ids[id] {
		return Is{Person: id}, nil
	}
	if i := strings.LastIndex(target, " ("); i > 0 && strings.HasSuffix(target, ")") {
		if id := topology.UserID(target[i+2 : len(target)-1]); r.ids[id] {
			return Is{Person: id}, nil
		}
	}
	same := r.names[markup.Fold(target)]
	if len(same) == 0 {
		same = r.names[markup.Fold(strings.TrimPrefix(target, "@"))]
	}
	for _, u := range same {
		if u.Name == target || len(same) == 1 {
			return Is{Person: u.ID}, nil
		}
	}
	like := append(same, r.display[markup.Fold(target)]...)
	if len(like) == 0 {
		return Is{}, problem.New(problem.Invalid, "%s: nobody here has the name or id %q: put in one that somebody has, %q for a new person, or nothing", colTarget, target, newUserKeyword)
	}
	return Is{}, problem.New(problem.Invalid, "%s: %q is no name or id here: put in %s", colTarget, target, labels(like, " or "))
}

// nameMatches is who has a person's name here, or is shown by the same one.
func (r *userIndex) nameMatches(u *slack.User) []chat.User {
	var out []chat.User
	seen := map[topology.UserID]bool{}
	for _, us := range [][]chat.User{r.names[markup.Fold(u.Name)], r.display[markup.Fold(u.DisplayName)], r.names[markup.Fold(u.DisplayName)]} {
		for _, u := range us {
			if !seen[u.ID] {
				seen[u.ID] = true
				out = append(out, u)
			}
		}
	}
	return out
}

// maxLabels is how many people of one name are named.
const maxLabels = 5

func labels(us []chat.User, between string) string {
	var out []string
	for _, u := range us[:min(len(us), maxLabels)] {
		out = append(out, label(u))
	}
	return strings.Join(out, between)
}

// Draft writes a file of people: who each person of the export would be, and who has the
// same name here. Those about whom there is something to say come first. It returns how
// many they are.
func (im *Importer) Draft(ctx context.Context, file string) (int, error) {
	us, err := listUsers(ctx, im.api)
	if err != nil {
		return 0, err
	}
	index := newUserIndex(us)
	rows := [][]string{{colOutcome, colID, colName, colEmail, colDisplay, colLocalName, colSame, colTarget}}
	var rest [][]string
	for i := range im.userResults {
		u, is := &im.export.Users[i], &im.userResults[i]
		same := ""
		if is.Outcome != chat.UserJoined {
			same = labels(slices.DeleteFunc(index.nameMatches(u), func(u chat.User) bool { return u.ID == is.ID }), ", ")
		}
		row := []string{is.Outcome, u.ID, u.Name, u.Email, u.DisplayName, is.Name, same, ""}
		if same != "" {
			rows = append(rows, row)
		} else {
			rest = append(rest, row)
		}
	}
	conflicts := len(rows) - 1
	if err := writeCSV(file, append(rows, rest...)); err != nil {
		return 0, fmt.Errorf("%s: %w", file, err)
	}
	return conflicts, nil
}
