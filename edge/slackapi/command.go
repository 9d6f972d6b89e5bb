package slackapi

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"maps"
	"sync"
	"time"

	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
)

const (
	// commandsMax limits a bot's commands that are not yet acknowledged and answered.
	commandsMax = 200
	// lateAckMax is how long an acknowledgement is accepted. After CommandAckTimeout the user has seen an
	// error, but still wants the response.
	lateAckMax = 30 * time.Second
	// commandsCloseTimeout is how long the responses in progress may delay a drain or a shutdown.
	commandsCloseTimeout = 2 * time.Second
)

// commands delivers slash commands to one app and handles their acknowledgements. A command is never
// retried, because it may have an effect.
type commands struct {
	mode   *socketMode
	app    *app
	work   sync.WaitGroup
	ctx    context.Context //nolint:containedctx // of the background work; canceled by close
	cancel context.CancelFunc

	mu      sync.Mutex
	pending map[string]*command // by command ID, which is also the envelope ID
	sent    int                 // selects the next socket
}

type command struct {
	chat.CommandEvent
	secret       cellapi.CommandSecret
	receivedAt   time.Time
	acknowledged bool
}

func newCommands(m *socketMode, a *app) *commands {
	cs := &commands{mode: m, app: a, pending: map[string]*command{}}
	cs.ctx, cs.cancel = context.WithCancel(context.Background())
	return cs
}

// deliver starts the delivery of a command, unless it is a repetition. If the bot cannot take the
// command, it stays unclaimed, and the cell tells the user.
func (cs *commands) deliver(e chat.CommandEvent) error {
	now := time.Now()
	cs.mu.Lock()
	defer cs.mu.Unlock()
	maps.DeleteFunc(cs.pending, func(_ string, c *command) bool { return now.Sub(c.receivedAt) > lateAckMax && !c.acknowledged })
	if !cs.app.bot.can("commands") || cs.pending[e.CommandID] != nil || len(cs.pending) >= commandsMax {
		return nil
	}
	c := &command{CommandEvent: e, secret: cellapi.CommandSecret{ID: e.CommandID, Secret: rand.Text()}, receivedAt: now}
	cs.pending[e.CommandID] = c
	cs.sent++
	first := cs.sent
	cs.work.Go(func() {
		if !cs.send(c, first) {
			cs.forget(c)
		}
	})
	return nil
}

// send claims a command and sends it on one socket, trying them from index first.
func (cs *commands) send(c *command, first int) bool {
	b := cs.app.bot
	ctx, cancel := context.WithTimeout(cs.ctx, cellapi.CommandAckTimeout)
	defer cancel()
	claim := cellapi.CommandClaim{CommandSecret: c.secret, App: cellapi.SocketApp{Bot: b.BotIdentity, BaseURL: b.baseURL}}
	if cs.app.edge.CallCell(ctx, b.Workspace.ID, cellapi.PathCommandClaim, claim, nil) != nil {
		return false
	}
	channel := chat.Channel{ID: c.ChannelID}
	if c.Direct {
		channel.Kind = chat.KindDM
	}
	out := envelope{Type: "slash_commands", ID: c.CommandID, AcceptsResponse: true, Payload: chat.Encode(object{
		"token": "", "team_id": teamID(b.Workspace.ID), "team_domain": b.Workspace.Slug, "api_app_id": appID(b.User), "is_enterprise_install": "false",
		"channel_id": conversationID(channel), "channel_name": c.ChannelName, "user_id": c.UserID, "user_name": c.UserName,
		"command": "/" + c.Command, "text": c.Text, "trigger_id": c.CommandID,
		"response_url": b.baseURL + responsePath + string(b.Workspace.ID) + "." + c.secret.ID + "." + c.secret.Secret,
	})}
	sockets := cs.app.allSockets()
	for i := range sockets {
		if sockets[(first+i)%len(sockets)].send(out) {
			cs.app.metrics.commands.WithLabelValues("sent").Inc()
			return true
		}
	}
	return false
}

func (cs *commands) forget(c *command) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	delete(cs.pending, c.CommandID)
	signal(cs.app.changed)
}

// acknowledge starts to handle an acknowledgement, and reports whether it is for a command.
func (cs *commands) acknowledge(envelopeID string, payload json.RawMessage) bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	c := cs.pending[envelopeID]
	if c != nil && !c.acknowledged {
		c.acknowledged = true
		cs.app.metrics.commands.WithLabelValues("acknowledged").Inc()
		cs.work.Go(func() {
			defer cs.forget(c)
			cs.finish(c, payload)
		})
	}
	return c != nil
}

// finish reports an acknowledgement to the user's request, and shows its payload as a response.
func (cs *commands) finish(c *command, payload json.RawMessage) {
	ctx, cancel := context.WithTimeout(cs.ctx, requestTimeout)
	defer cancel()
	ws := cs.app.bot.Workspace.ID
	if err := cs.app.edge.CallCell(ctx, ws, cellapi.PathCommandAck, c.secret, nil); err != nil {
		cs.app.log.Warn("failed to record that a bot acknowledged a command", "command", c.Command, "err", err)
	}
	r := response{
		adapter: cs.mode.adapter, command: c, request: cellapi.CommandResponse{CommandSecret: c.secret, ResponseID: rand.Text(), InAck: true},
		call: func(in, out any) error { return cs.app.edge.CallCell(ctx, ws, cellapi.PathCommandRespond, in, out) },
	}
	a, err := ackArgs(payload)
	if err == nil && (hasContent(a) || a["response_type"] == inChannel) {
		err = r.send(ctx, a)
	}
	if err != nil { // the bot cannot be told, so tell the user
		f := failureOf(err)
		cs.app.log.Info("failed to show a bot's response to a command", "command", c.Command, "err", f.name)
		_ = r.sendNote("The response to /" + c.Command + " could not be shown: " + f.detail) // best effort
	}
}

// ackArgs returns the message in an acknowledgement's payload, which is an object, a text or missing.
func ackArgs(payload json.RawMessage) (args, error) {
	var text string
	if len(payload) == 0 || json.Unmarshal(payload, &text) == nil {
		return args{"text": text}, nil
	}
	a := args{}
	return a, a.addJSON(payload)
}

// awaitsAck reports whether a bot is still within its time to acknowledge a command.
func (cs *commands) awaitsAck(now time.Time) bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.pending {
		if !c.acknowledged && now.Sub(c.receivedAt) < cellapi.CommandAckTimeout {
			return true
		}
	}
	return false
}

// close waits for the background work, and cancels it after commandsCloseTimeout. The app's delivery
// and sockets must have ended.
func (cs *commands) close() {
	defer cs.cancel()
	defer time.AfterFunc(commandsCloseTimeout, cs.cancel).Stop()
	cs.work.Wait()
}
