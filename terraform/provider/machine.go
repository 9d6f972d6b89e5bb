package provider

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64default"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-log/tflog"

	controlv1 "parley/internal/gen/parley/control/v1"
	"parley/internal/operator"
	"parley/internal/problem"
	"parley/migration/convoy"
)

const (
	joinTimeout        = 30 * time.Minute
	defaultMinMachines = 2
)

// machine is the resource parley_machine.
type machine struct{ baseResource }

type machineModel struct {
	ID          types.String   `tfsdk:"id"`
	JoinTokenID types.String   `tfsdk:"join_token_id"`
	Zone        types.String   `tfsdk:"zone"`
	MinMachines types.Int64    `tfsdk:"min_machines"`
	Timeouts    timeouts.Value `tfsdk:"timeouts"`
}

// Metadata implements resource.Resource.
func (*machine) Metadata(_ context.Context, _ resource.MetadataRequest, r *resource.MetadataResponse) {
	r.TypeName = "parley_machine"
}

// Schema implements resource.Resource.
func (*machine) Schema(ctx context.Context, _ resource.SchemaRequest, r *resource.SchemaResponse) {
	unlessImported := func(_ context.Context, q planmodifier.StringRequest, r *stringplanmodifier.RequiresReplaceIfFuncResponse) {
		r.RequiresReplace = !q.StateValue.IsNull()
	}
	r.Schema = schema.Schema{
		MarkdownDescription: "Manages a machine's membership in a `parley serve` cluster. Creating it waits until the machine has joined and all standbys are ready. " +
			"Destroying it drains the machine if it is running, removes it, and waits for the standbys again. Machines are removed one at a time. " +
			"Let it depend on the machine's instance, so that Terraform destroys that afterwards.",
		Attributes: map[string]schema.Attribute{
			"id": schema.StringAttribute{
				Computed: true, PlanModifiers: []planmodifier.String{stringplanmodifier.UseStateForUnknown()}, MarkdownDescription: "Name of the machine, as in `parley node list`.",
			},
			"join_token_id": schema.StringAttribute{
				Required: true, PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplaceIf(unlessImported, "", "")},
				MarkdownDescription: "ID of the `parley_join_token` with which the machine joins. A change replaces the machine. " +
					"The cluster forgets a token a week after its expiry, so import a machine that joined earlier.",
			},
			"zone": schema.StringAttribute{
				Computed: true, PlanModifiers: []planmodifier.String{stringplanmodifier.UseStateForUnknown()},
				MarkdownDescription: "Availability zone that the machine has from its token or its `zone` setting. Empty if it has none.",
			},
			"min_machines": schema.Int64Attribute{
				Optional: true, Computed: true, Default: int64default.StaticInt64(defaultMinMachines),
				MarkdownDescription: "A plan fails if its removals, including this one, would leave fewer machines before any new one has joined. " +
					"Only machines with a control node count. " +
					"Apply a lower value before you destroy the resource. Default: `2`.",
			},
			"timeouts": timeouts.Attributes(ctx, timeoutOptions(joinTimeout, defaultTimeout, drainTimeout)),
		},
	}
}

// ModifyPlan implements resource.ResourceWithModifyPlan. It refuses too many removals before any has begun, because
// Terraform runs all of them before it creates the first replacement.
func (s *machine) ModifyPlan(ctx context.Context, q resource.ModifyPlanRequest, r *resource.ModifyPlanResponse) {
	if q.State.Raw.IsNull() || s.control == nil {
		return
	}
	var state, plan machineModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	if !q.Plan.Raw.IsNull() {
		r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
		if state.JoinTokenID.IsNull() || plan.JoinTokenID.Equal(state.JoinTokenID) {
			return
		}
	}
	s.control.leaving.Store(state.ID.ValueString(), true)
	if err := s.checkEnoughStay(ctx, state); err != nil {
		addError(&r.Diagnostics, "Cannot remove machine "+state.ID.ValueString(), err)
	}
}

// checkEnoughStay returns an error if too few machines stay. Removing one that is down loses nothing.
func (s *machine) checkEnoughStay(ctx context.Context, m machineModel) error {
	list, err := s.control.listNodes(ctx)
	if err != nil {
		return err
	}
	var staying, all int64
	for _, n := range list.GetNodes() {
		if runsControl(n) {
			all++
		}
		_, leaves := s.control.leaving.Load(n.GetName())
		switch {
		case n.GetName() == m.ID.ValueString() && (n.GetHealth() == "down" || !runsControl(n)):
			return nil
		case !leaves && runsControl(n):
			staying++
		}
	}
	if least := m.MinMachines.ValueInt64(); staying < least {
		return problem.New(problem.Conflict,
			"this plan would leave %d of %d machines, and min_machines is %d; replace one machine per apply, or first add more",
			staying, all, least)
	}
	return nil
}

// runsControl reports whether a machine has a control node. A witness lists no roles, and neither does an older control plane.
func runsControl(n *controlv1.Node) bool {
	return len(n.GetRoles()) == 0 || slices.Contains(n.GetRoles(), "control")
}

// hasOwnCell reports whether a machine runs a cell that has its name.
func hasOwnCell(n *controlv1.Node) bool {
	return !n.GetWitness() && n.GetCell() == "" && (len(n.GetRoles()) == 0 || slices.Contains(n.GetRoles(), "cell"))
}

