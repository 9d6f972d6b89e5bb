package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"parley/controlplane/state"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
)

// failurePrefix begins the finding of a failed upgrade.
const failurePrefix = "the upgrade has failed: "

// Problems returns the problems of a report, except an earlier upgrade's failure, which the next one replaces.
func Problems(h *controlv1.GetHealthResponse) []string {
	return slices.DeleteFunc(slices.Clone(h.GetProblems()), func(p string) bool { return strings.HasPrefix(p, failurePrefix) })
}

// Unsettled returns why the cluster is less healthy than at the start of u, or "".
func Unsettled(u state.Upgrade, h *controlv1.GetHealthResponse) string {
	changes := &controlv1.GetHealthResponse{
		Problems: slices.DeleteFunc(Problems(h), func(p string) bool { return slices.Contains(u.KnownProblems, operator.ProblemKey(p)) }),
		Nodes: slices.DeleteFunc(slices.Clone(h.GetNodes()), func(n *controlv1.Node) bool {
			return n.GetHealth() != "up" && !u.Includes(n.GetName()) // a problem names it, unless it may be down
		}),
	}
	if h.GetProtection().GetNotReady() > u.Unprotected {
		changes.Protection = h.GetProtection()
	}
	return operator.UnsettledReason(changes)
}

// WhyNeeded returns why the cluster cannot do without a machine, or "".
func WhyNeeded(h *controlv1.GetHealthResponse, machine string) string {
	for _, d := range h.GetFaultTolerance().GetMachines() {
		if d.GetName() == machine && !d.GetCanBeLost() {
			return "while " + machine + " restarts, " + strings.Join(d.GetReasons(), ", and ")
		}
	}
	return ""
}

// AddFinding adds a running or failed upgrade to a report that has the machines. A failure is only a warning once
// the machines that it has touched are back on a previous version.
func AddFinding(h *controlv1.GetHealthResponse, u state.Upgrade) {
	affected := slices.ContainsFunc(h.GetNodes(), func(n *controlv1.Node) bool {
		return u.Includes(n.GetName()) && (n.GetHealth() != "up" || n.GetBuild() == u.Version)
	})
	failure := failurePrefix + u.Failure + "; see: parley upgrade status"
	switch {
	case u.Running():
		h.Warnings = append(h.Warnings, fmt.Sprintf("an upgrade to %s is running: %d machine(s) are done; see: parley upgrade status",
			u.Version, len(u.Done)))
	case u.State == state.UpgradeFailed && (affected || len(h.GetNodes()) == 0):
		h.Problems = append(h.Problems, failure)
	case u.State == state.UpgradeFailed:
		h.Warnings = append(h.Warnings, failure)
	}
}

// RollbackAdvice says how to return to the version before u.
func RollbackAdvice(u state.Upgrade) string {
	previous := strings.Join(u.Previous, " or ")
	if u.FormatChange && (len(u.Done) > 0 || u.Current.Machine != "") {
		return fmt.Sprintf("a machine that has started %s may have migrated its data, which %s cannot read. "+
			"Install a corrected version, or restore from a backup", u.Version, previous)
	}
	advice := "to go back, install " + previous + " again on all machines"
	if u.Current.Machine != "" {
		advice += ", start the service on " + u.Current.Machine + " if it is down"
	}
	return advice + ", and run `parley upgrade`"
}
