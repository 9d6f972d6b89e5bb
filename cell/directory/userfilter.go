package directory

import (
	"context"
	"strings"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// UserFilter selects users for the admins' member list. A zero field matches every user.
type UserFilter struct {
	// Text is part of a name or an email address, or the prefixes of words in a name or display name.
	Text   string
	Role   string // a chat.Role, or "bot"; the role member excludes bots
	Status string // chat.UserActive or chat.UserDeactivated
}

// FilterUsers returns a page of the matching users, sorted by name. It scans the users after the
// cursor until the page is full.
func (d *Directory) FilterUsers(ctx context.Context, p topology.Place, f UserFilter, after string, limit int) ([]User, error) {
	role, ok := map[string]string{
		"": ``, "bot": ` AND bot = 1`, string(chat.RoleOwner): ` AND owner = 1`, string(chat.RoleAdmin): ` AND admin = 1 AND owner = 0`,
		string(chat.RoleMember): ` AND admin + guest + bot = 0`, string(chat.RoleGuest): ` AND guest = 1`,
	}[f.Role]
	if !ok {
		return nil, problem.Field("role", "must be owner, admin, member, guest or bot")
	}
	status, ok := map[string]string{"": ``, chat.UserActive: ` AND inactive = 0`, chat.UserDeactivated: ` AND inactive = 1`}[f.Status]
	if !ok {
		return nil, problem.Field("status", "must be active or deactivated")
	}
	if !storable(f.Text) {
		return nil, nil
	}
	args := []any{p.Workspace, p.Generation, after, clampLimit(limit)}
	where := role + status
	if text := strings.TrimSpace(f.Text); text != "" {
		where += ` AND (` + matchesText(&args, text) + `)`
	}
	return queryAll(ctx, d, scanUser, `SELECT `+userColumns+` FROM users WHERE workspace = $1 AND generation = $2 AND name > $3`+where+` ORDER BY name LIMIT $4`, args...)
}

// matchesText returns the SQL condition for UserFilter.Text. Its subqueries do not depend on the
// user, so each runs once.
func matchesText(args *[]any, text string) string {
	like := ` LIKE ` + placeholders(args, []string{"%" + likeEscaper.Replace(markup.Fold(text)) + "%"}) + ` ESCAPE '!'`
	condition := `folded` + like + ` OR id IN (SELECT person FROM addresses WHERE workspace = $1 AND generation = $2 AND address` + like + `)`
	var prefixes []string
	for _, word := range searchWords(text) {
		prefixes = append(prefixes, `name IN (SELECT name FROM user_prefixes WHERE workspace = $1 AND generation = $2 AND prefix = `+placeholders(args, []string{word})+`)`)
	}
	if len(prefixes) > 0 {
		condition += ` OR ` + strings.Join(prefixes, ` AND `)
	}
	return condition
}
