package scenario

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"parley/internal/server/faults"
)

// Limits of a drill.
const (
	MaxDuration = 2 * time.Hour
	maxFaults   = 1000
	maxRepeat   = 1000
	maxUsers    = 200
	maxChannels = 100
	maxRate     = 1000
	maxText     = 200
	// MaxDeliveries bounds the history, which the checker holds in memory.
	MaxDeliveries = 1_000_000
)

var namePattern = regexp.MustCompile(`^[a-z0-9][a-z0-9-]{0,39}$`)

// validator collects problems. A path such as faults.0.do names the value that a problem concerns.
type validator struct {
	root     ast.Node
	problems []Problem
}

func (v *validator) add(path, format string, args ...any) {
	key := path[strings.LastIndexFunc(strings.TrimRight(path, ".0123456789"), func(r rune) bool { return r == '.' })+1:]
	key, _, _ = strings.Cut(key, ".")
	v.problems = append(v.problems, *problemAt(v.locate(path), key+": "+fmt.Sprintf(format, args...)))
}

// locate returns the position of a path or, if the file lacks it, of its nearest ancestor.
func (v *validator) locate(path string) (at *token.Token) {
	node := v.root
	for step := range strings.SplitSeq(path, ".") {
		if anchor, ok := node.(*ast.AnchorNode); ok {
			node = anchor.Value
		}
		switch parent := node.(type) {
		case *ast.MappingNode:
			i := slices.IndexFunc(parent.Values, func(e *ast.MappingValueNode) bool { return e.Key.GetToken().Value == step })
			if i < 0 {
				return at
			}
			node, at = parent.Values[i].Value, parent.Values[i].Key.GetToken()
		case *ast.SequenceNode:
			i, err := strconv.Atoi(step)
			if err != nil || i >= len(parent.Values) {
				return at
			}
			node, at = parent.Values[i], parent.Values[i].GetToken()
		default:
			return at
		}
	}
	return at
}

func between[T cmp.Ordered](v *validator, path string, value, low, high T) {
	if cmp.Less(value, low) || value > high { // NaN is less than any number
		v.add(path, "must be between %v and %v", low, high)
	}
}

func (v *validator) name(path, value string) {
	if value != "" && !namePattern.MatchString(value) {
		v.add(path, "%.50q must consist of 1 to 40 lowercase letters, digits and hyphens", value)
	}
}

func (v *validator) text(path, value string) {
	if len(value) > maxText || strings.ContainsFunc(value, unicode.IsControl) {
		v.add(path, "must be one line of at most %d bytes", maxText)
	}
}

func (v *validator) count(path string, value *int) {
	if value != nil && *value < 0 {
		v.add(path, "must not be negative")
	}
}

func (v *validator) drill(d *Drill) {
	if v.name("name", d.Name); d.Name == "" {
		v.add("name", "is required")
	}
	d.Description = strings.Join(strings.Fields(d.Description), " ")
	v.load(d.Load)
	between(v, "steady_state.for", d.SteadyState.For, time.Second, MaxDuration)
	between(v, "steady_state.max_latency", d.SteadyState.MaxLatency, time.Millisecond, time.Minute)
	between(v, "recovery_timeout", d.RecoveryTimeout, time.Second, MaxDuration)
	for path, list := range map[string][]Command{"steady_state.commands": d.SteadyState.Commands, "abort.commands": d.Abort.Commands} {
		for i, c := range list {
			v.command(fmt.Sprint(path, ".", i), c, false)
		}
	}
	for path, limit := range map[string]time.Duration{
		"abort.pause": d.Abort.Pause, "budgets.pause_p99": d.Budgets.PauseP99, "budgets.pause_max": d.Budgets.PauseMax, "budgets.connect": d.Budgets.Connect,
		"budgets.control_plane_outage": d.Budgets.ControlPlaneOutage, "budgets.control_group": d.Budgets.ControlGroup,
	} {
		between(v, path, limit, 0, MaxDuration)
	}
	v.count("abort.failed_posts", d.Abort.FailedPosts)
	v.count("abort.unserved_workspaces", d.Abort.UnservedWorkspaces)
	v.count("budgets.failed_posts", d.Budgets.FailedPosts)
	v.count("budgets.closed_sockets", d.Budgets.ClosedSockets)
	if len(d.Faults) == 0 || len(d.Faults) > maxFaults {
		v.add("faults", "a drill needs 1 to %d faults", maxFaults)
		return
	}
	for i := range d.Faults {
		v.fault(fmt.Sprint("faults.", i), d, &d.Faults[i])
	}
	if len(v.problems) == 0 {
		v.size(d)
	}
}

