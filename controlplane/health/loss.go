package health

import (
	"slices"

	"parley/internal/wire/cellapi"
)

// Packet loss of someLoss points to the network, and heavyLoss deserves a warning.
const someLoss, heavyLoss = 0.05, 0.1

// loss returns the share of lost packets in the worse direction.
func (p Path) loss() float64 { return max(p.Loss, p.ReturnLoss) }

// lossScore reaches slowScore if the loss is both heavy and lasting, which a single outage is not.
func (p Path) lossScore() float64 { return min(p.loss()/heavyLoss, score(p.Lossy)) }

// tooManySlow reports whether more than 5 % of some posts were slow, and more than a few.
func tooManySlow(posts cellapi.Posts) bool { return posts.Slow >= 4 && 20*posts.Slow > posts.All }

// markFeltLoss returns a copy of paths that marks the lossy ones near slow posts. A post crosses a link several times and waits
// for earlier posts, so it suffers from less loss than a probe does. The loss of a node that is slow for it keeps counting after
// its users have left.
func (j *judge) markFeltLoss(paths []Path) []Path {
	sent, served := map[string]cellapi.Posts{}, map[string]cellapi.Posts{}
	for _, p := range paths {
		sent[p.From], served[p.To] = sent[p.From].Plus(p.Posts), served[p.To].Plus(p.Posts)
	}
	suffers := func(name string) bool {
		was := j.previous[name]
		return tooManySlow(sent[name]) || tooManySlow(served[name]) || was.Slow && was.Cause == Network
	}
	near := map[string]bool{} // includes a standby, to which edges send no posts
	for _, p := range paths {
		if p.lossScore() >= clearScore && (suffers(p.From) || suffers(p.To)) {
			near[p.From], near[p.To] = true, true
		}
	}
	paths = slices.Clone(paths)
	for i, p := range paths {
		paths[i].felt = near[p.From] || near[p.To]
	}
	return paths
}
