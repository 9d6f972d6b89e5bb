package api

import (
	"context"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"parley/client"
	"parley/internal/topology"
	"parley/internal/wire/cellapi"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// A converter forgets what it has looked up after lookupTTL, or when it has lookupsMax entries.
const (
	lookupTTL  = time.Minute
	lookupsMax = 5000
)

var errTooOld = errors.New("the event is too old to replay")

// converter turns the changes in a bot's channels into Slack's events. It caches its lookups, because
// each is a round trip to the cell. It is not safe for concurrent use.
type converter struct {
	bot       *bot
	notBefore chat.Timestamp // earlier changes are too old
	channels  map[topology.ChannelID]chat.Channel
	refs      references // roots holds only the ID, time and author of recent messages
	since     time.Time
}

func newConverter(b *bot, notBefore chat.Timestamp) *converter {
	return &converter{bot: b, notBefore: notBefore}
}

// convert returns the events for a change, leaving out those that the bot has no scope or no subscription for.
func (c *converter) convert(ctx context.Context, e client.Event) ([]*queuedEvent, error) {
	c.expireLookups()
	var at chat.Timestamp
	var content topology.MessageID
	var events []object
	var err error
	switch e.Type {
	case chat.TypeChannel: // the channel may have become private, which needs other scopes
		delete(c.channels, e.ChannelID)
		err = decodeEvent(e, func(m chat.ChannelEvent) (err error) {
			if events, err = c.membersChanged(ctx, m); len(events) > 0 {
				at = *m.TS
			}
			return err
		})
	case chat.TypePinAdded, chat.TypePinRemoved:
		err = decodeEvent(e, func(a chat.AmendmentEvent) (err error) {
			at, content = a.TS, a.MessageID
			events, err = c.pinChanged(ctx, a)
			return err
		})
	case chat.TypeMessage:
		err = decodeEvent(e, func(m chat.MessageEvent) (err error) {
			at, content = m.Message.TS, m.Message.MessageID
			events, err = c.posted(ctx, m.Message)
			return err
		})
	case chat.TypeMessageEdited, chat.TypeMessageDeleted, chat.TypeReactionAdded, chat.TypeReactionRemoved:
		err = decodeEvent(e, func(a chat.AmendmentEvent) (err error) {
			if at = a.TS; a.Type == chat.TypeMessageEdited {
				content = a.MessageID
			}
			events, err = c.amended(ctx, a)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	out := make([]*queuedEvent, len(events))
	for i, event := range events {
		if out[i], err = c.bot.wrap(position{e.ChannelID, e.Rev}, at, event); err != nil {
			return nil, err
		}
		out[i].message, out[i].shares = content, sharesIn(event)
	}
	return out, nil
}

func (c *converter) expireLookups() {
	if time.Since(c.since) > lookupTTL || len(c.channels)+len(c.refs.authors)+len(c.refs.names)+len(c.refs.roots) > lookupsMax {
		c.since, c.channels = time.Now(), map[topology.ChannelID]chat.Channel{}
		c.refs = references{
			authors: map[topology.UserID]chat.User{}, names: map[string]topology.UserID{}, roots: map[topology.MessageID]chat.Message{},
		}
	}
}

// wrap returns an event in its event_callback. The ID depends only on the bot and the change, so it is
// the same on every edge and in every attempt.
func (b *bot) wrap(p position, at chat.Timestamp, event object) (*queuedEvent, error) {
	key := fmt.Sprintf("%s %s %d %s", b.User, p.Channel, p.Rev, event["type"])
	if strings.HasSuffix(key, "_channel") { // one change can add or remove several members
		key += fmt.Sprint(" ", event["user"])
	}
	sum := sha256.Sum256([]byte(key))
	id := "Ev" + base32.StdEncoding.EncodeToString(sum[:15])
	team := teamID(b.Workspace.ID)
	event["event_ts"] = formatTS(at)
	payload, err := json.Marshal(object{
		"type": "event_callback", "token": "", "team_id": team, "api_app_id": appID(b.User), "is_ext_shared_channel": false,
		"event_id": id, "event_time": at.Time().Unix(), "event": event,
		"authorizations": []object{{"enterprise_id": nil, "team_id": team, "user_id": b.User, "is_bot": true, "is_enterprise_install": false}},
	})
	out := &queuedEvent{position: p, ID: id, payload: payload}
	if b.App != nil {
		out.expires = at.Time().Add(cellapi.BotReplayMax)
	}
	return out, err
}

// channelOf returns the channel of a change, or errTooOld.
func (c *converter) channelOf(ctx context.Context, id topology.ChannelID, at chat.Timestamp) (ch chat.Channel, err error) {
	if time.Since(at.Time()) > cellapi.BotReplayMax || at < c.notBefore {
		return ch, errTooOld
	}
	ch, ok := c.channels[id]
	if !ok {
		if ch, err = c.bot.client.Channel(ctx, id); err == nil {
			c.channels[id] = chat.Channel{ID: id, Kind: ch.Kind, Private: ch.Private}
		}
	}
	return ch, err
}

func (c *converter) posted(ctx context.Context, m chat.Message) (events []object, err error) {
	if m.LateBroadcast && !m.Deleted { // Slack has one message for a reply and its broadcast, so that message has changed
		return c.amended(ctx, chat.AmendmentEvent{Type: chat.TypeMessage, ChannelID: m.ChannelID, MessageRef: *m.BroadcastOf, TS: m.TS})
	}
	// A broadcast has the event of its reply. A replayed message has no content if it was deleted since.
	if m.Imported || m.BroadcastOf != nil || m.Deleted || m.Text == "" && len(m.Files) == 0 && m.Rich == nil {
		return nil, nil
	}
	ch, err := c.channelOf(ctx, m.ChannelID, m.TS)
	if err != nil {
		return nil, err
	}
	c.remember(m)
	started := c.bot.assistantThreadStarted(ch, m)
	wantsMessage := c.bot.receivesMessages(ch)
	wantsMention := c.bot.receives("app_mention", "app_mentions:read") && ch.Kind != chat.KindDM && m.UserID != c.bot.User && strings.Contains(m.Text, "@")
	if !wantsMessage && !wantsMention {
		return started, nil
	}
	message, err := c.message(ctx, m)
	if err != nil {
		return nil, err
	}
	message["channel"] = conversationID(ch)
	if wantsMention && c.mentionsBot(m) {
		mention := maps.Clone(message)
		mention["type"] = "app_mention"
		events = append(events, mention)
	}
	if !wantsMessage {
		return events, nil
	}
	message["channel_type"] = channelType(ch)
	if len(m.Files) > 0 && message["subtype"] == nil {
		message["subtype"] = "file_share"
	}
	return slices.Concat(started, []object{message}, events), nil
}

// amended converts an amendment, or the late broadcast of a reply, whose type is TypeMessage.
func (c *converter) amended(ctx context.Context, a chat.AmendmentEvent) ([]object, error) {
	ch, err := c.channelOf(ctx, a.ChannelID, a.TS)
	if err != nil {
		return nil, err
	}
	if a.Type == chat.TypeReactionAdded || a.Type == chat.TypeReactionRemoved {
		return c.reaction(ctx, ch, a)
	}
	if !c.bot.receivesMessages(ch) {
		return nil, nil
	}
	m, err := c.bot.client.Message(ctx, ch.ID, a.MessageID)
	deleted := a.Type == chat.TypeMessageDeleted
	if err != nil || m.BroadcastOf != nil || !deleted && m.Deleted {
		return nil, err
	}
	// Parley does not keep the previous text. The rest of previous_message tells bots whose it was.
	previous, err := c.message(ctx, chat.Message{MessageID: m.MessageID, ChannelID: ch.ID, TS: m.TS, UserID: m.UserID, ThreadRoot: m.ThreadRoot})
	if err != nil {
		return nil, err
	}
	event := object{
		"type": "message", "hidden": true, "channel": conversationID(ch), "channel_type": channelType(ch), "ts": formatTS(a.TS), "previous_message": previous,
	}
	if deleted {
		event["subtype"], event["deleted_ts"] = "message_deleted", formatTS(m.TS)
		return []object{event}, nil
	}
	if a.Type == chat.TypeMessageEdited {
		m.Text, m.Rich, m.EditedTS = a.Text, a.Rich, &a.TS
	}
	event["subtype"] = "message_changed"
	event["message"], err = c.message(ctx, m)
	return []object{event}, err
}

func (c *converter) reaction(ctx context.Context, ch chat.Channel, a chat.AmendmentEvent) ([]object, error) {
	if !c.bot.receives(a.Type, "reactions:read") {
		return nil, nil
	}
	m, ok := c.refs.roots[a.MessageID]
	if !ok {
		var err error
		if m, err = c.bot.client.Message(ctx, ch.ID, a.MessageID); err != nil {
			return nil, err
		}
		c.remember(m)
	}
	return []object{{
		"type": a.Type, "user": a.By, "reaction": a.Name, "item_user": m.UserID,
		"item": object{"type": "message", "channel": conversationID(ch), "ts": formatTS(m.TS)},
	}}, nil
}

func (c *converter) remember(m chat.Message) {
	c.refs.roots[m.MessageID] = chat.Message{MessageID: m.MessageID, TS: m.TS, UserID: m.UserID}
}

// message returns m in Slack's form, and looks up the references that are not cached. channelOf must have been
// called for its channel.
func (c *converter) message(ctx context.Context, m chat.Message) (object, error) {
	one := []chat.Message{m}
	if _, ok := c.refs.authors[m.UserID]; !ok {
		authors, err := c.bot.authorsOf(ctx, one)
		if err != nil {
			return nil, err
		}
		maps.Copy(c.refs.authors, authors)
	}
	if c.hasNewName(m) {
		names, err := c.bot.typedNamesIn(ctx, one)
		if err != nil {
			return nil, err
		}
		maps.Copy(c.refs.names, names)
	}
	if _, ok := c.refs.roots[rootOf(m)]; !ok && rootOf(m) != "" {
		roots, err := c.bot.rootsOf(ctx, one)
		if err != nil {
			return nil, err
		}
		c.remember(roots[rootOf(m)])
	}
	out := c.bot.slackMessage(m, c.refs)
	c.bot.markAssistantThread(out, c.channels[m.ChannelID], m)
	return out, c.bot.addShares(ctx, one, []object{out}, c.refs)
}

// hasNewName reports whether m has a typed @name that is not cached. Names without a user are not
// cached, so a new user can be mentioned at once.
func (c *converter) hasNewName(m chat.Message) bool {
	for s := range markup.Spans(m.Text) {
		if len(s.Names) > 0 && c.refs.names[s.Names[0]] == "" {
			return true
		}
	}
	return false
}

// mentionsBot reports whether m mentions the bot outside code. message must have been called for m.
func (c *converter) mentionsBot(m chat.Message) bool {
	for s := range markup.Spans(m.Text) {
		id := s.ID
		for _, name := range s.Names { // longest first
			if id = c.refs.userID(name); id != "" {
				break
			}
		}
		if id == string(c.bot.User) {
			return true
		}
	}
	return false
}
