package importer

import (
	"context"
	"fmt"
	"strings"

	"parley/internal/slack"
	"parley/internal/wire/chat"
)

// A direct conversation is staged as a hidden private channel. Once it is published, admins can
// neither read it nor append to it. Its digest therefore ends with the period that its export
// covered, and later imports treat all messages of that period as imported.

const periodFormat = "%d-%d"

// periodSuffix returns the end of the digest for ch.
func periodSuffix(ch *slack.Channel) string {
	if !ch.Direct {
		return ""
	}
	return ":" + fmt.Sprintf(periodFormat, int64(ch.First), int64(ch.Last))
}

// isDirect reports whether p is a published direct conversation.
func (p *part) isDirect() bool { return p.Kind == chat.KindDM || p.Kind == chat.KindGroupDM }

// readPeriod sets the period of a published conversation from its digest.
func (p *part) readPeriod() error {
	_, period, _ := strings.Cut(p.ImportDigest, ":")
	if _, err := fmt.Sscanf(period, periodFormat, &p.from, &p.until); err != nil {
		return mismatchf("direct conversation %s was imported by another tool; drop it and import it again", p.ID)
	}
	return nil
}

// publishDirect hands a staged conversation over to its members.
func (im *Importer) publishDirect(ctx context.Context, c *channel) error {
	if c.staging == nil {
		return nil
	}
	return im.api.FinishDMImport(ctx, c.staging.ID, im.members(c))
}
