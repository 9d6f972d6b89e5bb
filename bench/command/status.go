package command

import (
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/term"
)

// statusLine displays progress. It overwrites a single line on a terminal, and prints at most one
// line per lineInterval on other outputs.
type statusLine struct {
	mu   sync.Mutex
	out  io.Writer
	tty  bool
	last time.Time
}

const lineInterval = 5 * time.Second

func newStatusLine(out io.Writer) *statusLine {
	f, ok := out.(*os.File)
	return &statusLine{out: out, tty: ok && term.IsTerminal(int(f.Fd()))}
}

func (l *statusLine) update(text string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.tty:
		fmt.Fprintf(l.out, "\r\x1b[K%s", text)
	case time.Since(l.last) >= lineInterval:
		l.last = time.Now()
		fmt.Fprintln(l.out, text)
	}
}

func (l *statusLine) clear() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tty {
		fmt.Fprint(l.out, "\r\x1b[K")
	}
}
