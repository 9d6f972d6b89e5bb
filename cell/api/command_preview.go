package api

import (
	"context"

	"parley/cell/botevents"
	"parley/cell/internal/command"
	"parley/cell/internal/route"
	"parley/internal/problem"
	"parley/internal/wire/chat"
)

type previewCommandIn struct {
	Body chat.RunCommandRequest
}

func (a *API) previewCommand(ctx context.Context, in *previewCommandIn) (*route.Body[chat.CommandResult], error) {
	c := route.CallerOf(ctx)
	if c.User == "" {
		return nil, problem.New(problem.Denied, "cannot preview a command with a service token; use a user's token")
	}
	name, err := botevents.CommandName("command", in.Body.Command)
	if err != nil {
		return nil, err
	}
	builtin, ok, err := a.builtins.Find(ctx, c, name, in.Body.Builtin)
	if err != nil || !ok {
		return route.Respond(chat.CommandResult{}), err
	}
	user, err := a.directory.User(ctx, c.Place, c.User)
	if err != nil {
		return nil, err
	}
	return respondOrFail(builtin.Preview(ctx, command.Invocation{Caller: c, User: user, Text: in.Body.Text}))
}
