package replica

import (
	"context"
	"strconv"
	"strings"
	"time"

	"parley/cell/store/readstate"
	"parley/internal/topology"
)

// backupScanInterval is how often a backup scans all read state although the store has feeds.
// Unlike a move, it runs through upgrades, and the scan finds the writes of an earlier release whose
// process was not connected to this one.
const backupScanInterval = time.Hour

// consumer returns the feed that serves a request. ok is false if there is none.
func (s *Source) consumer(row grant) (_ readstate.Consumer, ok bool) {
	if s.Feeds == nil {
		return "", false
	}
	switch row.tracking() {
	case moveReader:
		return readstate.ConsumerMove, true
	case localBackup, remoteBackup: // if both run, each invalidates the other's token, which then causes a scan
		return readstate.ConsumerBackup, true
	case standbyReader:
		return readstate.ConsumerStandby, true
	default:
		return "", false
	}
}

// feedFunc is a method of readstate.Feeds.
type feedFunc[T any] func(context.Context, readstate.Consumer, topology.Place, string) ([]T, bool, string, error)

// readFeed calls read. It prefixes a backup's token with the Unix time of the last scan.
func readFeed[T any](ctx context.Context, read feedFunc[T], c readstate.Consumer, p topology.Place, token string) (changed []T, known bool, next string, err error) {
	if c != readstate.ConsumerBackup {
		return read(ctx, c, p, token)
	}
	scanned, token, _ := strings.Cut(token, ".")
	if at, err := strconv.ParseInt(scanned, 10, 64); err != nil || time.Since(time.Unix(at, 0)) > backupScanInterval {
		token = ""
	}
	if changed, known, next, err = read(ctx, c, p, token); !known {
		scanned = strconv.FormatInt(time.Now().Unix(), 10)
	}
	return changed, known, scanned + "." + next, err
}
