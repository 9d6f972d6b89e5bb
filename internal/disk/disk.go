// Package disk reports free disk space and retries writes while a disk is full.
package disk

import (
	"errors"
	"log/slog"
	"sync"
	"syscall"
	"time"
)

// IsFull reports whether err indicates a full disk or an exceeded disk quota.
func IsFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// Free returns the number of bytes available on the file system that contains dir.
func Free(dir string) (uint64, error) {
	free, _, err := Room(dir)
	return free, err
}

// Room returns the available and total bytes of the file system that contains dir.
func Room(dir string) (free, total uint64, err error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return 0, 0, err
	}
	block := uint64(st.Bsize) //nolint:gosec // the block size is positive
	return st.Bavail * block, st.Blocks * block, nil
}

// retryInterval is the delay between write attempts on a full disk.
const retryInterval = 250 * time.Millisecond

// Retrier blocks and retries writes while the disk is full, for storage engines that cannot
// recover from a failed write. Writes resume as soon as space is freed, without a restart. It logs
// when the first write blocks and when the last blocked write returns.
type Retrier struct {
	log *slog.Logger

	mu      sync.Mutex
	waiting int
	stop    chan struct{} // closed by End
	stopped bool
}

// NewRetrier returns a write retrier. log should identify the component that uses the disk.
func NewRetrier(log *slog.Logger) *Retrier {
	return &Retrier{log: log, stop: make(chan struct{})}
}

// Do calls write and retries it while it fails because the disk is full. After End, Do returns that
// error instead of retrying.
func (p *Retrier) Do(write func() error) error {
	AwaitWritable()
	err := write()
	if !IsFull(err) || !p.addWaiter(err) {
		return err
	}
	tick := time.Tick(retryInterval)
	for {
		select {
		case <-tick:
			if err = write(); !IsFull(err) {
				if p.removeWaiter() {
					p.log.Warn("disk space is available again; resuming writes")
				}
				return err
			}
		case <-p.stop:
			if p.removeWaiter() {
				p.log.Warn("disk is still full; abandoning blocked writes")
			}
			return err
		}
	}
}

// Waits reports whether any write is blocked on a full disk.
func (p *Retrier) Waits() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waiting > 0
}

// End stops all current and future retries, so that shutdown does not wait for disk space. It is
// idempotent.
func (p *Retrier) End() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.stopped {
		p.stopped = true
		close(p.stop)
	}
}

func (p *Retrier) addWaiter(err error) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stopped {
		return false
	}
	if p.waiting++; p.waiting == 1 {
		p.log.Error("disk is full; blocking writes until space is freed", "err", err)
	}
	return true
}

// removeWaiter unregisters a blocked write and reports whether it was the last one.
func (p *Retrier) removeWaiter() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiting--
	return p.waiting == 0
}
