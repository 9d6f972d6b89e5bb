package gateway

import (
	"context"

	"parley/cell/directory"
	"parley/internal/topology"
	"parley/internal/wire/chat"
	"parley/internal/wire/frame"
)

// modalsReader is implemented by a Directory that stores apps' modals.
type modalsReader interface {
	ModalsVersion(ctx context.Context, p topology.Place, u topology.UserID) (uint64, error)
}

var _ modalsReader = (*directory.Fresh)(nil)

// sendModalsVersion repeats the latest modals event for a session that came from another gateway. The event may have
// been published while the session had no gateway, and its client does not notice that. Delivery is best effort.
func sendModalsVersion(s *session, dir Directory) {
	r, ok := dir.(modalsReader)
	if !ok {
		return
	}
	ctx, cancel := context.WithTimeout(s.ctx, requestTimeout)
	defer cancel()
	version, err := r.ModalsVersion(ctx, s.place, s.open.User)
	if err != nil || version == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.send(frame.SessionFrame{Payload: chat.Encode(chat.ModalsEvent{Type: chat.TypeModals, Version: version})})
	}
}
