package link

import "time"

// How long a frame may wait for others that share its packet: so much for each request
// that is under way, since that is how soon the next may come, and nothing while few
// are. 16 in flight wait 0.3 ms, 200 and more 4 ms, a small part of what each takes then.
const (
	batchMinInFlight     = 16
	flushDelayPerRequest = 20 * time.Microsecond
	maxFlushDelay        = 4 * time.Millisecond
)

// Gather is for FlushWithin, from the requests that are under way.
func Gather(inFlight int64) time.Duration {
	if inFlight < batchMinInFlight {
		return 0
	}
	return min(time.Duration(inFlight)*flushDelayPerRequest, maxFlushDelay)
}
