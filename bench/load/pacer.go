package load

import "time"

// pacer is an even rate of posts; the zero value has none due.
type pacer struct {
	perS  int
	began time.Time
	sent  int
}

// due is how many posts are due, which then count as sent. One that comes late, because
// this process had to wait for a core, is sent with the next.
func (b *pacer) due() int {
	if b.perS == 0 {
		return 0
	}
	n := max(int(time.Since(b.began).Seconds()*float64(b.perS))-b.sent, 0)
	b.sent += n
	return n
}

// wait is the time until the next is due, if that is sooner than left; 0 is no bound.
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