// Create implements resource.Resource.
func (s *machine) Create(ctx context.Context, q resource.CreateRequest, r *resource.CreateResponse) {
	var plan machineModel
	r.Diagnostics.Append(q.Plan.Get(ctx, &plan)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, plan.Timeouts.Create, joinTimeout)
	defer cancel()
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	n, err := s.awaitJoin(ctx, plan.JoinTokenID.ValueString())
	if err != nil {
		addError(&r.Diagnostics, "No machine has joined with token "+plan.JoinTokenID.ValueString(), err)
		return
	}
	plan.ID, plan.Zone = types.StringValue(n.GetName()), types.StringValue(n.GetZone())
	r.Diagnostics.Append(r.State.Set(ctx, plan)...)
	if err := s.awaitSettled(ctx); err != nil { // an error would make Terraform taint and remove the machine
		r.Diagnostics.AddWarning("The cluster has not settled since machine "+n.GetName()+" joined", errorDetail(err))
	}
}

// awaitJoin returns the machine that has used a token.
func (s *machine) awaitJoin(ctx context.Context, token string) (n *controlv1.Node, err error) {
	err = poll(ctx, func() (bool, error) {
		list, err := s.control.ListJoinTokens(ctx, &controlv1.ListJoinTokensRequest{})
		if err != nil {
			return false, err
		}
		row, _ := byID(list.GetJoinTokens(), token)
		name := row.GetUsedBy()
		if name == "" && time.Now().UnixMicro() >= row.GetExpiresUs() {
			return false, problem.New(problem.NotFound, "the token has expired or was deleted; replace it, or import the machine if it has joined")
		} else if name == "" {
			return false, nil
		}
		n, err = s.get(ctx, name)
		return err == nil && n.GetHealth() != "joining", err
	})
	return n, err
}

// awaitSettled waits as `parley node wait` does.
func (s *machine) awaitSettled(ctx context.Context) error {
	reason := ""
	err := poll(ctx, func() (bool, error) {
		health, err := s.control.GetHealth(ctx, &controlv1.GetHealthRequest{})
		if err == nil {
			reason = operator.UnsettledReason(health)
		}
		return err == nil && reason == "", err
	})
	if err != nil && reason != "" {
		return fmt.Errorf("%s: %w", reason, err)
	}
	return err
}

func (s *machine) get(ctx context.Context, name string) (*controlv1.Node, error) {
	r, err := s.control.GetNode(ctx, &controlv1.GetNodeRequest{Node: name})
	if err != nil {
		return nil, err
	}
	return r.GetNode(), nil
}

// Read implements resource.Resource.
func (s *machine) Read(ctx context.Context, q resource.ReadRequest, r *resource.ReadResponse) {
	var state machineModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	list, err := s.control.listNodes(ctx)
	if err != nil {
		addError(&r.Diagnostics, "Cannot list machines", err)
		return
	}
	i := slices.IndexFunc(list.GetNodes(), func(n *controlv1.Node) bool { return n.GetName() == state.ID.ValueString() })
	if i < 0 {
		r.State.RemoveResource(ctx)
		return
	}
	state.Zone = types.StringValue(list.GetNodes()[i].GetZone())
	r.Diagnostics.Append(r.State.Set(ctx, state)...)
}

// Update implements resource.Resource. No attribute that changes in place affects the cluster.
func (*machine) Update(_ context.Context, q resource.UpdateRequest, r *resource.UpdateResponse) {
	r.State.Raw = q.Plan.Raw
}

// Delete implements resource.Resource.
func (s *machine) Delete(ctx context.Context, q resource.DeleteRequest, r *resource.DeleteResponse) {
	var state machineModel
	r.Diagnostics.Append(q.State.Get(ctx, &state)...)
	ctx, cancel := withTimeout(ctx, &r.Diagnostics, state.Timeouts.Delete, drainTimeout)
	defer cancel()
	if r.Diagnostics.HasError() || !s.configured(&r.Diagnostics) {
		return
	}
	name := state.ID.ValueString()
	select {
	case s.control.removing <- struct{}{}:
		defer func() { <-s.control.removing }()
	case <-ctx.Done():
		addError(&r.Diagnostics, "Cannot remove machine "+name, errors.New("the removal of another machine has not finished in time"))
		return
	}
	s.control.leaving.Store(name, true)
	if err := s.remove(ctx, state); err != nil {
		addError(&r.Diagnostics, "Cannot remove machine "+name, err)
		return
	}
	ctx, cancel = context.WithTimeout(ctx, reportTimeout) // another machine may be down, and next in this apply
	defer cancel()
	if err := s.awaitSettled(ctx); err != nil {
		r.Diagnostics.AddWarning("The cluster has not settled since machine "+name+" was removed", errorDetail(err))
	}
}

// remove drains and removes a machine, and succeeds if it is not a member. The control plane refuses to lose its quorum or
// the last copy of a workspace.
func (s *machine) remove(ctx context.Context, m machineModel) error {
	var n *controlv1.Node
	name := m.ID.ValueString()
	if err := retry(ctx, func() (err error) { n, err = s.get(ctx, name); return err }, idempotent); err != nil {
		return ignoreNotFound(err)
	}
	if err := retry(ctx, func() error { return s.checkEnoughStay(ctx, m) }, idempotent); err != nil {
		return err
	}
	if n.GetHealth() == "up" && hasOwnCell(n) {
		if err := s.control.drain(ctx, convoy.Drain{Cell: name, Machine: true}); err != nil {
			return err
		}
	}
	began := time.Now()
	return poll(ctx, func() (bool, error) {
		r, err := s.control.RemoveNode(ctx, &controlv1.RemoveNodeRequest{Node: name})
		switch {
		case err == nil:
			tflog.Info(ctx, "machine removed", map[string]any{"machine": name, "warnings": r.GetWarnings()})
		case operator.KindOf(err) == problem.Conflict && time.Since(began) < retryTimeout: // a failover or a new vote may be under way
			return false, nil
		}
		return ignoreNotFound(err) == nil, ignoreNotFound(err)
	})
}
