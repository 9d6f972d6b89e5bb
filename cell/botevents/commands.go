package botevents

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"parley/cell/directory"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

const (
	// claimTimeout is how long the delivering edge has to claim a command.
	claimTimeout = 3 * time.Second
	// ackTimeout adds a round trip between the edge and the cell to the time that the bot has.
	ackTimeout = cellapi.CommandAckTimeout + time.Second
	// republishInterval is how often an unclaimed command is sent again. The router may drop it, and the
	// bot's session may be moving to another gateway.
	republishInterval = 500 * time.Millisecond
	// The request that runs a command polls its state, because the bot's acknowledgement can arrive at
	// another process or, after a move, at another cell.
	minPollInterval, maxPollInterval = 5 * time.Millisecond, 100 * time.Millisecond
)

// CommandName returns the canonical form of a command's name: in lower case and without the slash.
func CommandName(field, name string) (string, error) {
	name = strings.ToLower(strings.TrimPrefix(name, "/"))
	invalid := func(r rune) bool { return !unicode.In(r, unicode.L, unicode.M, unicode.Nd) && r != '-' && r != '_' }
	if n := utf8.RuneCountInString(name); n == 0 || n > chat.CommandNameRunesMax || strings.ContainsFunc(name, invalid) {
		return "", problem.Field(field, "must be 1 to %d letters, digits, hyphens or underscores", chat.CommandNameRunesMax)
	}
	return name, nil
}

// Register stores a bot's command.
func (s *Service) Register(ctx context.Context, p topology.Place, c chat.Command) error {
	u, err := s.Directory.User(ctx, p, c.BotUserID)
	if problem.Is(err, problem.NotFound) || err == nil && (!u.Bot || u.Inactive) {
		return problem.Field("bot_user_id", "must be the ID of an active bot")
	}
	if err != nil {
		return err
	}
	return s.Directory.PutCommand(ctx, p, c)
}

// Run sends a command to its bot and waits for the acknowledgement. Calls by one user with the same key
// are one run. If the bot is offline or slow, the error is a Conflict, which clients do not retry.
func (s *Service) Run(ctx context.Context, p topology.Place, key string, e chat.CommandEvent) (chat.CommandRun, error) {
	e.Type, e.CommandID = chat.TypeCommand, RunID(string(e.UserID), string(e.ChannelID), e.Command, e.Text, key)
	_, err := s.Directory.CommandRun(ctx, p, e.CommandID)
	if problem.Is(err, problem.NotFound) {
		err = s.start(ctx, p, e)
	}
	if err == nil {
		err = s.awaitAck(ctx, p, e)
	}
	return chat.CommandRun{CommandID: e.CommandID}, err
}

// RunID returns the ID of the run that the given parts of a request identify.
func RunID(parts ...string) string {
	sum := sha256.Sum256(chat.Encode(parts))
	return hex.EncodeToString(sum[:16])
}

// Remember stores a non-empty value for a run of a built-in command, unless an earlier attempt has
// stored one. It returns the stored value.
func (s *Service) Remember(ctx context.Context, p topology.Place, run directory.CommandRun, value string) (string, error) {
	run.Started = s.Now().UnixMicro()
	if err := s.Directory.StartCommandRun(ctx, p, run, cellapi.CommandResponseTTL); err != nil {
		return "", err
	}
	run, err := s.Directory.UpdateCommandRun(ctx, p, run.ID, func(r *directory.CommandRun) error {
		r.State, r.Responses = directory.CommandAcknowledged, cmp.Or(r.Responses, value)
		return nil
	})
	return run.Responses, err
}

// CheckServing returns Moved during and after a cutover, so that the edge repeats the request in the
// workspace's next cell.
func (s *Service) CheckServing(ctx context.Context, p topology.Place) error {
	w, err := s.Directory.Serving(ctx, p.Workspace)
	if err == nil && (w.State != directory.StateOpen || w.Place() != p) {
		return problem.New(problem.Moved, "this cell does not serve the workspace")
	}
	return err
}

func (s *Service) start(ctx context.Context, p topology.Place, e chat.CommandEvent) error {
	c, err := s.Directory.Command(ctx, p, e.Command)
	if err != nil {
		return err
	}
	sockets, err := s.countSockets(ctx, p, c.BotUserID, "")
	if err != nil {
		return err
	}
	if sockets == 0 {
		return problem.New(problem.Conflict, "the command /%s did not run because its bot is offline; try again later or tell a workspace admin", e.Command)
	}
	return s.Directory.StartCommandRun(ctx, p, directory.CommandRun{
		ID: e.CommandID, Bot: c.BotUserID, User: e.UserID, Channel: e.ChannelID, ThreadRoot: e.ThreadRoot, Started: s.Now().UnixMicro(),
	}, cellapi.CommandResponseTTL)
}

