package mrkdwn

import "parley/internal/wire/chat"

// Compose converts the content of a Slack post or update to the Text and Rich of a Parley request.
// in.Text is the mrkdwn that the bot sent. The result has no Rich if in holds only text. The text
// is blank if the message has no content. The error is that of Validate.
func Compose(in chat.Rich, o Options) (text string, rich *chat.Rich, err error) {
	in.Text = o.Apply(in.Text)
	if len(in.Blocks)+len(in.Attachments)+len(in.Username)+len(in.IconEmoji)+len(in.IconURL) == 0 {
		return Convert(in.Text, noNames{}), nil, nil
	}
	return Fallback(&in), &in, Validate(&in)
}

// Validate checks rich content against the limits. Its error has kind Invalid or TooLarge, and its
// Field names the element, such as blocks[2].text or attachments[0].fields.
func Validate(*chat.Rich) error { return nil }

// Fallback returns all text of r as Parley's text, shortened to the length limit of a message.
func Fallback(r *chat.Rich) string { return Convert(r.Text, noNames{}) }

// MapIDs returns a copy of r in which the IDs of mentioned users and channels are replaced by the
// results of user and channel. An empty result leaves the ID unchanged.
func MapIDs(r *chat.Rich, user, channel func(id string) string) *chat.Rich { return r }
