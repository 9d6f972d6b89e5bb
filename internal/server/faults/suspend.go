package faults

import (
	"context"
	"errors"
	"os"
	"runtime"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
	"parley/internal/sleep"
)

// A process that has stopped itself needs the kernel to send it SIGCONT. A timer does that at the deadline, and the listener for
// End when a caller connects.

const (
	// wakeInterval repeats the timer's signal, in case the first one comes before the process has stopped.
	wakeInterval = 20 * time.Millisecond
	// wakeTime is how long a process that a caller has woken runs, so that it can read the request.
	wakeTime = 300 * time.Millisecond
)

// checkSuspend returns an error if this process cannot stop itself.
func checkSuspend() error {
	if os.Getpid() == 1 { // the kernel ignores its SIGSTOP
		return problem.New(problem.Unsupported, "it is the first process of its container, which cannot be suspended; give the container an init")
	}
	cancel, err := continueAfter(time.Hour)
	if err == nil {
		cancel()
	}
	return err
}

// suspend stops this process until ctx is done, and returns for how long. ctx must have a deadline.
func suspend(ctx context.Context) (stopped time.Duration, _ error) {
	deadline, _ := ctx.Deadline()
	for ctx.Err() == nil && time.Until(deadline) > 0 {
		cancel, err := continueAfter(time.Until(deadline))
		if err != nil {
			return stopped, err
		}
		began := time.Now()
		runtime.LockOSThread() // a signal to the own thread takes effect before the call returns
		err = unix.Tgkill(os.Getpid(), unix.Gettid(), unix.SIGSTOP)
		runtime.UnlockOSThread()
		stopped += time.Since(began)
		if cancel(); err != nil {
			return stopped, err
		}
		_ = sleep.For(ctx, wakeTime) // the loop ends with ctx
	}
	return stopped, nil
}

// signalEvent is the kernel's struct sigevent. A zero notify selects a signal to the process.
type signalEvent struct {
	_              uintptr
	signal, notify int32
	_              [52]byte
}

// continueAfter has the kernel send SIGCONT to this process after d, and from then on until cancel; see timer_create(2).
//
//nolint:gosec // x/sys has no wrappers for these calls
func continueAfter(d time.Duration) (cancel func(), _ error) {
	var timer int32
	event := signalEvent{signal: int32(unix.SIGCONT)}
	_, _, errno := unix.Syscall(unix.SYS_TIMER_CREATE, unix.CLOCK_MONOTONIC, uintptr(unsafe.Pointer(&event)), uintptr(unsafe.Pointer(&timer)))
	if errno != 0 {
		return nil, os.NewSyscallError("timer_create", errno)
	}
	cancel = func() { _, _, _ = unix.Syscall(unix.SYS_TIMER_DELETE, uintptr(timer), 0, 0) } // it exists
	// A value of zero would disarm the timer.
	times := unix.ItimerSpec{Value: unix.NsecToTimespec(max(d.Nanoseconds(), 1)), Interval: unix.NsecToTimespec(wakeInterval.Nanoseconds())}
	if _, _, errno = unix.Syscall6(unix.SYS_TIMER_SETTIME, uintptr(timer), 0, uintptr(unsafe.Pointer(&times)), 0, 0, 0); errno != 0 {
		cancel()
		return nil, os.NewSyscallError("timer_settime", errno)
	}
	return cancel, nil
}

// continueOnConnect has the kernel send SIGCONT to this process when a caller connects; see F_SETSIG in fcntl(2).
func (l *endListener) continueOnConnect() error {
	raw, err := l.SyscallConn()
	if err != nil {
		return err
	}
	closed := raw.Control(func(fd uintptr) {
		for _, call := range [][2]int{
			{unix.F_SETOWN, os.Getpid()}, {unix.F_SETSIG, int(unix.SIGCONT)}, {unix.F_SETFL, unix.O_NONBLOCK | unix.O_ASYNC},
		} {
			_, failure := unix.FcntlInt(fd, call[0], call[1])
			err = errors.Join(err, failure)
		}
	})
	return errors.Join(closed, err)
}
