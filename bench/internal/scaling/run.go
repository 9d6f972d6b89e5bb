package scaling

import (
	"context"
	"fmt"
	"slices"
	"time"

	"parley/bench/internal/launch"
)

// Timing is how long an operation took in each workspace.
type Timing struct {
	Name         string
	Small, Large time.Duration
	Grows        bool // its result is larger in the large workspace
	Stopped      bool // it had not finished after Large
}

// Run times the operations of a build on a new copy of the data. It stops the large workspace's restore once that has taken
// maxRestore times as long as its full backup.
func (p *Prepared) Run(ctx context.Context, binary string, maxRestore float64) ([]Timing, error) {
	s, err := p.start(ctx, binary)
	if err != nil {
		return nil, launch.Unavailable(err)
	}
	defer s.close()
	timings, err := p.timeAll(ctx, s, maxRestore)
	return timings, launch.Unavailable(err)
}

func (p *Prepared) timeAll(ctx context.Context, s *server, maxRestore float64) (timings []Timing, _ error) {
	if _, err := s.cli.Run(ctx, "backup", "keygen", keyFile); err != nil {
		return nil, err
	}
	operations := map[string][]operation{}
	for slug, w := range p.Workspaces {
		var scim struct{ Token string }
		if err := s.cli.JSON(ctx, &scim, "scim", "create-token", "--workspace", slug); err != nil {
			return nil, err
		}
		operations[slug] = (&subject{server: s, Workspace: w, slug: slug, scimToken: scim.Token}).operations()
	}
	for i, o := range operations[large] {
		p.say(o.name)
		if i == 0 || o.samples == 1 { // a single sample has no median to hide other work
			if err := s.awaitIdle(ctx); err != nil {
				return nil, err
			}
		}
		limit := launch.Timeout
		if o.name == Restore {
			limit = time.Duration(maxRestore * float64(Find(timings, FullBackup).Large))
		}
		t, err := compare(ctx, operations[small][i], o, limit)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", o.name, err)
		}
		timings = append(timings, t)
	}
	return timings, nil
}

// Find returns the timing of an operation, which must be in the list.
func Find(timings []Timing, name string) Timing {
	return timings[slices.IndexFunc(timings, func(t Timing) bool { return t.Name == name })]
}

// compare alternates between the workspaces, and returns the medians.
func compare(ctx context.Context, inSmall, inLarge operation, limit time.Duration) (Timing, error) {
	t := Timing{Name: inLarge.name, Grows: inLarge.grows}
	var smalls, larges []time.Duration
	for range inLarge.samples {
		began := time.Now()
		if err := inSmall.run(ctx); err != nil {
			return t, err
		}
		smalls, began = append(smalls, time.Since(began)), time.Now()
		limited, cancel := context.WithTimeout(ctx, limit)
		err := inLarge.run(limited)
		larges, t.Stopped = append(larges, time.Since(began)), err != nil && limited.Err() != nil && ctx.Err() == nil
		if cancel(); err != nil && !t.Stopped {
			return t, err
		}
	}
	slices.Sort(smalls)
	slices.Sort(larges)
	t.Small, t.Large = smalls[len(smalls)/2], larges[len(larges)/2]
	return t, nil
}
