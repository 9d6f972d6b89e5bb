package results

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"parley/chaos/drill"
	"parley/chaos/report"
	"parley/internal/measurement"
)

const intro = `# Drill results

A [drill](operations/drills.md) injects a fault into a cluster of real processes while simulated users chat. A checker then verifies the
invariants: for example, that no acknowledged message was lost, duplicated or reordered. This page is generated from a [data file](%s),
which holds the full reports.

A user's **pause** is their longest wait for an ack or for the delivery of a message during the drill. The tables give the median and the
maximum pause of all users, in seconds.
`

const method = `
## Method

- The processes, the simulated users and any database servers share one machine.
- Most drills use three control nodes, three etcd members per region, two cells and two edges. The users post to one cell through both
  edges, and a control group uses the other cell. Failover drills use three sites.
- On engines, each cell has its own Cassandra, Kafka, Redis, Postgres and Elasticsearch. The engines compete with Parley for the CPU,
  so these pauses are not comparable with those on embedded stores.
- The posts that saturate the machines are neither checked nor counted as acknowledged posts.
- A drill is repeated if it ended without a result, or if it was slow while the whole machine stalled. The summary names every run
  that broke an invariant.
- ` + "`parley check --help`" + ` lists the invariants.
`

// noResult replaces the figures of a run that broke an invariant or failed.
const noResult = "**no result**"

// page renders a set as Markdown.
type page struct {
	bytes.Buffer

	set *Set
}

// WritePage writes the page and, next to it, its plot. dataFile is where the set is stored.
func (s *Set) WritePage(file, dataFile string) error {
	p := &page{set: s}
	fmt.Fprintf(p, intro, measurement.Link(file, dataFile))
	p.setup()
	p.summary()
	if svg := s.plot(); svg != nil {
		plotFile := strings.TrimSuffix(file, ".md") + "-pauses.svg"
		if err := measurement.Write(plotFile, svg); err != nil {
			return err
		}
		fmt.Fprintf(p, "\n![The maximum pause of each drill](%s)\n", filepath.Base(plotFile))
	}
	onMachines := func(d drill.Drill) bool { return strings.HasPrefix(d.Name, "machine") }
	p.table("Joined machines", onMachines, false)
	p.longRuns()
	p.table("Embedded stores and engines", func(d drill.Drill) bool { return !d.Embedded && !d.Engines }, false, true)
	p.table("Embedded stores only", func(d drill.Drill) bool { return d.Embedded && !onMachines(d) }, false)
	p.table("Faults in the engines", func(d drill.Drill) bool { return d.Engines }, true)
	fmt.Fprint(p, method)
	return measurement.Write(file, p.Bytes())
}

// label names a drill and its stores.
func (k Key) label() string {
	name := "`" + k.Drill + "`"
	if k.Length > 0 {
		name += " for " + formatLength(k.Length)
	}
	if k.Engines {
		name += " on engines"
	}
	return name
}

func formatLength(d time.Duration) string {
	if d%time.Minute == 0 {
		return fmt.Sprintf("%.0f min", d.Minutes())
	}
	return fmt.Sprintf("%.0f s", d.Seconds())
}

func storesName(engines bool) string {
	if engines {
		return "engines"
	}
	return "embedded stores"
}

// counted returns the attempt that counts for each key, in the order of the first attempts.
func (s *Set) counted() (runs []*Run) {
	for _, r := range s.Runs {
		if found := s.Find(r.Key); !slices.Contains(runs, found) {
			runs = append(runs, found)
		}
	}
	return runs
}

// hasResult reports whether the run exists, and its figures may be published.
func (r *Run) hasResult() bool {
	return r != nil && r.Report != nil && len(r.violations()) == 0 && r.failure() == ""
}

func (p *page) setup() {
	s := p.set.Setup
	fmt.Fprintf(p, "\n| setup | |\n| --- | --- |\n| commit | %s |\n| CPU | %s |\n| memory | %s |\n", s.Commit, s.CPU, s.Memory)
	row := func(name string, of func(*Run) string) {
		values := map[string]bool{}
		for _, r := range p.set.counted() {
			values[of(r)] = true
		}
		if delete(values, ""); len(values) > 0 {
			fmt.Fprintf(p, "| %s | %s |\n", name, strings.Join(slices.Sorted(maps.Keys(values)), "; "))
		}
	}
	row("system", func(r *Run) string { return r.System })
	for _, engines := range []bool{false, true} {
		row("load on "+storesName(engines), func(r *Run) string {
			if r.Engines != engines {
				return ""
			}
			return r.Load
		})
	}
	if runs := p.set.Runs; len(runs) > 0 {
		fmt.Fprintf(p, "| date | %s |\n", measurement.Dates(runs[0].Ended, runs[len(runs)-1].Ended))
	}
}

