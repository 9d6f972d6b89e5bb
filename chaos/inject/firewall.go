package inject

import (
	"context"

	"parley/chaos/scenario"
	"parley/internal/problem"
)

// Firewall is a Host whose machines have networks of their own.
type Firewall interface {
	// BlockInbound starts or stops dropping the connections that other machines open to the machine of a process.
	BlockInbound(ctx context.Context, p Process, blocked bool) error
}

// FirewallOf returns the firewall of a host, or an error if it has none.
//
//nolint:ireturn // each kind of host has its own
func FirewallOf(h Host) (Firewall, error) {
	if f, ok := h.(Firewall); ok {
		return f, nil
	}
	return nil, problem.New(problem.Precond, "%s needs --machines and root", scenario.BlockInbound)
}

func (j *injection) blockInbound(ctx context.Context) error {
	firewall, err := FirewallOf(j.Host)
	if err != nil {
		return err
	}
	for _, n := range j.nodes {
		found, err := j.Host.Find(n)
		if err != nil {
			return err
		}
		if err := j.beforeChange(Undo{Broken: "a firewall blocks the machine of " + n.String(), Unblock: &found[0]}); err != nil {
			return err
		}
		if err := firewall.BlockInbound(ctx, found[0], true); err != nil {
			return err
		}
	}
	j.evidence = "the firewall accepted the rule"
	return nil
}

func (r Reverter) unblock(ctx context.Context, p Process) error {
	firewall, err := FirewallOf(r.Host)
	if err != nil {
		return err
	}
	return firewall.BlockInbound(ctx, p, false)
}
