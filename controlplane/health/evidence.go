package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"parley/controlplane/state"
	"parley/internal/wire/cellapi"
)

// maxListed limits the nodes or paths that one text names.
const maxListed = 4

func list(names []string) string {
	switch n := len(names); {
	case n > maxListed:
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxListed-1], ", "), n-maxListed+1)
	case n > 1:
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	default:
		return strings.Join(names, "")
	}
}

// describe returns the time spent waiting, in the window in which it weighs more.
func describe(s cellapi.Slowness) string {
	waited, window := s.Short, cellapi.ShortWindow
	if s.Long.Seconds()/longLimit.Seconds() > s.Short.Seconds()/shortLimit.Seconds() {
		waited, window = s.Long, cellapi.LongWindow
	}
	return fmt.Sprintf("%.1f s of the last %.0f s", waited.Seconds(), window.Seconds())
}

func ownEvidence(r *cellapi.ProcessReport, v Verdict) []string {
	switch {
	case v.Cause == CPU:
		return []string{"it could not run for " + describe(r.Starved)}
	case v.Cause == Disk:
		return []string{"it waited for its disk for " + describe(r.Store)}
	case v.Cause == Engine:
		return []string{"it waited for Cassandra for " + describe(r.Store)}
	case v.Overloaded && score(r.Busy) >= clearScore:
		return []string{"its requests waited behind its own work for " + describe(r.Busy)}
	case v.Overloaded && r.Writing:
		return []string{"it writes heavily, and waited for its disk for " + describe(r.Store)}
	default:
		return nil
	}
}

// pathEvidence describes the worst paths.
func pathEvidence(paths []Path) (evidence []string) {
	paths = slices.SortedFunc(slices.Values(paths), func(a, b Path) int {
		return cmp.Or(cmp.Compare(b.score(), a.score()), cmp.Compare(a.From, b.From), cmp.Compare(a.To, b.To))
	})
	described := map[[2]string]bool{}
	for _, p := range paths {
		if ends := [2]string{p.From, p.To}; !described[ends] && len(evidence) < maxListed {
			described[ends], evidence = true, append(evidence, p.describe())
		}
	}
	return evidence
}

func (p Path) describe() string {
	calls := "calls from " + p.From + " to " + p.To
	if p.From == p.To {
		calls = "calls within " + p.From
	}
	text := calls + " waited for " + describe(p.Slow)
	if p.score() > p.waitScore() {
		return fmt.Sprintf("%s lost %.0f %% of their packets, which slowed posts down", calls, 100*p.loss())
	}
	if p.Failing >= cutOffAfter {
		text = fmt.Sprintf("%s have had no response for %s", calls, p.Failing.Round(time.Second))
	}
	if p.loss() >= someLoss {
		text += fmt.Sprintf(", and lost %.0f %% of their packets", 100*p.loss())
	}
	return text
}

// pathWarnings describes the overloaded nodes, and the slow and lossy paths that no verdict explains.
func (j *judge) pathWarnings(nodes []Node) (warnings []string) {
	var slow []Path
	for _, n := range nodes {
		v, judged := j.verdicts[n.Name]
		if v.Overloaded {
			warnings = append(warnings, fmt.Sprintf("%s is overloaded: %s; evacuation would only move that load, so add capacity, "+
				"or see: parley cell top --help", n.Name, strings.Join(v.Evidence, ", and ")))
		}
		if judged {
			continue
		}
		worst, senders := 0.0, map[string]bool{}
		for _, p := range j.open(n.Name) {
			inbound := p.ReturnLoss
			if p.To == n.Name {
				inbound = p.Loss
			}
			if p.To == n.Name && p.waitScore() >= slowScore {
				slow = append(slow, p)
			} else if inbound >= heavyLoss && p.waitScore() < slowScore {
				worst, senders[p.peerOf(n.Name)] = max(worst, inbound), true
			}
		}
		if len(senders) > 0 {
			warnings = append(warnings, fmt.Sprintf("packets to %s are being lost: up to %.0f %% of those from %s; "+
				"check the network between them", n.Name, 100*worst, list(slices.Sorted(maps.Keys(senders)))))
		}
	}
	if len(slow) > 0 {
		warnings = append(warnings, "some calls are slow, but no single machine is the cause, so none is evacuated for it: "+
			strings.Join(pathEvidence(slow), "; "))
	}
	return warnings
}

// Describe returns a state with its cause, such as "degraded (disk)".
func Describe(condition, cause string) string {
	if cause == "" {
		return condition
	}
	return condition + " (" + strings.ReplaceAll(cause, "_", " ") + ")"
}

// Summarize describes an event in one sentence.
func Summarize(e state.Event) string {
	switch e.Kind {
	case state.EventVerdict:
		return e.Target + " is " + Describe(e.State, e.Cause)
	case state.EventEvacuation:
		return e.Target + " is " + Describe("evacuated", e.Cause)
	case state.EventReturn:
		return e.Target + " has returned to service"
	case state.EventFailover:
		return fmt.Sprintf("%d workspace(s) failed over from %s to %s", e.Count, e.Target, e.To)
	case state.EventDrain:
		return e.Cause + " " + e.Target + " is being drained"
	case state.EventUndrain:
		return "the drain of " + e.Cause + " " + e.Target + " was undone"
	case state.EventPause:
		return "evacuation was paused"
	default:
		return "evacuation was resumed"
	}
}
