package command

import (
	"context"
	"slices"
	"strings"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// inviteesMax limits the users in one /invite, because each name needs its own queries.
const inviteesMax = 50

func (s standard) invite(ctx context.Context, in Invocation) (chat.CommandResult, error) {
	ch, users, err := s.parseInvite(ctx, in)
	if err != nil {
		return chat.CommandResult{}, err
	}
	mentions := make([]string, len(users))
	for i, u := range users {
		mentions[i] = mention(u)
	}
	return confirmation("invited", "Added %s to %s.", strings.Join(mentions, ", "), channelLink(ch)), s.channels.AddMembers(ctx, ch.ID, users)
}

func (s standard) parseInvite(ctx context.Context, in Invocation) (ch directory.Channel, users []topology.UserID, err error) {
	ch, rest := in.Channel, in.Text
	for ; rest != "" && !StartsWithChannel(rest); rest = strings.TrimLeft(rest, ", ") {
		if len(users) == inviteesMax {
			return ch, nil, problem.Field("text", "the command /invite adds at most %d users at a time", inviteesMax)
		}
		var u directory.User
		if u, rest, err = CutUser(ctx, s.router, in.Caller, rest); err != nil {
			return ch, nil, err
		}
		users = append(users, u.ID)
		if word, after := cutWord(rest); word == "to" && StartsWithChannel(after) {
			rest = after
		}
	}
	if rest != "" {
		ch, rest, err = CutChannel(ctx, s.router, in.Caller, rest)
	}
	if err == nil && (len(users) == 0 || rest != "") {
		err = in.UsageError()
	}
	return ch, slices.Compact(slices.Sorted(slices.Values(users))), err
}

func (s standard) join(ctx context.Context, in Invocation) (chat.CommandResult, error) {
	if word, rest := cutWord(in.Text); word == "" || rest != "" {
		return chat.CommandResult{}, in.UsageError()
	}
	ch, _, err := CutChannel(ctx, s.router, in.Caller, in.Text)
	if err != nil {
		return chat.CommandResult{}, err
	}
	_, member, err := s.router.Directory.Member(ctx, in.Caller.Place, ch.ID, in.Caller.User)
	if err == nil && !member {
		err = s.channels.Join(ctx, ch.ID)
	}
	return chat.CommandResult{OpenChannelID: ch.ID}, err
}

func (s standard) leave(ctx context.Context, in Invocation) (chat.CommandResult, error) {
	if in.Text != "" {
		return chat.CommandResult{}, in.UsageError()
	}
	result := confirmation("left", "You left #%s.", in.Channel.Name)
	if in.Channel.IsDirect() {
		result = confirmation("closed", "Closed the conversation.")
	}
	return result, s.channels.Leave(ctx, in.Channel)
}

func (s standard) topic(ctx context.Context, in Invocation) (chat.CommandResult, error) {
	if in.Text == "" {
		return chat.CommandResult{}, in.UsageError()
	}
	return confirmation("topic_set", "Changed the topic."), s.channels.SetTopic(ctx, in.Channel.ID, in.Text)
}
