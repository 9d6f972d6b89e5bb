package cmdutil

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"parley/client"
	"parley/internal/gen/parley/control/v1/controlv1connect"
	"parley/internal/ids"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

// LookupTimeout limits optional lookups in a cell, such as the counts shown before a deletion.
const LookupTimeout = 5 * time.Second

// ForEachUser calls fn for each user in the workspace until fn returns false.
func ForEachUser(ctx context.Context, c *client.Client, fn func(chat.User) (more bool)) error {
	for after := ""; ; {
		page, err := c.Users(ctx, after, chat.PageMax)
		if err != nil {
			return err
		}
		for _, u := range page.Users {
			if !fn(u) {
				return nil
			}
		}
		if after = page.Next; after == "" {
			return nil
		}
	}
}

// ForEachChannel calls fn with every channel of the client's workspace.
func ForEachChannel(ctx context.Context, c *client.Client, fn func(chat.Channel)) error {
	for after := ""; ; {
		page, err := c.AllChannels(ctx, after, chat.PageMax)
		if err != nil {
			return err
		}
		for _, ch := range page.Channels {
			fn(ch)
		}
		if after = page.Next; after == "" {
			return nil
		}
	}
}

// FindUser looks up a user by ID or name.
func FindUser(ctx context.Context, c *client.Client, name string) (found chat.User, err error) {
	matches := func(u chat.User) bool { return string(u.ID) == name || u.Name == name }
	candidates, err := c.UsersByName(ctx, name) // also resolves an ID
	if i := slices.IndexFunc(candidates, matches); i >= 0 {
		return candidates[i], nil
	}
	if err == nil && strings.Contains(name, ",") { // the request takes it for several names
		err = ForEachUser(ctx, c, func(u chat.User) (more bool) {
			if matches(u) {
				found = u
			}
			return found.ID == ""
		})
	}
	if err == nil && found.ID == "" {
		err = problem.New(problem.NotFound, "user %q not found in the workspace", name)
	}
	return found, err
}

// ResolveUserID returns the ID of the active user with the given name or ID. An ID is accepted
// unverified if the workspace's cell cannot be queried.
func ResolveUserID(cmd *cobra.Command, c controlv1connect.ControlServiceClient, workspace, user string) (string, error) {
	if user == "" {
		return "", nil
	}
	isID := ids.Valid(ids.User, user)
	s, err := LoadSession(cmd)
	if err != nil {
		return "", err
	}
	if len(s.Info.Edges) == 0 {
		if isID {
			return user, nil
		}
		return "", Usagef("--user: %q is not a user ID; set --edge to look up users by name", user)
	}
	admin, err := s.ServiceClient(cmd.Context(), c, workspace)
	if err != nil {
		return "", err
	}
	defer admin.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), LookupTimeout)
	defer cancel()
	u, err := FindUser(ctx, admin, user)
	switch {
	case problem.Is(err, problem.NotFound):
		return "", problem.New(problem.NotFound, "user %q not found in workspace %s", user, workspace)
	case err != nil && isID:
		return user, nil
	case err == nil && u.Inactive:
		return "", problem.New(problem.Conflict, "user %s is deactivated; to reactivate, run: parley user restore %s --workspace %s", u.Name, u.ID, workspace)
	}
	return string(u.ID), err
}
