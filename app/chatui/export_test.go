package chatui

import (
	"context"

	tea "charm.land/bubbletea/v2"
	"golang.org/x/sync/errgroup"
)

// NewScreen returns the model that Screen runs and the function that feeds it stream events.
func NewScreen(ctx context.Context, g *errgroup.Group, cfg Config) (tea.Model, func(send func(tea.Msg)), error) {
	m, err := newScreen(ctx, g, cfg)
	if err != nil {
		return nil, nil, err
	}
	return m, m.pump, nil
}

// Held returns the number of items in the current channel's pane, which the rendered screen does
// not show.
func Held(m tea.Model) int {
	if s, ok := m.(*screen); ok {
		return len(s.current.pane.items)
	}
	return -1
}

// Typed returns the contents of the input field, including trailing spaces.
func Typed(m tea.Model) string {
	if s, ok := m.(*screen); ok {
		return s.input.value()
	}
	return ""
}
