package directory

import (
	"testing"
	"testing/synctest"
	"time"
)

// Every session reads its user and its channel list, which then stay in memory only if an outage could need them.
func TestTTLCache_KeepsExpiredEntriesOnlyForAnExternalDatabase(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg := CacheConfig{TTL: maxTTL, EntriesMax: 100}
		embedded := newTTLCache[string](cfg, &Directory{now: time.Now}, always[int])
		external := newTTLCache[string](cfg, &Directory{now: time.Now, watcher: &watcher{}}, always[int])
		put := func(k string, expires time.Time) {
			embedded.put(k, 1, expires, embedded.Version())
			external.put(k, 1, expires, external.Version())
		}
		wantAfter := func(d time.Duration, inEmbedded, inExternal int) {
			t.Helper()
			<-time.After(d)
			synctest.Wait()
			if embedded.Len() != inEmbedded || external.Len() != inExternal {
				t.Errorf("%d entries for an embedded database and %d for an external one, want %d and %d", embedded.Len(), external.Len(), inEmbedded, inExternal)
			}
		}
		put("for an outage", time.Time{})
		put("first", time.Now().Add(maxTTL))
		wantAfter(sweepInterval-time.Second, 1, 2)
		put("still valid at the sweep", time.Now().Add(maxTTL))
		wantAfter(time.Second, 1, 3)
		wantAfter(sweepInterval, 0, 3)
		put("after the last sweep", time.Now().Add(maxTTL))
		wantAfter(sweepInterval, 0, 4)
	})
}
