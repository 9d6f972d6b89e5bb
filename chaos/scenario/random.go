package scenario

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Timing of a random drill. Each wave has up to maxOverlap faults, which start within waveSpread.
const (
	waveLength = 40 * time.Second
	waveSpread = 6 * time.Second
	maxOverlap = 3
	// maxHold exceeds the default failure detection time, so that some faults cause a failover.
	maxHold = 18 * time.Second
	// One in rollbackOdds waves is a rollback. It has its wave to itself, because it overlaps no other fault.
	rollbackOdds = 6
	// maxRollback leaves the rest of the wave for the failover and the new standbys.
	maxRollback = 8 * time.Second
	// MinRandom and MaxRandom bound the length of a random drill.
	MinRandom = waveLength
	MaxRandom = 90 * time.Minute
)

// randomPostsPerSecond keeps the canaries small. Every move and every new standby copies a whole canary,
// and that must take less than a wave until the end of the drill.
const randomPostsPerSecond = 8

// Random returns a drill of about the given length that overlaps process faults, moves, failovers and leader
// transfers, with rollbacks between them. Its canaries are in cells, and its faults hit regions. The same
// arguments give the same drill.
func Random(seed uint64, length time.Duration, cells, regions []string) *Drill {
	return generate(seed, length, cells, func(rnd *rand.Rand) ([]Fault, time.Duration) { return randomWave(rnd, regions), waveLength })
}

// RandomOnMachines is like Random for a throwaway cluster with one machine in each region. Half of its waves are
// disasters, most of which get a second fault during their recovery. Without privileged, a pause replaces each full disk
// and each firewall.
func RandomOnMachines(seed uint64, length time.Duration, cells, regions []string, privileged bool) *Drill {
	d := generate(seed, length, cells, func(rnd *rand.Rand) ([]Fault, time.Duration) {
		if rnd.IntN(2) == 0 {
			return randomWave(rnd, regions), waveLength
		}
		faults := []Fault{randomDisaster(rnd, regions)}
		if (faults[0].Do == FillDisk || faults[0].Do == BlockInbound) && !privileged {
			faults[0].Do = Pause
		}
		if second := randomFault(rnd, regions); rnd.IntN(3) > 0 {
			second.DuringRecovery = true
			faults = append(faults, second)
		}
		return faults, 2 * waveLength
	})
	d.Load.FilesAndRevocations = true
	return d
}

func randomDisaster(rnd *rand.Rand, regions []string) Fault {
	target := []Selector{{OwnerOf: Canary}, {StandbyOf: Canary}}[rnd.IntN(2)]
	order := slices.Clone(regions)
	rnd.Shuffle(len(order), func(a, b int) { order[a], order[b] = order[b], order[a] })
	bootDelay := time.Second + randomDuration(rnd, maxRollback)
	switch n := rnd.IntN(8); n {
	case 0, 1:
		return Fault{Do: Corrupt, Target: &target, For: randomDuration(rnd, maxRollback)}
	case 2, 3:
		return Fault{Do: Corrupt, Target: &target, BootOrder: order, BootDelay: bootDelay}
	case 4:
		return Fault{Do: BlockInbound, Target: &target, For: maxRollback + randomDuration(rnd, maxHold)}
	case 5:
		return Fault{Do: RollbackMachine, Target: &target, For: 2*time.Second + randomDuration(rnd, maxRollback)}
	case 6:
		return Fault{Do: FillDisk, Target: &target, For: maxRollback + randomDuration(rnd, maxHold)}
	default:
		return Fault{Do: Kill, Target: &Selector{Role: RoleCell, Count: All}, BootOrder: order, BootDelay: bootDelay}
	}
}

// generate fills a drill with waves of faults. nextWave also returns the time until the following one.
func generate(seed uint64, length time.Duration, cells []string, nextWave func(*rand.Rand) ([]Fault, time.Duration)) *Drill {
	rnd := rand.New(rand.NewPCG(seed, 0))
	d := Defaults()
	d.Name = fmt.Sprint("random-", seed)
	d.Description = fmt.Sprintf("Random faults, moves and failovers for %s, from seed %d.", length, seed)
	d.Load = Load{Cells: cells, Users: 9, Channels: 3, PostsPerSecond: randomPostsPerSecond, Standby: "auto"}
	d.Budgets.PauseMax = 90 * time.Second
	for wave := time.Duration(0); wave+waveLength <= length; {
		faults, takes := nextWave(rnd)
		at := wave
		for _, f := range faults {
			if f.Timeout = 2 * DefaultTimeout; !f.DuringRecovery {
				f.At = new(at)
			}
			d.Faults = append(d.Faults, f)
			at += randomDuration(rnd, waveSpread/2)
		}
		wave += takes
	}
	return &d
}

func randomWave(rnd *rand.Rand, regions []string) []Fault {
	if rnd.IntN(rollbackOdds) == 0 { // the runner chooses a cell in which every workspace has a ready standby
		return []Fault{{Do: Rollback, Target: &Selector{OwnerOf: Canary}, For: time.Second + randomDuration(rnd, maxRollback-time.Second)}}
	}
	faults := make([]Fault, 1+rnd.IntN(maxOverlap))
	for i := range faults {
		faults[i] = randomFault(rnd, regions)
	}
	return faults
}

func randomFault(rnd *rand.Rand, regions []string) Fault {
	switch n := rnd.IntN(12); {
	case n < 2:
		return Fault{Do: Move}
	case n < 4:
		return Fault{Do: Failover}
	case n < 5:
		return Fault{Do: TransferLeader}
	}
	region := regions[rnd.IntN(len(regions))]
	targets := []Selector{
		{OwnerOf: Canary},
		{OwnerOf: Canary},
		{StandbyOf: Canary},
		{Role: RoleCell, Region: region},
		{Role: RoleEdge, Region: region},
		{Role: RoleEtcd, Region: region},
		{Role: RoleControl, Region: region},
		{Leader: new(true)},
		{Region: region, Count: All},
	}
	actions := []Action{Kill, Kill, Pause, Pause, Terminate}
	return Fault{Do: actions[rnd.IntN(len(actions))], Target: &targets[rnd.IntN(len(targets))], For: time.Second + randomDuration(rnd, maxHold-time.Second)}
}

func randomDuration(rnd *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(rnd.Int64N(int64(limit))).Round(10 * time.Millisecond)
}
