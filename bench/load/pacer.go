package load

import "time"

// pacer schedules posts at a constant rate. The zero value schedules none.
type pacer struct {
	perS  int
	began time.Time
	sent  int
}

// due returns the number of posts that are due and counts them as sent. Posts missed while the
// process waited for a CPU are included.
func (b *pacer) due() int {
	if b.perS == 0 {
		return 0
	}
	n := max(int(time.Since(b.began).Seconds()*float64(b.perS))-b.sent, 0)
	b.sent += n
	return n
}

// wait returns the time until the next post is due, capped at left unless left is 0.
func (b *pacer) wait(left time.Duration) time.Duration {
	if b.perS == 0 {
		return left
	}
	next := b.began.Add(time.Duration(float64(b.sent+1) / float64(b.perS) * float64(time.Second)))
	wait := max(time.Until(next), time.Microsecond)
	if left > 0 {
		wait = min(wait, left)
	}
	return wait
}
