package slack

import (
	"bytes"
	"encoding/json"
	"strings"
)

type profileJSON struct {
	ID          string `json:"id"`
	Name        string `json:"name"`
	RealName    string `json:"real_name"`
	DisplayName string `json:"display_name"`
	Email       string `json:"email"`
	Team        string `json:"team"`
	BotID       string `json:"bot_id"`
}

type userJSON struct {
	ID       string      `json:"id"`
	TeamID   string      `json:"team_id"`
	Name     string      `json:"name"`
	RealName string      `json:"real_name"`
	Email    string      `json:"email"`
	Deleted  bool        `json:"deleted"`
	IsBot    bool        `json:"is_bot"`
	Profile  profileJSON `json:"profile"`
}

type valueJSON struct {
	Value string `json:"value"`
}

type channelJSON struct {
	ID          string    `json:"id"`
	Name        string    `json:"name"`
	Created     int64     `json:"created"`
	Archived    bool      `json:"is_archived"`
	Private     bool      `json:"is_private"`
	ContextTeam string    `json:"context_team_id"`
	Members     []string  `json:"members"`
	Topic       valueJSON `json:"topic"`
	Purpose     valueJSON `json:"purpose"`
	Pins        []pinJSON `json:"pins"`
}

type pinJSON struct {
	ID   string `json:"id"` // the message's timestamp
	User string `json:"user"`
}

type pinnedInfoJSON struct {
	By string `json:"pinned_by"`
}

type editedJSON struct {
	TS string `json:"ts"`
}

type messageJSON struct {
	Type        string            `json:"type"`
	Subtype     string            `json:"subtype"`
	User        string            `json:"user"`
	Team        string            `json:"team"`
	UserTeam    string            `json:"user_team"`
	UserProfile profileJSON       `json:"user_profile"`
	BotID       string            `json:"bot_id"`
	BotProfile  profileJSON       `json:"bot_profile"`
	Username    string            `json:"username"`
	Text        string            `json:"text"`
	TS          string            `json:"ts"`
	ThreadTS    string            `json:"thread_ts"`
	ParentUser  string            `json:"parent_user_id"`
	Blocks      json.RawMessage   `json:"blocks"` // decoded lazily; usually not needed
	Attachments []attachmentJSON  `json:"attachments"`
	File        *fileJSON         `json:"file"`
	Files       []fileJSON        `json:"files"`
	Comment     commentJSON       `json:"comment"`
	Reactions   []reactionJSON    `json:"reactions"`
	Edited      *editedJSON       `json:"edited"`
	Pinned      []json.RawMessage `json:"pinned_to"`
	PinnedInfo  pinnedInfoJSON    `json:"pinned_info"`
	Starred     bool              `json:"is_starred"`
}

type commentJSON struct {
	User    string `json:"user"`
	Comment string `json:"comment"`
}

type reactionJSON struct {
	Name  string   `json:"name"`
	Users []string `json:"users"`
	Count int      `json:"count"`
}

type fileJSON struct {
	ID             string      `json:"id"`
	Name           string      `json:"name"`
	Title          string      `json:"title"`
	Mode           string      `json:"mode"`
	Permalink      string      `json:"permalink"`
	URLPrivate     string      `json:"url_private"`
	URLDownload    string      `json:"url_private_download"`
	Size           int64       `json:"size"`
	IsExternal     bool        `json:"is_external"`
	InitialComment commentJSON `json:"initial_comment"`
}

type attachmentJSON struct {
	Pretext       string       `json:"pretext"`
	AuthorName    string       `json:"author_name"`
	Title         string       `json:"title"`
	TitleLink     string       `json:"title_link"`
	Text          string       `json:"text"`
	Fallback      string       `json:"fallback"`
	Footer        string       `json:"footer"`
	ImageURL      string       `json:"image_url"`
	IsShare       bool         `json:"is_share"`
	IsUnfurl      bool         `json:"is_msg_unfurl"`
	Fields        []fieldJSON  `json:"fields"`
	Blocks        []blockJSON  `json:"blocks"`
	MessageBlocks []sharedJSON `json:"message_blocks"`
	Files         []fileJSON   `json:"files"`
}

type fieldJSON struct {
	Title string `json:"title"`
	Value string `json:"value"`
}

type sharedJSON struct {
	Message struct {
		Blocks []blockJSON `json:"blocks"`
	} `json:"message"`
}

// blockJSON is a Block Kit block or one of its nested elements.
type blockJSON struct {
	Type        string        `json:"type"`
	Text        textJSON      `json:"text"`
	Title       textJSON      `json:"title"`
	Description textJSON      `json:"description"`
	AltText     string        `json:"alt_text"`
	TitleURL    string        `json:"title_url"`
	Fields      []textJSON    `json:"fields"`
	Elements    []blockJSON   `json:"elements"`
	Rows        [][]blockJSON `json:"rows"` // table blocks only

	// Rich text fields.
	Style     styleJSON   `json:"style"`
	Indent    int         `json:"indent"`
	Offset    int         `json:"offset"`
	URL       string      `json:"url"`
	Name      string      `json:"name"`
	SkinTone  int         `json:"skin_tone"`
	UserID    string      `json:"user_id"`
	ChannelID string      `json:"channel_id"`
	Usergroup string      `json:"usergroup_id"`
	Range     string      `json:"range"`
	Value     string      `json:"value"`
	Fallback  string      `json:"fallback"`
	Timestamp json.Number `json:"timestamp"`
	Format    string      `json:"format"`
}

// textJSON is either a bare string or a text object whose type indicates whether it contains
// markup.
type textJSON struct{ Type, Text string }

// UnmarshalJSON accepts a string or an object and ignores other values.
func (t *textJSON) UnmarshalJSON(b []byte) error {
	if b[0] == '"' {
		return json.Unmarshal(b, &t.Text)
	}
	var o struct {
		Type, Text string
	}
	if b[0] == '{' && json.Unmarshal(b, &o) == nil {
		*t = o
	}
	return nil
}

// markup returns the text as Slack markup. Only some exports escape plain text, so it is escaped
// here if needed.
func (t textJSON) markup() string {
	if t.Type == "plain_text" && strings.ContainsAny(t.Text, "<>") {
		return escaper.Replace(t.Text)
	}
	return t.Text
}

// styleJSON is either a list style or a set of text formatting flags.
type styleJSON struct {
	list                       string
	bold, italic, strike, code bool
}

// UnmarshalJSON accepts a string or an object and ignores other values.
func (s *styleJSON) UnmarshalJSON(b []byte) error {
	var o struct{ Bold, Italic, Strike, Code bool }
	switch {
	case b[0] == '"':
		return json.Unmarshal(b, &s.list)
	case bytes.HasPrefix(b, []byte{'{'}) && json.Unmarshal(b, &o) == nil:
		s.bold, s.italic, s.strike, s.code = o.Bold, o.Italic, o.Strike, o.Code
	}
	return nil
}
