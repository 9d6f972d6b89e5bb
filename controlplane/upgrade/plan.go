// Package upgrade decides whether a rolling upgrade may start, in which order the machines restart, and whether a restart
// has succeeded. It performs no I/O.
package upgrade

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"golang.org/x/mod/semver"

	"parley/controlplane/state"
	"parley/internal/auth/machinerole"
	controlv1 "parley/internal/gen/parley/control/v1"
	machinev1 "parley/internal/gen/parley/machine/v1"
)

// What an upgrade does with a machine.
const (
	ActionRestart  = "restart"
	ActionNone     = "none"
	ActionExcluded = "excluded"
	ActionBlocked  = "blocked"
)

// Machine is a machine with its report.
type Machine struct {
	state.Machine
	Builds *machinev1.GetBuildsResponse // nil if it has not reported
	// Unavailable says why it has not reported, such as "it is down".
	Unavailable string
	// Unsupported means that it responds, but runs a release without UpgradeService.
	Unsupported bool
	Excluded    bool
}

func (m Machine) running() string   { return cmp.Or(m.Builds.GetRunning().GetVersion(), m.Build) }
func (m Machine) installed() string { return m.Builds.GetInstalled().GetVersion() }

// Cluster is the input for a plan.
type Cluster struct {
	Machines []Machine
	Layout   Layout
	Health   *controlv1.GetHealthResponse
	Backups  []*controlv1.CellBackup
}

// Plan returns what a request would do, and everything that prevents it.
func Plan(c Cluster, r *controlv1.StartUpgradeRequest) *controlv1.StartUpgradeResponse {
	p := &controlv1.StartUpgradeResponse{Version: cmp.Or(r.GetVersion(), targetVersion(c.Machines))}
	restarts := addMachines(p, c)
	if len(restarts) == 0 {
		p.Version = ""
		return p
	}
	checkBuilds(p, restarts, len(c.Machines) == 1)
	if problems := Problems(c.Health); len(problems) > 0 && !r.GetAllowUnhealthy() {
		p.Blockers = append(p.Blockers, fmt.Sprintf("`parley status` reports %d problem(s); fix them, or add --allow-unhealthy. The first is: %s",
			len(problems), problems[0]))
	}
	if risk := downtimeRisk(c, restarts); risk != "" && r.GetAllowDowntime() {
		p.Warnings = append(p.Warnings, risk)
	} else if risk != "" {
		p.Blockers = append(p.Blockers, risk+"; to accept that, add --allow-downtime")
	}
	if risk := backupRisk(c.Backups); risk != "" && r.GetAllowNoBackup() {
		p.Warnings = append(p.Warnings, risk)
	} else if risk != "" {
		p.Blockers = append(p.Blockers, risk+"; see `parley backup status`, or add --allow-no-backup")
	}
	return p
}

// targetVersion returns the newest version that is installed but not running. Without one, it returns the newest that runs,
// so that the plan names the machines which lack it.
func targetVersion(machines []Machine) string {
	var waiting, running []string
	for _, m := range machines {
		switch {
		case m.Excluded || m.Builds == nil:
		case m.installed() != "" && m.installed() != m.running():
			waiting = append(waiting, m.installed())
		default:
			running = append(running, m.running())
		}
	}
	if len(waiting) == 0 {
		waiting = append(running, "")
	}
	return slices.MaxFunc(waiting, compareVersions)
}

// compareVersions orders semantic versions, after all others.
func compareVersions(a, b string) int {
	return cmp.Or(semver.Compare("v"+a, "v"+b), strings.Compare(a, b))
}