func (v *validator) size(d *Drill) {
	length := d.Planned() + 2*d.SteadyState.For
	if length > MaxDuration {
		v.add("faults", "the drill lasts %s; the limit is %s", length, MaxDuration)
	} else if n := length.Seconds() * d.Load.PostsPerSecond * float64(d.Load.Members()); n > MaxDeliveries {
		v.add("load", "the drill would record %.0f deliveries, and the limit is %d; lower users or posts_per_second, or shorten the drill", n, MaxDeliveries)
	}
}

func (v *validator) load(l Load) {
	between(v, "load.users", l.Users, 2, maxUsers)
	between(v, "load.channels", l.Channels, 1, maxChannels)
	between(v, "load.posts_per_second", l.PostsPerSecond, 1, maxRate)
	for i, cell := range l.Cells {
		if v.name(fmt.Sprint("load.cells.", i), cell); cell == "" || slices.Index(l.Cells, cell) < i {
			v.add(fmt.Sprint("load.cells.", i), "name each cell once")
		}
	}
	v.name("load.standby", l.Standby)
	if v.name("load.control_cell", l.ControlCell); slices.Contains(l.Cells, l.ControlCell) {
		v.add("load.control_cell", "must not be one of the cells under test")
	}
}

func (v *validator) command(path string, c Command, hasTarget bool) {
	if len(c) == 0 {
		v.add(path, "the command is empty")
	}
	for i := range c {
		if message := c.checkArgument(i, hasTarget); message != "" {
			v.add(fmt.Sprint(path, ".", i), "%s", message)
		}
	}
}

// actionKeys returns the keys that an action requires, and those that it allows besides.
func actionKeys(a Action) (required, optional []string, ok bool) {
	switch a {
	case Kill, Terminate:
		return []string{"target"}, []string{"revert", "boot_order", "boot_delay"}, true
	case Corrupt:
		return []string{"target"}, []string{"file", "boot_order", "boot_delay"}, true
	case Pause, FillDisk, BlockInbound, RollbackMachine:
		return []string{"target", "for"}, nil, true
	case SlowDisk, StarvedCPU, Partition:
		return []string{"target", "for"}, []string{"percent", "stall"}, true
	case PacketLoss:
		return []string{"target", "for"}, []string{"percent"}, true
	case Delay:
		return []string{"target", "for"}, []string{"latency"}, true
	case Rollback:
		return []string{"target", "for"}, []string{"revert"}, true
	case WaitForStandbys:
		return nil, nil, true
	case Move:
		return nil, []string{"to", "to_region"}, true
	case Drain:
		return []string{"target"}, []string{"to_region"}, true
	case Failover:
		return nil, []string{"target"}, true
	case TransferLeader:
		return nil, []string{"to"}, true
	case RunCommand:
		return []string{"inject", "revert"}, []string{"target", "verify"}, true
	default:
		return nil, nil, false
	}
}

// fault validates a fault and fills in its defaults.
func (v *validator) fault(path string, d *Drill, f *Fault) {
	f.Line = problemAt(v.locate(path), "").Line
	required, optional, ok := actionKeys(f.Do)
	if !ok {
		v.add(path+".do", "must be kill, terminate, pause, slow_disk, starved_cpu, packet_loss, delay, partition, block_inbound, rollback, "+
			"rollback_machine, corrupt, fill_disk, move, drain, failover, transfer_leader, command or wait_for_standbys")
		return
	}
	v.text(path+".name", f.Name)
	f.Name, f.Repeat, f.Timeout = cmp.Or(f.Name, string(f.Do)), cmp.Or(f.Repeat, 1), cmp.Or(f.Timeout, DefaultTimeout)
	given := map[string]bool{
		"target": f.Target != nil, "for": f.For != 0, "to": f.To != "", "to_region": f.ToRegion != "",
		"inject": f.Inject != nil, "verify": f.Verify != nil, "revert": f.Revert != nil, "boot_order": f.BootOrder != nil, "boot_delay": f.BootDelay != 0,
		"file": f.File != "", "percent": f.Percent != 0, "stall": f.Stall != 0, "latency": f.Latency != 0,
	}
	for _, key := range slices.Sorted(maps.Keys(given)) {
		if need := slices.Contains(required, key); need && !given[key] {
			v.add(path+"."+key, "is required for %s", f.Do)
		} else if given[key] && !need && key != "for" && !slices.Contains(optional, key) {
			v.add(path+"."+key, "does not apply to %s", f.Do)
		}
	}
	if f.At != nil {
		between(v, path+".at", *f.At, 0, MaxDuration)
	}
	between(v, path+".for", f.For, 0, MaxDuration)
	between(v, path+".timeout", f.Timeout, time.Second, MaxDuration)
	between(v, path+".boot_delay", f.BootDelay, 0, f.Timeout/time.Duration(len(f.BootOrder)+1))
	between(v, path+".percent", cmp.Or(f.Percent, 1), 1, 100)
	between(v, path+".stall", cmp.Or(f.Stall, faults.MinStall), faults.MinStall, faults.MaxStall)
	between(v, path+".latency", f.Latency, 0, faults.MaxLatency)
	between(v, path+".repeat", f.Repeat, 1, maxRepeat)
	for i, c := range []Command{f.Inject, f.Verify, f.Revert} {
		if c != nil {
			v.command(path+"."+[]string{"inject", "verify", "revert"}[i], c, f.Target != nil)
		}
	}
	if f.Target != nil {
		v.selector(path+".target", d, f)
	}
	v.combinations(path, d, f)
}

