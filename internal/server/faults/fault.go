// Package faults lets a machine inject a fault into its own process, for a drill. It affects no other process.
// Every fault ends at its deadline, or when End is called from another machine. See docs/adr/0044-faults.md.
package faults

import (
	"cmp"
	"regexp"
	"slices"
	"time"

	"parley/internal/problem"
)

// Kind is what a fault does. A drill file has the same names.
type Kind string

// Kinds.
const (
	// Kill ends the process as SIGKILL does, and starts it again when the fault ends.
	Kill Kind = "kill"
	// Terminate is like Kill, but first shuts down as after SIGTERM. That does not count toward its duration.
	Terminate Kind = "terminate"
	// Pause suspends the process.
	Pause Kind = "pause"
	// SlowDisk blocks the writes of the stores again and again.
	SlowDisk Kind = "slow_disk"
	// StarvedCPU suspends the process again and again.
	StarvedCPU Kind = "starved_cpu"
	// PacketLoss drops some of the packets from other machines and from engines.
	PacketLoss Kind = "packet_loss"
	// Delay adds to the round-trip time to other machines and to engines.
	Delay Kind = "delay"
	// Partition cuts the machine off from its users, its engines and all machines but the fault's other targets.
	Partition Kind = "partition"
	// BlockInbound drops the packets to the cluster ports. The machine's own connections and its users' still work.
	BlockInbound Kind = "block_inbound"
)

// Kinds returns all kinds.
func Kinds() []Kind {
	return []Kind{Kill, Terminate, Pause, SlowDisk, StarvedCPU, PacketLoss, Delay, Partition, BlockInbound}
}

// OfNetwork reports whether the kind affects packets.
func (k Kind) OfNetwork() bool {
	return slices.Contains([]Kind{PacketLoss, Delay, Partition, BlockInbound}, k)
}

// Limits of a fault.
const (
	MaxDuration = 2*time.Hour + 10*time.Minute // a drill's limit, and time to restart in order
	MinStall    = 10 * time.Millisecond
	MaxStall    = time.Minute
	MaxLatency  = 5 * time.Second
	// StartDelay is how long a machine waits before a fault, so that the response can reach the caller first.
	StartDelay = 500 * time.Millisecond
)

// Fault describes a fault on one machine.
type Fault struct {
	ID   string
	Kind Kind
	For  time.Duration
	// Percent is the share of the packets for PacketLoss, and of the time for SlowDisk, StarvedCPU and Partition.
	Percent int
	// Stall is the typical length of a stall, if Percent is a share of the time and below 100.
	Stall time.Duration
	// Latency is what Delay adds.
	Latency time.Duration
	// Side lists the hosts that a Partition does not cut off.
	Side []string
}

// WithDefaults fills in the strength of a fault.
func (f Fault) WithDefaults() Fault {
	switch f.Kind {
	case SlowDisk, StarvedCPU:
		f.Percent, f.Stall = cmp.Or(f.Percent, 80), cmp.Or(f.Stall, time.Second)
	case Partition:
		f.Percent, f.Stall = cmp.Or(f.Percent, 100), cmp.Or(f.Stall, time.Second)
	case PacketLoss:
		f.Percent = cmp.Or(f.Percent, 30)
	case Delay:
		f.Latency = cmp.Or(f.Latency, 200*time.Millisecond)
	default:
	}
	return f
}

var idPattern = regexp.MustCompile(`^[a-z0-9]{8,32}$`)

// Validate checks a fault that has its defaults.
func (f Fault) Validate() error {
	switch {
	case !idPattern.MatchString(f.ID):
		return problem.Field("id", "must consist of 8 to 32 lowercase letters and digits")
	case !slices.Contains(Kinds(), f.Kind):
		return problem.Field("kind", "must be one of %v", Kinds())
	case f.For < 0 || f.For > MaxDuration:
		return problem.Field("for", "must be between 0s and %s", MaxDuration)
	case f.Percent < 0 || f.Percent > 100:
		return problem.Field("percent", "must be between 1 and 100")
	case f.Stall != 0 && (f.Stall < MinStall || f.Stall > MaxStall):
		return problem.Field("stall", "must be between %s and %s", MinStall, MaxStall)
	case f.Latency < 0 || f.Latency > MaxLatency:
		return problem.Field("latency", "must be between 0s and %s", MaxLatency)
	default:
		return nil
	}
}
