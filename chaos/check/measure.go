package check

import (
	"slices"
	"time"

	"parley/chaos/history"
)

// Describe returns the guarantee that a check verifies.
func Describe(name string) string {
	for _, c := range checks() {
		if c.name == name {
			return c.guarantee
		}
	}
	return ""
}

// Sample summarizes the posts that the swarm sent in one interval. Latencies include retries.
type Sample struct {
	At     time.Time     `json:"at"`
	Acked  int           `json:"acked"`
	Failed int           `json:"failed"` // rejected, or with an unknown outcome
	P50    time.Duration `json:"p50"`
	Max    time.Duration `json:"max"`
}

// Series returns one sample per step from begin until the last post.
func (r *Run) Series(begin time.Time, step time.Duration) []Sample {
	var out []Sample
	var latencies [][]time.Duration
	for _, o := range r.posts {
		if o.client.role == history.RoleControl || o.begin.Do != history.DoPost || o.begin.AtUS < begin.UnixMicro() {
			continue
		}
		i := int((o.begin.AtUS - begin.UnixMicro()) / step.Microseconds())
		for len(out) <= i {
			out, latencies = append(out, Sample{At: begin.Add(time.Duration(len(out)) * step)}), append(latencies, nil)
		}
		if !o.ok() {
			out[i].Failed++
			continue
		}
		out[i].Acked++
		latencies[i] = append(latencies[i], time.Duration(o.end.AtUS-o.begin.AtUS)*time.Microsecond)
	}
	for i, all := range latencies {
		if slices.Sort(all); len(all) > 0 {
			out[i].P50, out[i].Max = all[len(all)/2], all[len(all)-1]
		}
	}
	return out
}

// LongestWait returns the longest wait of a swarm client that overlaps a period.
func (r *Run) LongestWait(from, to time.Time) (longest time.Duration) {
	r.eachClient(func(p *clientLog) {
		if p.role != history.RoleControl {
			ws, _ := r.waits(p)
			d, _ := longestWait(ws, from.UnixMicro(), to.UnixMicro())
			longest = max(longest, d)
		}
	})
	return longest
}

// Downtime returns the time, averaged over the swarm's connected users, in which an ack or a delivery was
// overdue.
func (r *Run) Downtime() time.Duration {
	_, bad, users := r.userTime()
	return time.Duration(bad/float64(max(users, 1))) * time.Microsecond
}
