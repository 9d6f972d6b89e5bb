package testcluster

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"parley/internal/problem"
)

// Disk is an ext4 file system in an image file, mounted through a loop device, whose writes can be stalled.
type Disk struct {
	root *os.File // Freeze uses this and no path, so that it cannot reach another file system

	watchdog *exec.Cmd
	alive    io.Closer // the watchdog's standard input
	output   strings.Builder
}

const (
	// diskBytes is the size of an image, which is a sparse file.
	diskBytes = 32 << 30
	// The requests of fsfreeze, FIFREEZE and FITHAW in linux/fs.h.
	ioctlFreeze, ioctlThaw = 0xc0045877, 0xc0045878
)

// watchdogScript thaws and unmounts a disk when its input ends, which also happens if this process is killed. Not even SIGKILL
// ends a process that writes to a frozen file system. File descriptor 3 is the disk's root.
const watchdogScript = `trap '' HUP INT TERM PIPE; read -r _; fsfreeze --unfreeze /proc/self/fd/3 2>/dev/null; umount --lazy "$1"`

// CheckDisks returns an error of kind Unsupported if this host cannot mount a Disk.
func CheckDisks() error {
	if os.Geteuid() != 0 {
		return problem.New(problem.Unsupported, "cannot mount a file system; run as root")
	}
	for _, program := range []string{"mkfs.ext4", "mount", "umount", "fsfreeze"} {
		if _, err := exec.LookPath(program); err != nil {
			return problem.Wrap(err, problem.Unsupported, "a disk needs the program %s; install e2fsprogs, mount and util-linux", program)
		}
	}
	if _, err := os.Stat("/dev/loop-control"); err != nil {
		return problem.Wrap(err, problem.Unsupported, "a disk needs loop devices; use a host that has /dev/loop-control")
	}
	return nil
}

// MountDisk mounts a new disk on a directory, with a copy of what that contains. The image is the file DIR.img, which remains
// after Close. The caller must close the disk.
func MountDisk(ctx context.Context, dir string) (*Disk, error) {
	if err := CheckDisks(); err != nil {
		return nil, err
	}
	dir, err := filepath.Abs(dir)
	image := dir + ".img"
	if err = errors.Join(err, os.MkdirAll(dir, 0o700), os.WriteFile(image, nil, 0o600), os.Truncate(image, diskBytes)); err != nil {
		return nil, err
	}
	// Few inodes and a small journal keep the image small.
	if err := runProgram(ctx, "mkfs.ext4", "-q", "-N", "100000", "-J", "size=32", "-E", "nodiscard", "-d", dir, image); err != nil {
		return nil, err
	}
	// An interrupted mount could succeed unnoticed.
	if err := runProgram(context.WithoutCancel(ctx), "mount", "-o", "loop,noatime,noinit_itable", image, dir); err != nil {
		return nil, err
	}
	d := &Disk{}
	if err := d.open(dir); err != nil {
		return nil, errors.Join(err, d.root.Close(), unix.Unmount(dir, unix.MNT_DETACH))
	}
	return d, nil
}

func runProgram(ctx context.Context, program string, args ...string) error {
	if out, err := exec.CommandContext(ctx, program, args...).CombinedOutput(); err != nil { //nolint:gosec // the programs are fixed
		return problem.Wrap(err, problem.Unavailable, "%s failed to prepare a disk: %v: %s", program, err, strings.TrimSpace(string(out)))
	}
	return nil
}

// open opens the root of the file system that was just mounted, and starts the watchdog.
func (d *Disk) open(dir string) (err error) {
	if d.root, err = os.Open(dir); err != nil {
		return err
	}
	var own, parent unix.Stat_t
	if err := errors.Join(unix.Fstat(int(d.root.Fd()), &own), unix.Stat(filepath.Dir(dir), &parent)); err != nil {
		return err
	}
	if own.Dev == parent.Dev {
		return problem.New(problem.Internal, "cannot use %s as a disk, because mount has left it on its parent's file system", dir)
	}
	if err := errors.Join(d.root.Chmod(0o700), os.Remove(filepath.Join(dir, "lost+found"))); err != nil {
		return err
	}
	d.watchdog = exec.Command("sh", "-c", watchdogScript, "sh", dir) //nolint:noctx,gosec // it must outlive this process
	d.watchdog.ExtraFiles, d.watchdog.Stderr = []*os.File{d.root}, &d.output
	d.watchdog.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // out of reach of the terminal's signals
	if d.alive, err = d.watchdog.StdinPipe(); err != nil {
		return err
	}
	return d.watchdog.Start()
}

// Freeze blocks all writes until Thaw, as fsfreeze does. Thaw the disk before waiting for a process on it to exit.
func (d *Disk) Freeze() error {
	return os.NewSyscallError("freeze "+d.root.Name(), unix.IoctlSetInt(int(d.root.Fd()), ioctlFreeze, 0))
}

// Thaw ends Freeze. It does nothing if the disk is not frozen.
func (d *Disk) Thaw() error {
	if err := unix.IoctlSetInt(int(d.root.Fd()), ioctlThaw, 0); !errors.Is(err, unix.EINVAL) {
		return os.NewSyscallError("thaw "+d.root.Name(), err)
	}
	return nil
}

// Close thaws and unmounts the disk.
func (d *Disk) Close() error {
	if err := errors.Join(d.Thaw(), d.root.Close(), d.alive.Close(), d.watchdog.Wait()); err != nil {
		return problem.Wrap(err, problem.Unavailable, "cannot unmount %s: %v: %s", d.root.Name(), err, strings.TrimSpace(d.output.String()))
	}
	return nil
}
