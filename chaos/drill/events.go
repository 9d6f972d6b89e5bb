package drill

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// The states of a verdict, and the kinds of event, that drills check.
const (
	healthy, degraded = "healthy", "degraded"

	verdictEvent    = "verdict"
	evacuationEvent = "evacuation"
	returnEvent     = "return"
	failoverEvent   = "failover"
)

// listEvents returns all events of the cluster, oldest first, and saves them in its directory.
func (w *cluster) listEvents(ctx context.Context) (events []*controlv1.ClusterEvent, _ error) {
	for page := new(controlv1.Page); ; {
		var res *controlv1.ListEventsResponse
		if err := eventually(ctx, "list the events", func() (err error) {
			res, err = w.api.ListEvents(ctx, &controlv1.ListEventsRequest{Page: page})
			return err
		}); err != nil {
			return nil, err
		}
		if events, page.Token = append(events, res.GetEvents()...), res.GetNextPageToken(); page.GetToken() == "" {
			break
		}
	}
	slices.Reverse(events)
	text := protojson.Format(&controlv1.ListEventsResponse{Events: events})
	return events, os.WriteFile(filepath.Join(w.Dir, "events.json"), []byte(text), 0o600)
}

func describeEvent(e *controlv1.ClusterEvent) string {
	return fmt.Sprintf("%s %s %q", time.UnixMicro(e.GetAtUs()).Format("15:04:05.000"), e.GetSummary(), e.GetEvidence())
}

// unexpectedEvents describes the events that a lasting fault on one machine must not cause. That machine may also be down at times.
func unexpectedEvents(events []*controlv1.ClusterEvent, target, cause string, began, ended time.Time) (found []string) {
	evacuations := 0
	for _, e := range events {
		at, kind := time.UnixMicro(e.GetAtUs()), e.GetKind()
		blames := kind == evacuationEvent || kind == verdictEvent && e.GetState() != healthy && at.After(began)
		if kind == evacuationEvent {
			evacuations++
		}
		var why string
		switch {
		case blames && (e.GetTarget() != target || at.Before(began)):
			why = "a machine without a fault was blamed"
		case blames && e.GetCause() != cause && (kind == evacuationEvent || e.GetState() == degraded):
			why = fmt.Sprintf("the cause is %q instead of %q", e.GetCause(), cause)
		case kind == evacuationEvent && evacuations > 1:
			why = "one fault caused a second evacuation"
		case kind == returnEvent && at.Before(ended):
			why = "a machine returned during its fault"
		default:
			continue
		}
		found = append(found, why+": "+describeEvent(e))
	}
	return found
}
