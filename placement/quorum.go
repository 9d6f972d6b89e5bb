package placement

import (
	"fmt"

	"parley/internal/topology"
)

// Voters holds the site of each voting control node: the region that it runs in, another name for a
// site outside all regions, or "" if the site is unknown.
type Voters []topology.RegionID

// Quorum is the effect of losing a site on the control plane.
type Quorum int

// The values of Quorum.
const (
	QuorumKept Quorum = iota
	// QuorumUncertain means that the outcome depends on nodes with unknown sites, or that the control
	// plane is a single node in the site, which was never meant to survive a failure.
	QuorumUncertain
	QuorumLost
)

// Losing returns whether a majority of the voters would remain without a site.
func (v Voters) Losing(site topology.RegionID) Quorum {
	tolerated := (len(v) - 1) / 2
	switch in := v.count(site); {
	case in > tolerated && len(v) > 1:
		return QuorumLost
	case in+v.count("") > tolerated:
		return QuorumUncertain
	default:
		return QuorumKept
	}
}

// Describe explains the result of Losing, or returns "" if the quorum is kept.
func (v Voters) Describe(site topology.RegionID) string {
	switch q := v.Losing(site); {
	case q == QuorumKept:
		return ""
	case q == QuorumLost:
		return fmt.Sprintf("losing %s would lose the control plane's quorum (%d of %d voters run there)", site, v.count(site), len(v))
	case len(v) == 1:
		return fmt.Sprintf("the control plane has a single node, which may be lost with %s", site)
	default:
		return fmt.Sprintf("losing %s may lose the control plane's quorum (%d of %d voters have no site in their config)", site, v.count(""), len(v))
	}
}

func (v Voters) count(site topology.RegionID) (n int) {
	for _, s := range v {
		if s == site {
			n++
		}
	}
	return n
}
