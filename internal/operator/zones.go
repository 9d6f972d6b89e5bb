package operator

import (
	"slices"
	"strings"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// LabeledZones returns the zones of a report with names for display: REGION/ZONE if several regions have zones.
func LabeledZones(t *controlv1.FaultTolerance) (out []*controlv1.FailureDomain) {
	zones := t.GetZones()
	if !slices.ContainsFunc(zones, func(z *controlv1.FailureDomain) bool { return z.GetRegion() != zones[0].GetRegion() }) {
		return zones
	}
	for _, z := range zones {
		out = append(out, &controlv1.FailureDomain{Name: z.GetRegion() + "/" + z.GetName(), CanBeLost: z.GetCanBeLost(), Reasons: z.GetReasons()})
	}
	return out
}

// ZoneWarnings returns a warning if machines or processes have no zone although their region has zones.
func ZoneWarnings(t *controlv1.FaultTolerance) []string {
	if len(t.GetWithoutZone()) == 0 {
		return nil
	}
	return []string{"these have no zone, so they count as lost with every zone of their region: " +
		strings.Join(t.GetWithoutZone(), ", ") + "; restart each with --zone"}
}
