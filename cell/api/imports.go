package api

import (
	"context"

	"parley/internal/topology"
)

// ImportedConversations publishes imported direct conversations.
type ImportedConversations interface {
	FinishDirectImport(ctx context.Context, ch topology.ChannelRef, us []topology.UserID, rev topology.Rev, seq topology.Seq) error
}
