package chatui

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	tea "charm.land/bubbletea/v2"

	"parley/internal/bytesize"
	"parley/internal/problem"
	"parley/internal/sleep"
	"parley/internal/wire/chat"
)

const (
	// maxTransfers limits the /upload and /download commands that run at the same time.
	maxTransfers = 4
	// Intervals between progress updates on the screen and in plain mode.
	screenProgressInterval = 200 * time.Millisecond
	plainProgressInterval  = 2 * time.Second
)

// transfer is the progress of an /upload or /download command. It is safe for concurrent use.
type transfer struct {
	label       atomic.Pointer[string]
	done, total atomic.Int64
	cancel      context.CancelFunc
}

func (t *transfer) start(label string, total int64) {
	t.label.Store(new(printableName(label)))
	t.total.Store(total)
}

// String describes the progress. The percentage comes first, because a long name may be cut off.
func (t *transfer) String() string {
	label, total := t.label.Load(), t.total.Load()
	if label == nil {
		return "starting the transfer"
	}
	return fmt.Sprintf("%d%% of %s, %s", min(t.done.Load(), total)*100/max(total, 1), bytesize.Format(total), *label)
}

// runTransfer runs /upload or /download.
func (s *session) runTransfer(ctx context.Context, t *transfer, at target, selected []chat.File, name, arg string) (lines []notice, err error) {
	if name == "/upload" {
		err = s.upload(ctx, t, at, arg)
	} else {
		lines, err = s.download(ctx, t, at.channel, selected, arg)
	}
	if err != nil && ctx.Err() != nil {
		err = problem.Wrap(err, problem.Unavailable, "the %s was canceled", name[1:])
	}
	return lines, err
}

type (
	// transferTickMsg redraws the progress of a transfer.
	transferTickMsg struct{ transfer *transfer }
	// transferDoneMsg is the result of a transfer.
	transferDoneMsg struct {
		transfer *transfer
		at       target
		typed    string
		lines    []notice
		err      error
	}
)

// startTransfer runs /upload or /download in the background, so that the user can keep chatting.
func (m *screen) startTransfer(name, arg string) tea.Cmd {
	typed, at := name+" "+arg, m.target()
	if len(m.transfers) == maxTransfers {
		m.commandFailed(typed, problem.New(problem.Exhausted, "%d transfers are already running; wait, or stop them with /cancel", maxTransfers))
		return nil
	}
	selected, explicit := m.selectedFiles()
	if file, _ := parseDownload(arg); name == "/download" && file == "" && explicit && len(selected) == 0 {
		m.commandFailed(typed, problem.New(problem.Invalid, "the selected message has no files"))
		return nil
	}
	m.scrollToEnd() // the result appears at the bottom
	ctx, cancel := context.WithCancel(m.ctx)
	t := &transfer{cancel: cancel}
	m.transfers = append(m.transfers, t)
	return tea.Batch(m.tickTransfer(t), func() tea.Msg {
		defer cancel()
		lines, err := m.s.runTransfer(ctx, t, at, selected, name, arg)
		return transferDoneMsg{t, at, typed, lines, err}
	})
}

// selectedFiles returns the files of the selected message or search result. Without a selection, it
// returns those of the latest loaded message that has any.
func (m *screen) selectedFiles() (files []chat.File, explicit bool) {
	p := m.pane()
	switch it := p.selected; {
	case it != nil && it.notice.result != nil:
		return it.notice.result.msg.Files, true
	case it != nil:
		return it.msg.Files, true
	}
	for _, it := range slices.Backward(p.items) {
		if len(it.msg.Files) > 0 {
			return it.msg.Files, false
		}
	}
	return nil, false
}

func (m *screen) tickTransfer(t *transfer) tea.Cmd {
	if !slices.Contains(m.transfers, t) {
		return nil
	}
	return func() tea.Msg {
		_ = sleep.For(m.ctx, screenProgressInterval) // the program is ending if this fails
		return transferTickMsg{t}
	}
}

// handleTransferDone shows the result. After a failure, it restores the command as the draft of the
// channel or thread in which the user typed it.
func (m *screen) handleTransferDone(a transferDoneMsg) {
	m.transfers = slices.DeleteFunc(m.transfers, func(t *transfer) bool { return t == a.transfer })
	for _, l := range a.lines {
		m.pane().addNotice(l, false)
	}
	switch {
	case a.err == nil:
	case a.at == m.target():
		m.commandFailed(a.typed, a.err)
	default:
		if m.showError(a.err); m.drafts[a.at] == "" {
			m.drafts[a.at] = a.typed
		}
	}
}

// cancelTransfers runs /cancel.
func (m *screen) cancelTransfers() {
	if len(m.transfers) == 0 {
		m.showError(problem.New(problem.Invalid, "no upload or download is running"))
	}
	for _, t := range m.transfers {
		t.cancel()
	}
}

// transfer runs /upload or /download and prints its progress. A failure does not end the session.
func (p *plain) transfer(ctx context.Context, name, arg string) {
	if p.noTransfers {
		p.print(line{Text: name + " is disabled for piped input; add --allow-files if you trust the input"})
		return
	}
	t := &transfer{}
	progressCtx, stop := context.WithCancel(ctx)
	stopped := make(chan struct{})
	go func() {
		defer close(stopped)
		for sleep.For(progressCtx, plainProgressInterval) == nil {
			p.print(line{Text: t.String()})
		}
	}()
	lines, err := p.runTransfer(ctx, t, target{channel: p.channel.ID}, nil, name, arg)
	stop()
	<-stopped
	if err != nil {
		lines = append(lines, notice{text: printableName(problem.Show(err))})
		p.transferErr = err
	}
	for _, l := range lines {
		p.print(line{Text: l.text})
	}
}
