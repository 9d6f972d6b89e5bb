package edge

import (
	"testing"
	"time"
)

func TestEdgeOrigins_ForgetARemovedEdgeAfterADay(t *testing.T) {
	var o edgeOrigins
	now := time.Now()
	o.update([]string{"https://kept", "https://removed"}, now)
	o.update([]string{"https://kept"}, now)
	later := now.Add(formerOriginTTL + time.Second)
	if !o.has("https://removed", now.Add(time.Hour)) || o.has("https://removed", later) || !o.has("https://kept", later) {
		t.Errorf("the origins are %v", o.left)
	}
}
