package api

import (
	"parley/internal/mrkdwn"
	"parley/internal/problem"
	"parley/internal/wire/chat"
	"parley/internal/wire/markup"
)

// postedContent returns the text and the encoded rich content to store for a post or an edit. It
// derives the text from the rich content, so that search and mentions cover all that readers see.
func postedContent(c caller, text string, rich *chat.Rich) (plain, encoded string, err error) {
	if rich == nil {
		return text, "", nil
	}
	if !c.Bot {
		return "", "", &problem.Error{Kind: problem.Denied, Field: "rich", Msg: "only a bot can send rich content; send text, or create a bot or a webhook"}
	}
	if err := mrkdwn.Validate(rich); err != nil {
		return "", "", err
	}
	plain = mrkdwn.Fallback(rich)
	if rich.Text == "" && text != plain && !markup.IsBlank(text) {
		withText := *rich
		withText.Text = mrkdwn.FromText(text, nil)
		return postedContent(c, "", &withText)
	}
	return plain, string(chat.Encode(rich)), nil
}