// combinations validates the keys of a fault that depend on each other.
func (v *validator) combinations(path string, d *Drill, f *Fault) {
	switch {
	case f.To != "" && f.ToRegion != "":
		v.add(path+".to_region", "set either to or to_region")
	case f.Do == Move && f.To != "" && f.Repeat > 1:
		v.add(path+".repeat", "the canary cannot move to the same cell twice; omit to")
	case f.Do == Failover && f.Target == nil && d.Load.Standby == NoStandby:
		v.add(path+".do", "a failover of the canary needs load.standby")
	case f.File != "" && !slices.Contains(FileKinds(), f.File):
		v.add(path+".file", "must be one of %v", FileKinds())
	case (f.BootOrder == nil) != (f.BootDelay == 0):
		v.add(path+".boot_order", "set it together with boot_delay")
	case f.DuringRecovery && (f == &d.Faults[0] || f.At != nil || f.Repeat > 1 || f.Do.Damages() || f.Do == WaitForStandbys):
		v.add(path+".during_recovery", "needs a fault before this one, and excludes at, repeat, wait_for_standbys and faults that damage data")
	case (f.Do.Damages() || f.Do == WaitForStandbys) && d.Load.Standby == NoStandby:
		v.add(path+".do", "%s needs load.standby", f.Do)
	case f.Do == RunCommand && f.Target == nil && f.Verify == nil:
		v.add(path+".verify", "a command without a target needs it, as evidence that the fault took effect")
	}
}

func (v *validator) selector(path string, d *Drill, f *Fault) {
	s := f.Target
	ofCell := s.Cell != "" && s.Role != RoleMachine || s.OwnerOf != "" || s.StandbyOf != "" ||
		f.Do == Drain || f.Do == Failover || f.Do.Damages() || f.Do == FillDisk
	switch {
	case s.Role != "":
	case ofCell:
		s.Role = RoleCell
	case s.Leader != nil:
		s.Role = RoleControl
	}
	if s.Count == 0 && s.Zone != "" && s.Role == "" {
		s.Count = All
	}
	s.Count = cmp.Or(s.Count, 1)
	switch {
	case s.Role == "" && s.Name == "" && s.Region == "" && s.Zone == "":
		v.add(path, "set at least one of role, name, cell, region, zone, leader, owner_of and standby_of")
	case s.Role != "" && !slices.Contains([]string{RoleMachine, RoleCell, RoleEdge, RoleControl, RoleEtcd}, s.Role):
		v.add(path+".role", "must be machine, cell, edge, control or etcd")
	case ofCell && s.Role != RoleCell:
		v.add(path+".role", "must be cell for drain, failover and faults that damage data, and with owner_of or standby_of; "+
			"with cell, it can also be machine")
	case (f.Do.Damages() || f.Do == FillDisk) && s.Count != 1:
		v.add(path+".count", "must be 1 for %s, because a second cell may hold the standbys", f.Do)
	case s.Leader != nil && s.Role != RoleControl && s.Role != RoleEtcd:
		v.add(path+".leader", "applies only to the roles control and etcd")
	case s.StandbyOf == Canary && d.Load.Standby == NoStandby:
		v.add(path+".standby_of", "the canary has no standby; set load.standby")
	}
}
