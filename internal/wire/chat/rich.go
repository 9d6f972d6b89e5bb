package chat

import (
	"encoding/json"

	"parley/internal/topology"
)

// Limits on rich content.
const (
	RichBytesMax   = 128 << 10 // bytes of JSON in one Rich
	BlocksMax      = 50        // blocks in a message or in one attachment, the same as in Slack
	AttachmentsMax = 100       // attachments in a message, the same as in Slack
	RichDepthMax   = 20        // nesting depth of the JSON in blocks and attachments
)

// Rich is the Slack content of a bot's message. All of its text is in Slack's formats, as the bot
// sent it. The server derives the message's plain text from it for search, mentions, notifications
// and clients that do not render it.
type Rich struct {
	Text        string          `json:"text,omitempty" doc:"the message's own text in Slack's mrkdwn; shown above the attachments, and not shown if there are blocks"`
	Blocks      json.RawMessage `json:"blocks,omitempty" doc:"an array of Slack Block Kit blocks"`
	Attachments json.RawMessage `json:"attachments,omitempty" doc:"an array of Slack attachments"`
	Username    string          `json:"username,omitempty" doc:"shown instead of the bot's name"`
	IconEmoji   string          `json:"icon_emoji,omitempty" doc:"emoji name shown instead of the bot's picture"`
	IconURL     string          `json:"icon_url,omitempty" doc:"address of a picture for the bot; the web client does not load it"`
	Literal     bool            `json:"literal,omitempty" doc:"text has no formatting, as with Slack's mrkdwn: false"`
	LinkNames   bool            `json:"link_names,omitempty" doc:"a typed @name or @here is a mention, as with Slack's link_names"`
	NoPreviews  bool            `json:"no_previews,omitempty" doc:"links get no previews, as with Slack's unfurl_links: false"`

	Metadata   json.RawMessage            `json:"metadata,omitempty" doc:"Slack's message metadata, with event_type and event_payload; it is not shown"`
	FileTitles map[topology.FileID]string `json:"file_titles,omitempty" doc:"the titles of the message's files, where they differ from the names"`
	Stream     string                     `json:"stream,omitempty" enum:"open,stopped" doc:"set if the bot streams the message; open while it is writing; clients do not mark such a message as edited"`
}
