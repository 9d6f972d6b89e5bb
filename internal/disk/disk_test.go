package disk_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"parley/internal/disk"
)

var errFull = fmt.Errorf("write: %w", syscall.ENOSPC)

// Writes block while the disk is full, and the outage is logged once.
func TestFullDisk_WritesWaitForSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		p := disk.NewRetrier(slog.New(slog.NewTextHandler(&log, nil)))
		began := time.Now()
		write := func() error {
			if time.Since(began) < time.Hour {
				return errFull
			}
			return nil
		}
		var all sync.WaitGroup
		for range 3 {
			all.Go(func() {
				if err := p.Do(write); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		if !p.Waits() {
			t.Error("no write is waiting although the disk is full")
		}
		all.Wait()
		if p.Waits() || time.Since(began) > time.Hour+time.Second {
			t.Errorf("waits %t, after %s", p.Waits(), time.Since(began))
		}
		if n := strings.Count(log.String(), "\n"); n != 2 {
			t.Errorf("the log has %d lines, want one for the outage and one for the recovery:\n%s", n, &log)
		}
	})
}

func TestFullDisk_EndAndOtherErrorsStopRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := disk.NewRetrier(slog.New(slog.DiscardHandler))
		other := errors.New("the disk is on fire")
		if err := p.Do(func() error { return other }); !errors.Is(err, other) {
			t.Errorf("unrelated error: %v", err)
		}
		got := make(chan error)
		go func() { got <- p.Do(func() error { return errFull }) }()
		synctest.Wait()
		p.End()
		p.End()
		if err := <-got; !disk.IsFull(err) {
			t.Errorf("write interrupted by End: %v", err)
		}
		if err := p.Do(func() error { return errFull }); !disk.IsFull(err) {
			t.Errorf("write after End: %v", err)
		}
	})
}

func TestFree(t *testing.T) {
	if n, err := disk.Free(t.TempDir()); err != nil || n == 0 {
		t.Errorf("%d, %v", n, err)
	}
	if _, err := disk.Free("/does/not/exist"); err == nil {
		t.Error("Free succeeded for a missing directory")
	}
}
