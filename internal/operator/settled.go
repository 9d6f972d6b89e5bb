package operator

import (
	"fmt"
	"strings"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// UnsettledReason returns why the next machine should not be restarted or removed yet, or "".
func UnsettledReason(h *controlv1.GetHealthResponse) string {
	const quorumSize = 3
	voters, controlNodes := 0, 0
	for _, n := range h.GetNodes() {
		if n.GetHealth() != "up" && (n.GetHealth() != "down" || n.GetJoinTokenId() == "") { // a problem names a member that is missed
			return "machine " + n.GetName() + " is " + n.GetHealth()
		}
		if n.GetControlId() != "" {
			controlNodes++
		}
		if n.GetVoter() {
			voters++
		}
	}
	switch {
	case len(h.GetProblems()) > 0:
		return h.GetProblems()[0]
	case controlNodes >= quorumSize && voters < quorumSize:
		return "the cluster is choosing its voters"
	case h.GetProtection().GetNotReady() > 0:
		return fmt.Sprintf("%d workspace(s) have no ready standby, including %s", h.GetProtection().GetNotReady(), h.GetProtection().GetUnprotected()[0].GetSlug())
	default:
		return ""
	}
}

// ProblemKey returns the part of a health report's problem that stays the same while it lasts. Causes and remedies follow a
// colon or a semicolon.
func ProblemKey(text string) string {
	text, _, _ = strings.Cut(text, ": ")
	text, _, _ = strings.Cut(text, "; ")
	return text
}