func (p *page) summary() {
	var runs, posts int64
	var control *Run
	var problems []string
	for _, r := range p.set.counted() {
		switch {
		case len(r.violations()) > 0:
			problems = append(problems, fmt.Sprintf("- **%s broke an invariant:** %s.\n", r.label(), strings.Join(r.violations(), ", ")))
		case r.failure() != "":
			problems = append(problems, fmt.Sprintf("- **%s has no result:** %s.\n", r.label(), r.failure()))
		case r.hasResult():
			runs, posts = runs+1, posts+r.Report.Posts.OK
			if r.Report.ControlPosts.OK > 0 && (control == nil || r.Report.ControlPosts.MaxUS > control.Report.ControlPosts.MaxUS) {
				control = r
			}
		}
	}
	fmt.Fprintf(p, "\n## Summary\n\n%s- Runs that completed and kept every invariant: %d, with %d acknowledged posts.\n", strings.Join(problems, ""), runs, posts)
	if control != nil {
		fmt.Fprintf(p, "- Users of another cell (the control group) waited at most %s for an ack, in %s.\n", report.Duration(time.Duration(control.Report.ControlPosts.MaxUS)*time.Microsecond), control.label())
	}
	if r := p.set.Find(Key{Drill: drill.ConsistencyCheck, Engines: true}); r != nil && r.OK {
		fmt.Fprint(p, "- After the last drills on engines, the cell's stores were consistent with each other.\n")
	}
	for _, r := range p.set.Runs {
		if r.Drill == drill.ConsistencyCheck && len(r.Notes) > 0 {
			fmt.Fprintf(p, "- %s: %s.\n", r.label(), strings.Join(r.Notes, "; "))
		}
	}
	p.repeats()
	p.gaps()
}

// repeats names the drills that have a result only because they ran again.
func (p *page) repeats() {
	var names []string
	for _, r := range p.set.Runs {
		if found := p.set.Find(r.Key); r.failure() != "" && (found.OK || found.hasResult()) && !slices.Contains(names, r.label()) {
			names = append(names, r.label())
		}
	}
	if len(names) > 0 {
		fmt.Fprintf(p, "- Repeated after a run without a result: %s.\n", strings.Join(names, ", "))
	}
	for i, r := range p.set.Runs {
		if r.OutsideCause != "" && len(r.violations()) > 0 && p.set.Find(r.Key) != &p.set.Runs[i] {
			fmt.Fprintf(p, "- **An earlier run of %s broke an invariant:** %s. We attribute that to an outside cause: %s. The tables show the later run.\n",
				r.label(), strings.Join(r.violations(), ", "), r.OutsideCause)
		}
	}
}

// gaps says what has not been measured.
func (p *page) gaps() {
	var gaps []string
	for _, engines := range []bool{false, true} {
		n := 0
		for _, d := range drill.Drills() {
			if applies := engines && !d.Embedded || !engines && !d.Engines; applies && p.set.Find(Key{Drill: d.Name, Engines: engines}) == nil {
				n++
			}
		}
		if n > 0 {
			gaps = append(gaps, fmt.Sprintf("%d of the drills on %s (marked –)", n, storesName(engines)))
		}
	}
	for _, g := range []struct {
		name string
		is   func(Run) bool
	}{
		{"the consistency of the engines after their drills", func(r Run) bool { return r.Drill == drill.ConsistencyCheck }},
		{"random faults on joined machines", func(r Run) bool { return r.Seed != nil && r.Machines }},
		{"a long saturation run", func(r Run) bool { return r.Drill == drill.SaturationDrill && r.Length > 0 }},
	} {
		if !slices.ContainsFunc(p.set.Runs, g.is) {
			gaps = append(gaps, g.name)
		}
	}
	if len(gaps) > 0 {
		fmt.Fprintf(p, "- Not measured yet: %s.\n", strings.Join(gaps, "; "))
	}
}

