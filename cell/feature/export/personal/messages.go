package personal

import (
	"context"
	"slices"
	"strings"
	"time"

	"parley/cell/directory"
	"parley/cell/feature/authorindex"
	"parley/internal/problem"
	"parley/internal/topology"
	"parley/internal/wire/chat"
)

// item is a message of the user, or the user's reactions to any message.
type item struct {
	Type       string              `json:"type"` // message or reaction
	ChannelID  topology.ChannelID  `json:"channel_id"`
	Channel    string              `json:"channel_name,omitempty"`
	MessageID  topology.MessageID  `json:"message_id"`
	ThreadRoot *topology.MessageID `json:"thread_root,omitempty"`
	TS         *chat.Timestamp     `json:"ts,omitempty"`
	EditedTS   *chat.Timestamp     `json:"edited_ts,omitempty"`
	Text       string              `json:"text,omitempty"`
	Files      []chat.File         `json:"files,omitempty"`
	Emoji      []string            `json:"emoji,omitempty"`
}

// readableChannels returns the FROM clause for the channels that the user $3 can read. The query must
// filter them, because a cursor would otherwise reveal the ID of a hidden channel.
func (r *reader) readableChannels() string {
	readable := `EXISTS (SELECT 1 FROM members m WHERE m.workspace = $1 AND m.generation = $2 AND m.channel = c.id AND m.member = $3)`
	if r.byOperator { // an imported conversation can have authors who had left it
		readable = `c.participants = '' OR c.import_digest <> '' OR ` + readable
	} else if !r.caller.Guest {
		readable = `c.private = 0 OR ` + readable
	}
	return ` FROM channels c WHERE c.workspace = $1 AND c.generation = $2 AND c.importing = 0 AND (` + readable + `)`
}

func (r *reader) countChannels(ctx context.Context) (int64, error) {
	n, err := directory.Query(ctx, r.dir, r.caller.Place, scanOne[int64], `SELECT COUNT(*)`+r.readableChannels(), r.caller.User)
	if err != nil {
		return 0, err
	}
	return n[0], nil
}

// searchTime is how long a request looks for the next channel that has messages or reactions of the user.
const searchTime = 2 * time.Second

// messages reads one page of the next channel that has messages or reactions of the user. The cursor is a channel ID,
// a colon and a position in that channel.
func (r *reader) messages(ctx context.Context, p *page) error {
	first, position, ok := strings.Cut(p.after, ":")
	if !ok && p.after != "" {
		return problem.Field("after", "must be the next value of the previous page")
	}
	from := topology.ChannelID(first)
	for deadline := time.Now().Add(searchTime); ; {
		ids, err := directory.Query(ctx, r.dir, r.caller.Place, scanOne[topology.ChannelID],
			`SELECT c.id`+r.readableChannels()+` AND c.id >= $4 ORDER BY c.id LIMIT $5`, r.caller.User, from, authorindex.SearchChannels+1)
		if err != nil {
			return err
		}
		batch := ids[:min(len(ids), authorindex.SearchChannels)] // one more shows whether the list continues
		done, selected, err := r.Exports.Authors.First(ctx, r.caller.Place, r.caller.User, batch, deadline)
		if err != nil {
			return err
		}
		if p.ChannelsDone += int64(done); done < len(batch) {
			if string(ids[done]) != first { // the position belongs to another channel
				position = ""
			}
			return r.readChannel(ctx, p, ids[done:], selected, position)
		}
		if done == len(ids) {
			return nil
		}
		if from = ids[done]; time.Now().After(deadline) {
			p.Next = string(from) + ":"
			return nil
		}
	}
}

// readChannel reads one page of the first of ids, and sets the next cursor.
func (r *reader) readChannel(
	ctx context.Context, p *page, ids []topology.ChannelID, selected authorindex.Selection, position string,
) error {
	position, err := r.searchChannel(ctx, p, ids[0], selected, position)
	switch {
	case err != nil && !problem.Is(err, problem.NotFound):
		return err
	case position != "":
		p.Next = string(ids[0]) + ":" + position
		return nil
	case len(ids) > 1:
		p.Next = string(ids[1]) + ":"
	}
	p.ChannelsDone++
	return nil
}

func (r *reader) searchChannel(
	ctx context.Context, p *page, id topology.ChannelID, selected authorindex.Selection, position string,
) (next string, _ error) {
	ch, err := r.source.Channel(ctx, id)
	if err != nil {
		return "", err
	}
	if ch.IsDirect() { // the memberships section names the participants
		ch.Name = ""
	}
	found, err := r.source.Messages(ctx, id, selected, position)
	if err != nil {
		return "", err
	}
	for i := range found.Messages {
		if m := &found.Messages[i]; !m.Deleted {
			r.addOwnParts(p, ch.Name, m)
		}
	}
	return found.Next, nil
}

func (r *reader) addOwnParts(p *page, channelName string, m *chat.Message) {
	if m.UserID == r.caller.User {
		add(p, item{
			Type: "message", ChannelID: m.ChannelID, Channel: channelName, MessageID: m.MessageID, ThreadRoot: m.ThreadRoot,
			TS: &m.TS, EditedTS: m.EditedTS, Text: m.Text, Files: m.Files,
		})
		p.Files = append(p.Files, m.Files...)
	}
	var emoji []string
	for _, reaction := range m.Reactions {
		if slices.Contains(reaction.UserIDs, r.caller.User) {
			emoji = append(emoji, reaction.Name)
		}
	}
	if len(emoji) > 0 {
		add(p, item{Type: "reaction", ChannelID: m.ChannelID, MessageID: m.MessageID, ThreadRoot: m.ThreadRoot, Emoji: emoji})
	}
}
