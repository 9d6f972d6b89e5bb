package provider

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-log/tflog"

	"parley/internal/backoff"
	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/internal/server/storesfile"
)

const (
	maxReplicas = 64
	// rolloutTimeout limits an update's wait for the replicas, unless timeouts.update is set.
	rolloutTimeout = 30 * time.Minute
	// storesCheckTimeout limits a dry run, in which a replica contacts every engine.
	storesCheckTimeout = 2 * time.Minute
	// firstStartGrace is how long the replicas of a new cell may report an error other than an outage. They retry after any error,
	// and the same apply may still be creating the engines' users. It covers a replica's delay, check and start.
	firstStartGrace = 3 * time.Minute
)

// storesRequest reads the files that m.Stores names. It returns nil if Terraform does not manage the cell's stores.
func storesRequest(d *diag.Diagnostics, m cellModel) *controlv1.CellStores {
	if m.Stores.IsNull() || m.Stores.IsUnknown() {
		return nil
	}
	file, err := storesfile.Attach(m.Stores.ValueString(), ".")
	if err != nil {
		addError(d, "Invalid stores of cell "+m.ID.ValueString(), err)
		return nil
	}
	return &controlv1.CellStores{Yaml: file.YAML, Files: file.Files}
}

// setReplicaStatus copies the computed attributes that describe the replicas from c, which may be nil.
func (m *cellModel) setReplicaStatus(c *controlv1.Cell) {
	m.ReadyReplicas = types.Int64Value(int64(c.GetReadyReplicas()))
	m.StoresVersion = types.Int64Value(toInt64(c.GetStoresVersion()))
	m.AppliedStoresVersion = types.Int64Value(toInt64(c.GetAppliedStoresVersion()))
	m.StoresError = types.StringValue(c.GetStoresError())
}

// planNewStores refuses the stores of a new cell if the control plane rejects them. It ignores other errors, because
// the apply may first delete a cell with the same ID.
func (s *cell) planNewStores(ctx context.Context, d *diag.Diagnostics, plan cellModel) {
	stores := storesRequest(d, plan)
	if stores == nil || plan.ID.IsUnknown() || plan.Region.IsUnknown() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, storesCheckTimeout)
	defer cancel()
	_, err := s.control.CreateCell(ctx, &controlv1.CreateCellRequest{
		Cell:     &controlv1.Cell{Id: plan.ID.ValueString(), Region: plan.Region.ValueString(), Replicas: replicasOf(plan)},
		Stores:   stores,
		Mutation: &controlv1.Mutation{DryRun: true},
	})
	if invalidStores(err) {
		addError(d, "Invalid stores of cell "+plan.ID.ValueString(), err)
	}
}

func invalidStores(err error) bool {
	return err != nil && operator.KindOf(err) == problem.Invalid && errorAttribute(err) == "stores" && !isOutage(err)
}

// isOutage reports whether a replica's check of the stores has failed only because an engine is unavailable.
func isOutage(err error) bool { return err != nil && storesfile.IsOutage(err.Error()) }

// planReplicas plans an update if a replica is missing, or if the replicas do not run the configured stores.
func (s *cell) planReplicas(ctx context.Context, r *resource.ModifyPlanResponse, prior, plan cellModel) {
	id := plan.ID.ValueString()
	ready := prior.ReadyReplicas.ValueInt64()
	missing := ready < min(prior.Replicas.ValueInt64(), plan.Replicas.ValueInt64())
	if missing {
		r.Diagnostics.AddAttributeWarning(path.Root("replicas"),
			fmt.Sprintf("Cell %s has %d of %d replicas ready", id, ready, prior.Replicas.ValueInt64()),
			"The apply waits for the missing replicas, but starts no process. Find their machines with parley node list, "+
				"and repair or replace those instances.")
	}
	if changed := s.planStores(ctx, &r.Diagnostics, prior, plan); missing || changed {
		r.Diagnostics.Append(planReplicaStatus(ctx, r)...)
	}
}

// planReplicaStatus marks the attributes of setReplicaStatus as unknown, which makes Terraform plan an update.
func planReplicaStatus(ctx context.Context, r *resource.ModifyPlanResponse) (d diag.Diagnostics) {
	for _, name := range []string{"ready_replicas", "stores_version", "applied_stores_version"} {
		d.Append(r.Plan.SetAttribute(ctx, path.Root(name), types.Int64Unknown())...)
	}
	d.Append(r.Plan.SetAttribute(ctx, path.Root("stores_error"), types.StringUnknown())...)
	return d
}

