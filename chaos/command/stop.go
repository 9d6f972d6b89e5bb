package command

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"parley/app/cli/cmdutil"
	"parley/chaos/canary"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/problem"
)

func chaosStop() *cobra.Command {
	cmd := &cobra.Command{
		Use: "stop", Short: "End all faults on the cluster's machines, and abort a running drill", Args: cobra.NoArgs,
		Long: "End every fault that a machine has injected, also on machines that are paused or cut off, and without a\n" +
			"quorum. A running drill aborts, and reverts its other faults. Exits with code 1 if a machine has not\n" +
			"confirmed the end; its fault then ends at the deadline that `parley status` shows.",
		Example: "  parley chaos stop",
	}
	dryRun := cmd.Flags().Bool("dry-run", false, "only list the faults")
	timeout := cmd.Flags().Duration("timeout", time.Minute, "how long to wait for the machines and for a quorum")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		_, cluster, err := connect(cmd)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), *timeout)
		defer cancel()
		var all *controlv1.EndFaultsResponse
		err = canary.Retry(ctx, canary.Recoverable, func() error {
			const attemptTimeout = 8 * time.Second // a control node that is paused accepts connections
			attempt, cancel := context.WithTimeout(ctx, attemptTimeout)
			defer cancel()
			r, err := cluster.API.EndFaults(attempt, &controlv1.EndFaultsRequest{Mutation: &controlv1.Mutation{DryRun: *dryRun}})
			if err != nil {
				return err
			}
			all = mergeEnded(all, r)
			return unconfirmed(all)
		})
		if all == nil {
			return err
		}
		if err != nil {
			err = Exit{1, errors.New(problem.Show(err))}
		}
		return errors.Join(showEnded(cmd, all, *dryRun), err)
	}
	return cmd
}

// mergeEnded adds to a response the faults that earlier ones have listed. One that is no longer listed has ended.
func mergeEnded(earlier, latest *controlv1.EndFaultsResponse) *controlv1.EndFaultsResponse {
	for _, e := range earlier.GetFaults() {
		same := func(l *controlv1.EndedFault) bool { return l.GetId() == e.GetId() && l.GetMachine() == e.GetMachine() }
		if !slices.ContainsFunc(latest.GetFaults(), same) {
			e.Pending, latest.Faults = "", append(latest.GetFaults(), e)
		}
	}
	return latest
}

func unconfirmed(r *controlv1.EndFaultsResponse) error {
	for _, e := range r.GetFaults() {
		if e.GetPending() != "" {
			return problem.New(problem.Unavailable, "machine %s has not confirmed the end of its fault: %s", e.GetMachine(), e.GetPending())
		}
	}
	if r.GetUnrecorded() != "" {
		return problem.New(problem.Unavailable, "the faults have ended, but a running drill cannot be told: %s", r.GetUnrecorded())
	}
	return nil
}

func showEnded(cmd *cobra.Command, r *controlv1.EndFaultsResponse, dryRun bool) error {
	t := cmdutil.Table{Head: []string{"FAULT", "KIND", "MACHINE", "STATE"}}
	for _, e := range r.GetFaults() {
		state := "ended"
		if dryRun || e.GetPending() != "" {
			state = "active"
		}
		t.Add(e.GetId(), e.GetKind(), e.GetMachine(), state)
	}
	if len(r.GetFaults()) == 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "No machine has a fault.")
	}
	return cmdutil.Show(cmd, r, t)
}
