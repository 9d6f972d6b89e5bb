package mail

import (
	"fmt"
	"io"
	"strings"

	maillog "github.com/wneessen/go-mail/log"
)

// transcript receives the SMTP client's debug log, from which the library has removed the credentials.
type transcript struct{ w io.Writer }

// print writes each line of text after a prefix, without the control characters that a server may send.
func (t transcript) print(prefix, text string) {
	const lineRunesMax = 1000
	for line := range strings.Lines(text) {
		fmt.Fprintln(t.w, prefix, oneLine(line, lineRunesMax))
	}
}

// Debugf implements maillog.Logger.
func (t transcript) Debugf(l maillog.Log) {
	prefix := "S:"
	if l.Direction == maillog.DirClientToServer {
		prefix = "C:"
	}
	t.print(prefix, fmt.Sprintf(l.Format, l.Messages...))
}

// Infof implements maillog.Logger.
func (t transcript) Infof(l maillog.Log) { t.Debugf(l) }

// Warnf implements maillog.Logger.
func (t transcript) Warnf(l maillog.Log) { t.Debugf(l) }

// Errorf implements maillog.Logger.
func (t transcript) Errorf(l maillog.Log) { t.Debugf(l) }
