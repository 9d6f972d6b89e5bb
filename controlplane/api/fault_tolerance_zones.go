package api

import (
	"cmp"
	"maps"
	"slices"

	"parley/controlplane/leader"
	"parley/controlplane/node"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/topology"
	"parley/regions"
)

// zoneID identifies an availability zone.
type zoneID struct{ region, name string }

// lostWith reports whether nothing of c is known to run outside a zone.
func (c component) lostWith(z zoneID) bool {
	elsewhere := slices.ContainsFunc(c.zones, func(name string) bool { return name != "" && name != z.name })
	return (c.region == z.region || c.region == "") && !elsewhere
}

// locateCells replaces the recorded zones of each running cell with those in which its replicas or gateways serve now.
func (l *layout) locateCells(survey node.MachineSurvey, gateways map[topology.CellID][]regions.Gateway) {
	serving := map[string][]string{}
	for _, m := range survey {
		if m.Cell != "" && m.Serves() {
			serving[m.Cell] = append(serving[m.Cell], m.Zone)
		}
	}
	for id, c := range l.cells {
		zones := serving[id]
		if c.name != "" {
			zones = leader.ZonesOfGateways(gateways[topology.CellID(id)])
		}
		if len(zones) > 0 {
			c.zones = zones
			l.cells[id] = c
		}
	}
}

// addZones adds the effect of losing each zone, and what has no zone although its region has zones.
func (l *layout) addZones(out *controlv1.FaultTolerance) {
	all := slices.Concat(l.members, l.voters, l.edges, slices.Collect(maps.Values(l.cells)))
	zones, zoned := map[zoneID]bool{}, map[string]bool{}
	for _, c := range all {
		for _, name := range c.zones {
			if name != "" && c.region != "" {
				zones[zoneID{c.region, name}], zoned[c.region] = true, true
			}
		}
	}
	for _, z := range slices.SortedFunc(maps.Keys(zones), func(a, b zoneID) int {
		return cmp.Or(cmp.Compare(a.region, b.region), cmp.Compare(a.name, b.name))
	}) {
		d := l.losing(z.name, func(c component) bool { return c.lostWith(z) })
		d.Region, out.Zones = z.region, append(out.Zones, d)
	}
	for _, c := range all {
		if c.name != "" && zoned[c.region] && (len(c.zones) == 0 || slices.Contains(c.zones, "")) {
			out.WithoutZone = append(out.WithoutZone, c.name)
		}
	}
	out.WithoutZone = slices.Compact(slices.Sorted(slices.Values(out.GetWithoutZone())))
}
