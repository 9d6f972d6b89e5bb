package operator

import controlv1 "parley/internal/gen/parley/control/v1"

// The phases of a drain.
const (
	Draining  = "draining"
	Drained   = "drained"
	Returning = "returning"
)

// DrainName returns the kind and the target of a drain, such as "zone eu/a".
func DrainName(d *controlv1.Drain) string { return d.GetKind() + " " + drainTarget(d) }

// UndrainCommand returns the command that undoes a drain.
func UndrainCommand(d *controlv1.Drain) string {
	group := d.GetKind()
	if group == "machine" {
		group = "node"
	}
	return "parley " + group + " undrain " + drainTarget(d)
}

func drainTarget(d *controlv1.Drain) string {
	if d.GetRegion() != "" {
		return d.GetRegion() + "/" + d.GetTarget()
	}
	return d.GetTarget()
}