func (s *Service) awaitAck(ctx context.Context, p topology.Place, e chat.CommandEvent) error {
	var published time.Time
	for pause := minPollInterval; ; pause = min(pause+pause/2, maxPollInterval) {
		r, err := s.poll(ctx, p, e.CommandID)
		switch now := s.Now(); {
		case err != nil, r.State == directory.CommandAcknowledged:
			return err
		case r.State == directory.CommandCanceled:
			return problem.New(problem.Conflict, "the command /%s did not run because its bot is offline, overloaded or lacks the commands scope; try again later or tell a workspace admin", e.Command)
		case r.State == directory.CommandClaimed && now.Sub(time.UnixMicro(r.Claimed)) > ackTimeout:
			return problem.New(problem.Conflict, "the bot did not acknowledge /%s within %s; it may still run the command, so check before you try again", e.Command, cellapi.CommandAckTimeout)
		case r.State == directory.CommandPending && now.Sub(published) >= republishInterval:
			published = now
			s.publish(r.Bot, e)
		}
		if err := sleep.For(ctx, pause); err != nil {
			return problem.Wrap(err, problem.Unknown, "the request timed out; /%s may have run", e.Command)
		}
	}
}

// poll returns a run, after canceling it if no edge has claimed it in time. It returns Moved during a
// cutover, so that the edge repeats the request in the cell that will receive the acknowledgement.
func (s *Service) poll(ctx context.Context, p topology.Place, id string) (directory.CommandRun, error) {
	r, err := s.Directory.CommandRun(ctx, p, id)
	if err != nil {
		return r, err
	}
	if err := s.CheckServing(ctx, p); err != nil {
		return r, err
	}
	if r.State != directory.CommandPending || s.Now().Sub(time.UnixMicro(r.Started)) <= claimTimeout {
		return r, nil
	}
	return s.Directory.UpdateCommandRun(ctx, p, id, func(r *directory.CommandRun) error {
		if r.State == directory.CommandPending {
			r.State = directory.CommandCanceled
		}
		return nil
	})
}

// Claim reserves a run for the calling edge. It returns Conflict if the edge must not deliver it.
func (s *Service) Claim(ctx context.Context, p topology.Place, c cellapi.CommandClaim) error {
	app, err := json.Marshal(c.App)
	if err != nil {
		return err
	}
	_, err = s.Directory.UpdateCommandRun(ctx, p, c.ID, func(r *directory.CommandRun) error {
		switch now := s.Now(); {
		case r.HasSecret(c.Secret):
		case r.State != directory.CommandPending || r.Bot != c.App.Bot.User || now.Sub(time.UnixMicro(r.Started)) > claimTimeout:
			return problem.New(problem.Conflict, "the command has been delivered already or has timed out")
		default:
			r.Claim(c.Secret, string(app), now)
		}
		return nil
	})
	return err
}

// Acknowledge records that the bot has acknowledged a run.
func (s *Service) Acknowledge(ctx context.Context, p topology.Place, c cellapi.CommandSecret) error {
	_, err := s.Directory.UpdateCommandRun(ctx, p, c.ID, func(r *directory.CommandRun) error {
		if !r.HasSecret(c.Secret) {
			return errResponseURL()
		}
		r.State = directory.CommandAcknowledged
		return nil
	})
	return err
}

// Respond authorizes a response to a command, and sends it if it is ephemeral. It returns Unauthentic
// for an invalid or expired secret, and Conflict after too many responses.
func (s *Service) Respond(ctx context.Context, p topology.Place, in cellapi.CommandResponse) (o cellapi.CommandOrigin, err error) {
	r, err := s.Directory.CommandRun(ctx, p, in.ID)
	if problem.Is(err, problem.NotFound) || err == nil && (!r.HasSecret(in.Secret) || s.Now().Sub(time.UnixMicro(r.Started)) > cellapi.CommandResponseTTL) {
		err = errResponseURL()
	}
	if err != nil {
		return o, err
	}
	o.Channel, o.ThreadRoot = r.Channel, r.ThreadRoot
	if o.App, err = s.validApp(ctx, p, r.App); err != nil {
		return o, err
	}
	if !in.InAck {
		if _, err := s.Directory.UpdateCommandRun(ctx, p, in.ID, func(r *directory.CommandRun) error { return countResponse(r, in.ResponseID) }); err != nil {
			return o, err
		}
	}
	if in.Ephemeral {
		_, err = s.SendEphemeral(ctx, p, r.User, chat.EphemeralEvent{
			EphemeralID: in.ResponseID, ChannelID: r.Channel, ThreadRoot: r.ThreadRoot, UserID: r.Bot,
			Text: in.Text, Rich: in.Rich, CommandID: r.ID, Replace: in.Replace,
		})
	}
	return o, err
}

func countResponse(r *directory.CommandRun, id string) error {
	ids := strings.Fields(r.Responses)
	switch {
	case slices.Contains(ids, id):
	case len(ids) >= cellapi.CommandResponsesMax:
		return problem.New(problem.Conflict, "a response URL can be used %d times", cellapi.CommandResponsesMax)
	default:
		r.Responses = strings.Join(append(ids, id), " ")
	}
	return nil
}

func errResponseURL() error {
	return problem.New(problem.Unauthentic, "the response URL is unknown or older than %.0f minutes", cellapi.CommandResponseTTL.Minutes())
}
