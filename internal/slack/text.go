package slack

import (
	"strings"

	"parley/internal/mrkdwn"
)

var escaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;") //nolint:gochecknoglobals // constant

// exportNames resolves references against the users and channels of an export.
type exportNames struct{ r *reader }

func (n exportNames) UserName(id string) string    { return n.r.userName(id) }
func (n exportNames) ChannelName(id string) string { return n.r.channelName(id) }
func (n exportNames) IsMention(name string) bool   { return n.r.isMention(name) }

func convert(text string, r *reader) string   { return mrkdwn.Convert(text, exportNames{r}) }
func plainText(text string, r *reader) string { return mrkdwn.PlainText(text, exportNames{r}) }
func sanitizeLabel(s string) string           { return mrkdwn.SanitizeLabel(s) }
func withoutToken(address string) string      { return mrkdwn.WithoutToken(address) }