// table writes the drills that match, with a column for each element of engines, and then their observations.
func (p *page) table(title string, match func(drill.Drill) bool, engines ...bool) {
	fmt.Fprintf(p, "\n## %s\n\n| drill | fault |", title)
	for _, on := range engines {
		fmt.Fprintf(p, " pause on %s, median / max |", storesName(on))
	}
	fmt.Fprintf(p, "\n|%s\n", strings.Repeat(" --- |", 2+len(engines)))
	var observed strings.Builder
	for _, d := range drill.Drills() {
		if !match(d) {
			continue
		}
		fmt.Fprintf(p, "| %s | %s |", d.Name, d.Title)
		for _, on := range engines {
			r := p.set.Find(Key{Drill: d.Name, Engines: on})
			fmt.Fprintf(p, " %s |", r.pauses())
			if notes := r.observations(); len(notes) > 0 {
				fmt.Fprintf(&observed, "- %s: %s.\n", r.label(), strings.Join(notes, "; "))
			}
		}
		fmt.Fprint(p, "\n")
	}
	if observed.Len() > 0 {
		fmt.Fprint(p, "\n"+observed.String())
	}
}

func (r *Run) pauses() string {
	switch {
	case r == nil:
		return "–"
	case !r.hasResult():
		return noResult
	default:
		return fmt.Sprintf("%.2f / %.2f", r.Report.Pause.P50.Seconds(), r.Report.Pause.Max.Seconds())
	}
}

// observations returns the failed posts, the closed sockets and the drill's own measurements.
func (r *Run) observations() (notes []string) {
	if !r.hasResult() {
		return nil
	}
	if n := r.Report.Posts.Failed; n > 0 {
		notes = append(notes, fmt.Sprintf("%d posts rejected", n))
	}
	if n := r.Report.Posts.Unknown; n > 0 {
		notes = append(notes, fmt.Sprintf("%d posts with an unknown outcome", n))
	}
	if n := r.Report.ClosedSockets; n > 0 {
		notes = append(notes, fmt.Sprintf("%d sockets reopened", n))
	}
	for _, note := range r.Notes {
		note, _, _ = strings.Cut(note, ", with a budget of ")
		notes = append(notes, note)
	}
	return notes
}

// longRuns writes the drills whose length was set with --for.
func (p *page) longRuns() {
	runs := slices.DeleteFunc(p.set.counted(), func(r *Run) bool { return r.Length == 0 })
	if len(runs) == 0 {
		return
	}
	fmt.Fprint(p, "\n## Long runs\n\n| run | posts acked | longest wait | invariant violations |\n| --- | --- | --- | --- |\n")
	var details strings.Builder
	for _, r := range runs {
		name := r.longName()
		if !r.hasResult() {
			fmt.Fprintf(p, "| %s | %s | – | %s |\n", name, noResult, cmp.Or(strings.Join(r.violations(), ", "), "–"))
			continue
		}
		fmt.Fprintf(p, "| %s | %d | %s | 0 |\n", name, r.Report.Posts.OK, report.Duration(r.Report.Pause.Max))
		notes := r.observations()
		if r.Seed != nil {
			notes = append([]string{describeFaults(r.Report.Faults), fmt.Sprintf("failovers: %d", len(r.Report.Failovers))}, notes...)
		}
		fmt.Fprintf(&details, "- %s: %s.\n", name, strings.Join(notes, "; "))
	}
	if details.Len() > 0 {
		fmt.Fprint(p, "\n"+details.String())
	}
}

func (r *Run) longName() string {
	switch {
	case r.Seed == nil:
		return r.label()
	case r.Machines:
		return fmt.Sprintf("Random faults for %s on three joined machines, seed %d", formatLength(r.Length), *r.Seed)
	default:
		return fmt.Sprintf("Random faults for %s on three sites, seed %d", formatLength(r.Length), *r.Seed)
	}
}

// describeFaults counts the faults that took effect, by kind.
func describeFaults(faults []report.Fault) string {
	counts, total := map[string]int{}, 0
	for _, f := range faults {
		if f.Evidence != "" {
			counts[f.Action]++
			total++
		}
	}
	var kinds []string
	for _, action := range slices.Sorted(maps.Keys(counts)) {
		kinds = append(kinds, fmt.Sprintf("%d %s", counts[action], action))
	}
	return fmt.Sprintf("faults injected: %d (%s)", total, strings.Join(kinds, ", "))
}
