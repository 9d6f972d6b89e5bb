package impair

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"os"
	"strconv"
	"sync"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"parley/internal/collect"
	"parley/internal/problem"
)

// filter is a classic BPF program for SO_ATTACH_FILTER; see socket(7). It is empty if its rule drops nothing.
type filter []unix.SockFilter

const (
	// ipHeader is SKF_NET_OFF, from which a filter addresses the IP header.
	ipHeader               = math.MaxUint32 - 0x100000 + 1
	ipv4Source, ipv6Source = ipHeader + 12, ipHeader + 8
	wordBytes              = 4
)

// compile returns a filter that accepts the packets of the excepted addresses, and drops a share of the others.
func compile(r Rule) (filter, error) {
	if r.Loss == 0 {
		return nil, nil
	}
	accept, drop := bpf.RetConstant{Val: math.MaxUint32}, bpf.RetConstant{}
	atRandom := []bpf.Instruction{drop}
	if r.Loss < 100 {
		atRandom = []bpf.Instruction{
			bpf.LoadExtension{Num: bpf.ExtRand},
			bpf.JumpIf{Cond: bpf.JumpLessThan, Val: math.MaxUint32 / 100 * uint32(r.Loss), SkipTrue: 1}, //nolint:gosec // 1 to 99
			accept, drop,
		}
	}
	const loopbackNet = 127
	v4 := []bpf.Instruction{
		bpf.LoadAbsolute{Off: ipv4Source, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: loopbackNet, SkipFalse: 1},
		accept,
		bpf.LoadAbsolute{Off: ipv4Source, Size: wordBytes},
	}
	var v6 []bpf.Instruction
	for word := range uint32(4) {
		v6 = append(v6, bpf.LoadAbsolute{Off: ipv6Source + word*wordBytes, Size: wordBytes}, bpf.StoreScratch{N: int(word)})
	}
	for _, addr := range append([]netip.Addr{netip.IPv6Loopback()}, r.Except...) {
		b := addr.AsSlice()
		if addr.Is4() {
			v4 = append(v4, bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(b), SkipFalse: 1}, accept)
			continue
		}
		for word := range uint8(4) {
			differs := bpf.JumpIf{Cond: bpf.JumpEqual, Val: binary.BigEndian.Uint32(b[word*wordBytes:]), SkipFalse: 7 - 2*word}
			v6 = append(v6, bpf.LoadScratch{N: int(word)}, differs)
		}
		v6 = append(v6, accept)
	}
	v4, v6 = append(v4, atRandom...), append(v6, atRandom...)
	const firstByteOfIPv6 = 6 << 4
	byVersion := []bpf.Instruction{
		bpf.LoadAbsolute{Off: ipHeader, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpLessThan, Val: firstByteOfIPv6, SkipTrue: 1},
		bpf.Jump{Skip: uint32(len(v4))}, //nolint:gosec // a length
	}
	raw, err := bpf.Assemble(append(append(byVersion, v4...), v6...))
	return collect.Map(raw, func(i bpf.RawInstruction) unix.SockFilter {
		return unix.SockFilter{Code: i.Op, Jt: i.Jt, Jf: i.Jf, K: i.K}
	}), err
}

func (f filter) attach(fd int) error {
	program := &unix.SockFprog{Len: uint16(len(f)), Filter: &f[0]} //nolint:gosec // the kernel refuses a long one
	if err := unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, program); err != nil {
		return fmt.Errorf("attach a socket filter: %w", err)
	}
	return nil
}

// try attaches the filter to a TCP socket that receives nothing. Recent kernels allow that only with CAP_NET_ADMIN.
func (f filter) try() error {
	if len(f) == 0 {
		return nil
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	if err = errors.Join(f.attach(fd), unix.Close(fd)); errors.Is(err, unix.EPERM) {
		return problem.Wrap(err, problem.Denied, "it needs the capability CAP_NET_ADMIN to drop its packets; add that to "+
			"AmbientCapabilities and CapabilityBoundingSet of its service, or to its container")
	}
	return err
}

// filtering keeps a filter from being attached after the pass that should remove it.
var filtering sync.Mutex //nolint:gochecknoglobals // it guards the sockets of the process

// refreshSockets gives every socket of the process the filter of the current rule, or none.
func refreshSockets() error {
	open, err := os.ReadDir("/proc/self/fd")
	for _, e := range open {
		fd, _ := strconv.Atoi(e.Name()) // they are numbers
		remote, _ := unix.Getpeername(fd)
		// The descriptor may be closed at any time. A duplicate would prevent that, but closing it would release a file's locks.
		if failure := refresh(fd, portOf(remote)); !errors.Is(failure, unix.EBADF) && !errors.Is(failure, unix.ENOTSOCK) && err == nil {
			err = failure
		}
	}
	return err
}

// refresh gives a socket the filter of the current rule, or none. It ignores other descriptors.
func refresh(fd int, remote int) error {
	filtering.Lock()
	defer filtering.Unlock()
	local, _ := unix.Getsockname(fd)
	switch local.(type) {
	case *unix.SockaddrInet4, *unix.SockaddrInet6:
	default:
		return nil
	}
	kind, _ := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_TYPE) // the next call fails in the same way
	if i := current.Load(); i != nil && len(i.filter) > 0 && i.Covers(Socket{kind == unix.SOCK_DGRAM, portOf(local), remote}) {
		i.effects.Add(1)
		return i.filter.attach(fd)
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0); !errors.Is(err, unix.ENOENT) {
		return err
	}
	return nil
}

func portOf(a unix.Sockaddr) int {
	switch a := a.(type) {
	case *unix.SockaddrInet4:
		return a.Port
	case *unix.SockaddrInet6:
		return a.Port
	default:
		return 0
	}
}