// addMachines adds the machines and their blockers to a plan, and returns those that restart.
func addMachines(p *controlv1.StartUpgradeResponse, c Cluster) (restarts []Machine) {
	var rows []state.Machine
	byName, blocked := map[string]*controlv1.MachineVersions{}, map[string][]string{}
	for _, m := range c.Machines {
		row := describe(m, p.GetVersion())
		switch byName[m.Name] = row; row.GetAction() {
		case ActionRestart:
			restarts, rows = append(restarts, m), append(rows, m.Machine)
			continue
		case ActionBlocked:
			blocked[row.GetReason()] = append(blocked[row.GetReason()], m.Name)
		case ActionNone:
			if m.Builds.GetReplaced() {
				p.Warnings = append(p.Warnings, "the binary of "+m.Name+" was replaced by one with the same version, so it is not restarted")
			}
		}
		p.Machines = append(p.Machines, row)
	}
	for _, reason := range slices.Sorted(maps.Keys(blocked)) {
		p.Blockers = append(p.Blockers, strings.Join(blocked[reason], ", ")+": "+reason)
	}
	isNewer := func(m Machine) bool { return compareVersions(m.running(), p.GetVersion()) > 0 }
	p.Rollback = slices.ContainsFunc(restarts, isNewer)
	for i, m := range Order(rows, c.Layout, p.GetRollback()) {
		p.Machines = slices.Insert(p.GetMachines(), i, byName[m.Name])
	}
	return restarts
}

func describe(m Machine, version string) *controlv1.MachineVersions {
	row := &controlv1.MachineVersions{Name: m.Name, Running: m.running(), Installed: m.installed(), Action: ActionBlocked}
	if !m.Witness {
		row.Roles = cmp.Or(m.Roles, machinerole.All).List()
	}
	switch {
	case m.Unsupported && (!m.Excluded || !m.IsAgent()): // as the leader, it would not continue the upgrade
		row.Reason = "it runs a release that cannot restart itself; install the new one there, restart the service, and run `parley node wait`"
	case m.Excluded:
		row.Action = ActionExcluded
	case m.Builds == nil:
		row.Reason = m.Unavailable + "; start or remove it, or add --exclude"
	case m.Builds.GetError() != "":
		row.Reason = m.Builds.GetError()
	case m.installed() != version:
		row.Reason = fmt.Sprintf("it has %s installed; install %s, or add --exclude. In a container, replace the image", m.installed(), version)
	case m.running() == version:
		row.Action = ActionNone
	default:
		row.Action = ActionRestart
	}
	return row
}

// checkBuilds adds the changes of storage formats, and blocks a version that cannot read the data or talk to the others.
func checkBuilds(p *controlv1.StartUpgradeResponse, restarts []Machine, alone bool) {
	var raised, lowered []string
	compatible := true
	for _, m := range restarts {
		was, next := m.Builds.GetRunning(), m.Builds.GetInstalled()
		compatible = compatible && maps.Equal(was.GetProtocols(), next.GetProtocols())
		from, to := was.GetStorageFormats(), next.GetStorageFormats()
		for _, name := range slices.AppendSeq(slices.Collect(maps.Keys(from)), maps.Keys(to)) {
			if change := fmt.Sprintf("%s %d to %d", name, from[name], to[name]); to[name] > from[name] {
				raised = append(raised, change)
			} else if to[name] < from[name] {
				lowered = append(lowered, change)
			}
		}
	}
	p.FormatChanges = sortedSet(raised)
	if len(lowered) > 0 {
		p.Blockers = append(p.Blockers, fmt.Sprintf("%s has older storage formats (%s), and Parley cannot downgrade data; install a later version",
			p.GetVersion(), strings.Join(sortedSet(lowered), ", ")))
	}
	if !compatible && !alone {
		p.Blockers = append(p.Blockers, p.GetVersion()+" has other protocol versions, so it cannot run beside the current one; see its changelog")
	}
}

func sortedSet(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

// downtimeRisk describes the first restart that users would notice, or returns "".
func downtimeRisk(c Cluster, restarts []Machine) string {
	if len(c.Machines) == 1 {
		return "Parley runs on one machine, so it is unavailable during the restart"
	}
	for _, m := range restarts {
		if why := WhyNeeded(c.Health, m.Name); why != "" {
			return why
		}
	}
	return ""
}

// backupRisk names the cells whose workspaces lack a current backup, or returns "".
func backupRisk(cells []*controlv1.CellBackup) string {
	var states []string
	for _, c := range cells {
		if c.GetWorkspaces() > 0 && c.GetState() != "ok" {
			states = append(states, c.GetState()+" in cell "+c.GetCell())
		}
	}
	if len(states) == 0 {
		return ""
	}
	return "continuous backup is " + strings.Join(states, ", ")
}
