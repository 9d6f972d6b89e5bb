package cluster

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	controlv1 "parley/internal/gen/parley/control/v1"
)

// logFlags select a time range and a page of the audit log or the events.
type logFlags struct {
	page         controlv1.Page
	since, until string
}

// addLogFlags adds the flags to a command that lists items, such as "events".
func addLogFlags(cmd *cobra.Command, items string) *logFlags {
	f, l := cmd.Flags(), &logFlags{}
	f.Int32Var(&l.page.Size, "limit", 50, "maximum number of "+items+", 1 to 1,000")
	f.StringVar(&l.page.Token, "cursor", "", "pagination cursor printed with the previous page")
	f.StringVar(&l.since, "since", "", "start of the time range, e.g. 24h ago, 2026-12-24, 2026-12-24 03:30 or 2026-12-24T03:30:00Z")
	f.StringVar(&l.until, "until", "", "end of the time range (exclusive), in the same formats as --since")
	return l
}

// timeRange returns the range in Unix µs. An end that is not set is 0.
func (l *logFlags) timeRange() (from, until int64, err error) {
	now := time.Now()
	if from, err = cmdutil.ParsePastTime("since", l.since, now); err == nil {
		until, err = cmdutil.ParsePastTime("until", l.until, now)
	}
	return from, until, err
}

func printNextCursor(cmd *cobra.Command, token string) {
	if token != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "more results available: --cursor", token)
	}
}
