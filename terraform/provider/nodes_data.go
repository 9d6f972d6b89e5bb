package provider

import (
	"context"
	"path"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// nodes is the data source parley_nodes.
type nodes struct{ baseDataSource }

type nodesModel struct {
	Nodes          []machineRow    `tfsdk:"nodes"`
	FaultTolerance string          `tfsdk:"fault_tolerance"`
	Regions        map[string]bool `tfsdk:"region_can_be_lost"`
	Zones          map[string]bool `tfsdk:"zone_can_be_lost"`
}

type machineRow struct {
	Name      string `tfsdk:"name"`
	Region    string `tfsdk:"region"`
	Zone      string `tfsdk:"zone"`
	Address   string `tfsdk:"address"`
	Witness   bool   `tfsdk:"witness"`
	Voter     bool   `tfsdk:"voter"`
	Health    string `tfsdk:"health"`
	Build     string `tfsdk:"build"`
	CanBeLost bool   `tfsdk:"can_be_lost"`

	Roles       []string `tfsdk:"roles"`
	Cell        string   `tfsdk:"cell"`
	JoinTokenID string   `tfsdk:"join_token_id"`
}

// Metadata implements datasource.DataSource.
func (*nodes) Metadata(_ context.Context, _ datasource.MetadataRequest, r *datasource.MetadataResponse) {
	r.TypeName = "parley_nodes"
}

// Schema implements datasource.DataSource.
func (*nodes) Schema(_ context.Context, _ datasource.SchemaRequest, r *datasource.SchemaResponse) {
	r.Schema = schema.Schema{
		MarkdownDescription: "Lists the machines of a `parley serve` cluster, and which of them can be lost. Intended for `check` blocks.",
		Attributes: map[string]schema.Attribute{
			"fault_tolerance":    schema.StringAttribute{Computed: true, MarkdownDescription: "The summary that `parley node list` prints."},
			"region_can_be_lost": schema.MapAttribute{Computed: true, ElementType: types.BoolType, MarkdownDescription: "Whether each region can be lost now. Users may then wait for several seconds."},
			"zone_can_be_lost": schema.MapAttribute{
				Computed: true, ElementType: types.BoolType,
				MarkdownDescription: "Whether each availability zone can be lost now, by `REGION/ZONE`.",
			},
			"nodes": listAttribute("Machines, sorted by name. Empty unless the cluster was started with `advertise`.", map[string]schema.Attribute{
				"name":        schema.StringAttribute{Computed: true, MarkdownDescription: "Name of the machine, and of its own cell."},
				"region":      schema.StringAttribute{Computed: true, MarkdownDescription: "Region of the machine."},
				"zone":        schema.StringAttribute{Computed: true, MarkdownDescription: "Availability zone of the machine. Empty if it has none."},
				"address":     schema.StringAttribute{Computed: true, MarkdownDescription: "Advertised IP address and first cluster port, as `host:port`."},
				"witness":     schema.BoolAttribute{Computed: true, MarkdownDescription: "Whether the machine runs only a control node."},
				"voter":       schema.BoolAttribute{Computed: true, MarkdownDescription: "Whether the machine votes in leader elections."},
				"health":      schema.StringAttribute{Computed: true, MarkdownDescription: "`up`, `down`, `stopping` or `joining`."},
				"build":       schema.StringAttribute{Computed: true, MarkdownDescription: "Parley version that the machine last reported."},
				"can_be_lost": schema.BoolAttribute{Computed: true, MarkdownDescription: "Whether the machine is up, and can be lost now. Users may then wait for several seconds."},
				"roles": schema.ListAttribute{
					Computed: true, ElementType: types.StringType,
					MarkdownDescription: "Some of `control`, `cell` and `edge`. Empty for a witness.",
				},
				"cell": schema.StringAttribute{
					Computed: true, MarkdownDescription: "Cell of which the machine is a replica. Empty if it has its own cell or none.",
				},
				"join_token_id": schema.StringAttribute{
					Computed: true, MarkdownDescription: "ID of the token with which the machine joined, if that is for a scaling group.",
				},
			}),
		},
	}
}

// Read implements datasource.DataSource.
func (s *nodes) Read(ctx context.Context, _ datasource.ReadRequest, r *datasource.ReadResponse) {
	if !configured(s.control, &r.Diagnostics) {
		return
	}
	list, err := s.control.listNodes(ctx)
	if err != nil {
		addError(&r.Diagnostics, "Cannot list machines", err)
		return
	}
	tolerance := list.GetFaultTolerance()
	out := nodesModel{Nodes: []machineRow{}, FaultTolerance: tolerance.GetSummary(), Regions: canBeLost(tolerance.GetRegions())}
	out.Zones = canBeLost(tolerance.GetZones())
	safe := canBeLost(tolerance.GetMachines())
	for _, n := range list.GetNodes() {
		out.Nodes = append(out.Nodes, machineRow{
			Name: n.GetName(), Region: n.GetRegion(), Address: n.GetAddress(), Witness: n.GetWitness(), Voter: n.GetVoter(),
			Health: n.GetHealth(), Build: n.GetBuild(), CanBeLost: safe[n.GetName()],
			Roles: append([]string{}, n.GetRoles()...), Cell: n.GetCell(), JoinTokenID: n.GetJoinTokenId(), Zone: n.GetZone(),
		})
	}
	r.Diagnostics.Append(r.State.Set(ctx, out)...)
}

// canBeLost returns the verdict on each domain, by its name or, for a zone, by REGION/ZONE.
func canBeLost(domains []*controlv1.FailureDomain) map[string]bool {
	out := map[string]bool{}
	for _, d := range domains {
		out[path.Join(d.GetRegion(), d.GetName())] = d.GetCanBeLost()
	}
	return out
}