// planStores checks the stores with a dry run, and reports whether the apply must send them or wait for their rollout.
// Only the control plane can compare them, because the state lacks the contents of the credential files.
func (s *cell) planStores(ctx context.Context, d *diag.Diagnostics, prior, plan cellModel) (changed bool) {
	stores := storesRequest(d, plan)
	if stores == nil {
		return false
	}
	id := plan.ID.ValueString()
	ctx, cancel := context.WithTimeout(ctx, storesCheckTimeout)
	defer cancel()
	request := &controlv1.UpdateCellRequest{Id: id, Stores: stores, Mutation: &controlv1.Mutation{DryRun: true}}
	res, err := s.control.UpdateCell(ctx, request)
	at := path.Root("stores")
	switch {
	case invalidStores(err):
		addError(d, "Invalid stores of cell "+id, err)
		return false
	case err != nil: // the same apply may repair an engine or a replica
		d.AddAttributeWarning(at, "Cannot check the stores of cell "+id, errorDetail(err)+"\nThe apply will check them again.")
		return true
	case prior.StoresError.ValueString() != "":
		d.AddAttributeWarning(at, "The last rollout of cell "+id+" has stopped",
			prior.StoresError.ValueString()+"\nThe apply rolls out the configured stores.")
	case res.GetStoresChanged() && plan.Stores.Equal(prior.Stores):
		d.AddAttributeWarning(at, "The stores of cell "+id+" differ from the configuration",
			"A file that they name has changed, or they were changed outside Terraform. The apply restarts the replicas one at a time.")
	case !res.GetStoresChanged(): // an interrupted apply may have left a rollout running
		return prior.ReadyReplicas.ValueInt64() > 0 && !prior.AppliedStoresVersion.Equal(prior.StoresVersion)
	}
	for _, warning := range res.GetWarnings() {
		d.AddAttributeWarning(at, "Warning about the stores of cell "+id, warning)
	}
	return true
}

// updateReplicas sets the number of replicas if it is configured and has changed.
func (s *cell) updateReplicas(ctx context.Context, prior, plan cellModel) error {
	if plan.Replicas.IsNull() || plan.Replicas.Equal(prior.Replicas) {
		return nil
	}
	request := &controlv1.UpdateCellRequest{Id: plan.ID.ValueString(), Replicas: new(replicasOf(plan))}
	return retry(ctx, func() error {
		_, err := s.control.UpdateCell(ctx, request)
		return err
	}, idempotent)
}

// updateStores sends the stores. The control plane starts a rollout only if they have changed, or if the last one failed.
// While an engine is unavailable, updateStores retries until ctx is done.
func (s *cell) updateStores(ctx context.Context, id string, stores *controlv1.CellStores) error {
	if stores == nil {
		return nil
	}
	var outage error
	for delays := backoff.New(minBackoff, maxBackoff); ; {
		err := retry(ctx, func() error {
			_, err := s.control.UpdateCell(ctx, &controlv1.UpdateCellRequest{Id: id, Stores: stores})
			return err
		}, idempotent)
		switch {
		case isOutage(err):
			outage = err
			tflog.Info(ctx, "waiting for cell", map[string]any{"cell": id, "reason": errorMessage(err)})
		case err == nil || outage == nil || ctx.Err() == nil:
			return err
		}
		if delays.Sleep(ctx) != nil {
			return outage
		}
	}
}

// awaitReplicas waits until the planned replicas are ready and run the latest stores, and sets the attributes that
// describe them. It fails early if a replica reports an error that its retries will not fix.
func (s *cell) awaitReplicas(ctx context.Context, plan *cellModel) error {
	id := plan.ID.ValueString()
	if plan.Stores.IsNull() && plan.Replicas.IsNull() {
		current, _ := s.get(ctx, id) // on error, the next refresh updates the attributes
		plan.setReplicaStatus(current)
		return nil
	}
	plan.setReplicaStatus(nil)
	reason := ""
	var failingSince time.Time // the last poll without an error other than an outage
	err := poll(ctx, func() (bool, error) {
		current, err := s.get(ctx, id)
		if err != nil {
			return false, err
		}
		plan.setReplicaStatus(current)
		if cause := current.GetStoresError(); cause == "" || storesfile.IsOutage(cause) || failingSince.IsZero() {
			failingSince = time.Now()
		}
		if reason, err = pendingReplicas(current, *plan, time.Since(failingSince)); reason != "" {
			tflog.Info(ctx, "waiting for cell", map[string]any{"cell": id, "reason": reason})
		}
		return err == nil && reason == "", err
	})
	if err != nil && reason != "" && ctx.Err() != nil {
		return problem.New(problem.Conflict, "stopped waiting while %s. Find the cause with parley status, and apply again", reason)
	}
	return err
}

// pendingReplicas returns what the apply must still wait for, or "". An error means that waiting cannot help.
// failingFor is the age of the cell's stores error.
func pendingReplicas(c *controlv1.Cell, plan cellModel, failingFor time.Duration) (reason string, err error) {
	mayRecover := storesfile.IsOutage(c.GetStoresError()) || c.GetAppliedStoresVersion() == 0 && failingFor < firstStartGrace
	managed := !plan.Stores.IsNull()
	switch {
	case managed && c.GetStoresVersion() == 0:
		return "", problem.New(problem.Unsupported, "the control plane does not support the stores attribute; upgrade it and apply again")
	case managed && c.GetStoresError() != "" && mayRecover:
		return "the replicas retry the stores after an error: " + c.GetStoresError(), nil
	case managed && c.GetStoresError() != "":
		return "", problem.Field("stores", "the rollout has stopped: %s\nCorrect or revert the stores, and apply again", c.GetStoresError())
	case c.GetReadyReplicas() < replicasOf(plan):
		return fmt.Sprintf("the cell has %d of %d replicas ready", c.GetReadyReplicas(), replicasOf(plan)), nil
	case managed && c.GetAppliedStoresVersion() != c.GetStoresVersion() && len(c.GetMachines()) > 0:
		return fmt.Sprintf("not all replicas run version %d of the stores", c.GetStoresVersion()), nil
	default:
		return "", nil
	}
}

// replicasOf returns the configured number of replicas, or 0.
func replicasOf(m cellModel) int32 { return int32(min(m.Replicas.ValueInt64(), maxReplicas)) }
