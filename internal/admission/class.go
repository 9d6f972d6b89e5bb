package admission

import "time"

// Class is a kind of work in a cell. Heartbeats, replication and the cutover of a move have no class,
// because they never wait for admission.
type Class int

// The classes, from the highest priority to the lowest.
const (
	Post   Class = iota // posts, edits, deletions, reactions and pins
	Read                // reads, and writes that are not messages
	SignIn              // requests without a credential
	Search
	Bulk // file transfers, imports and exports
	numClasses
)

// String returns the class's name in metrics.
func (c Class) String() string { return [...]string{"post", "read", "sign_in", "search", "bulk"}[c] }

// config returns the settings of a class's queue in a process with the given number of cores.
func (c Class) config(cores int) Config {
	switch c {
	case Post:
		return Config{
			What: "posts", Slots: 512 * cores, BytesPerSlot: 8 << 10, UserSlots: 256, MinShare: 8,
			MaxWait: 4 * time.Second, StandingWait: 50 * time.Millisecond, MaxWaiting: 2048 * cores, GroupCommit: true,
		}
	case Read:
		return Config{
			What: "requests", Slots: 16 * cores, BytesPerSlot: 256 << 10, UserSlots: 16, MinShare: 4,
			MaxWait: 5 * time.Second, StandingWait: time.Second, MaxWaiting: 2048 * cores,
		}
	case SignIn: // most of the slots wait for the password hasher, and Exhausted means too many wrong passwords
		return Config{What: "sign-ins", Slots: 16 * cores, MinShare: 4, MaxWait: 5 * time.Second, MaxWaiting: 1024, Unavailable: true}
	case Search:
		return Config{
			What: "searches", Slots: 4 * cores, UserSlots: 4, MinShare: 2, MaxWait: 5 * time.Second, StandingWait: time.Second, MaxWaiting: 512,
		}
	default:
		return Config{What: "transfers", Slots: 16 * cores, MinShare: 4, MaxWait: 7 * time.Second, MaxWaiting: 2048}
	}
}

// cost estimates the processor and store time of a request from how long it held its slots.
func (c Class) cost(held time.Duration, width, bytes int) time.Duration {
	switch c {
	case Post: // it shares a group commit, and may wait for a distant standby
		held = min(held/8, time.Millisecond) * time.Duration(width)
	case SignIn: // it waits for the hasher or an identity provider
		held = min(held, 50*time.Millisecond)
	default:
	}
	return held + time.Duration(bytes)*time.Second/bytesPerSecond
}

// initialLimit returns the slots that a workspace may hold before Run has raised its limit. It keeps a
// sudden burst of expensive requests from occupying every core.
func (c Class) initialLimit(cores int) float64 {
	switch c {
	case Post:
		return float64(32 * cores)
	case SignIn:
		return float64(c.config(cores).Slots)
	case Read:
		return float64(2 * cores)
	default:
		return float64(cores)
	}
}

// sharing says what else needs a process beside its heaviest workspaces.
type sharing int

const (
	alone      sharing = iota
	neighbours         // a lighter workspace is active
	contended          // a move's copy runs, or the neighbours suffer a lasting delay above soloTarget
)

// minLimit returns the fewest slots to which throttling reduces a workspace whose requests take meanHold.
func (c Class) minLimit(cores int, s sharing, meanHold time.Duration) float64 {
	shared := s != alone
	minRate := float64(cores) * 100 * max(meanHold, time.Millisecond).Seconds() // so that the distance to a standby does not matter
	switch {
	case c == Post && s == contended:
		return minRate
	case c == Post && shared: // a neighbour's post shares a group commit with these, so fewer would hardly speed it up
		return max(minRate, float64(32*cores))
	case c == Post: // smaller group commits would lower the throughput
		return float64(256 * cores)
	case c == Read && !shared: // on a busy process, a read spends most of its time waiting for a processor
		return float64(4 * cores)
	case shared:
		return float64(cores) / 8
	default:
		return float64(cores)
	}
}
