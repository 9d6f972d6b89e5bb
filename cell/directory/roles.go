package directory

import (
	"context"

	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

func roleTables() []table { return []table{{name: "audit_log", key: "id"}} }

// Role returns the user's role. A bot is a member.
func (u User) Role() chat.Role { return chat.RoleOf(u.Owner, u.Admin, u.Guest) }

// WithRole returns u with the flags of a role.
func (u User) WithRole(r chat.Role) User {
	u.Owner, u.Admin, u.Guest = r == chat.RoleOwner, r == chat.RoleOwner || r == chat.RoleAdmin, r == chat.RoleGuest
	return u
}

// checkRole validates the flags of a new user.
func (u User) checkRole(field func(string) string) error {
	switch {
	case u.Bot && (u.Owner || u.Admin || u.Guest):
		return problem.Field(field("bot"), "cannot be combined with owner, admin or guest; a bot is always a member")
	case u.Guest && (u.Owner || u.Admin):
		return problem.Field(field("guest"), "cannot be combined with owner or admin; choose one role")
	}
	return nil
}

// loadUser returns one user, or NotFound.
func loadUser(ctx context.Context, tx *txn, p topology.Place, id topology.UserID) (User, error) {
	var rows []User
	var err error
	if storable(string(id)) {
		rows, err = queryRows(ctx, tx, scanUser, `SELECT `+userColumns+` FROM users WHERE workspace = $1 AND generation = $2 AND id = $3`, p.Workspace, p.Generation, id)
	}
	if err != nil {
		return User{}, err
	}
	if len(rows) == 0 {
		return User{}, problem.New(problem.NotFound, "no such user")
	}
	return rows[0], nil
}
