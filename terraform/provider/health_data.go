package provider

import (
	"context"
	"time"

	"connectrpc.com/connect"
	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	controlv1 "parley/internal/gen/parley/control/v1"
)

// health is the data source parley_controlplane_health.
type health struct{ baseDataSource }

type healthModel struct {
	Healthy   bool             `tfsdk:"healthy"`
	Faults    []string         `tfsdk:"faults"`
	Leader    string           `tfsdk:"leader"`
	Index     int64            `tfsdk:"applied_index"`
	Nodes     []nodeRow        `tfsdk:"nodes"`
	Published map[string]int64 `tfsdk:"published"`
}

type nodeRow struct {
	ID     string `tfsdk:"id"`
	APIURL string `tfsdk:"api_url"`
	Leader bool   `tfsdk:"leader"`
	Voter  bool   `tfsdk:"voter"`
	Health string `tfsdk:"health"`
	Since  string `tfsdk:"since"`
	Index  int64  `tfsdk:"applied_index"`
	Behind int64  `tfsdk:"behind"`
}

// Metadata implements datasource.DataSource.
func (*health) Metadata(_ context.Context, _ datasource.MetadataRequest, r *datasource.MetadataResponse) {
	r.TypeName = "parley_controlplane_health"
}

// Schema implements datasource.DataSource.
func (*health) Schema(_ context.Context, _ datasource.SchemaRequest, r *datasource.SchemaResponse) {
	r.Schema = schema.Schema{
		MarkdownDescription: "How the control plane is, as the first node has it that answers; if none does, reading this fails. Made for `check` blocks.",
		Attributes: map[string]schema.Attribute{
			"healthy":       schema.BoolAttribute{Computed: true, MarkdownDescription: "Whether there is a leader: without one nothing can be changed, and people go on."},
			"faults":        schema.ListAttribute{Computed: true, ElementType: types.StringType, MarkdownDescription: "What is wrong, like `control-2 is silent`; none if there is a leader and every node is well."},
			"leader":        schema.StringAttribute{Computed: true, MarkdownDescription: "The node that leads; empty if there is none."},
			"applied_index": schema.Int64Attribute{Computed: true, MarkdownDescription: "The last change that the node has."},
			"nodes": listAttribute("The nodes.", map[string]schema.Attribute{
				"id":      schema.StringAttribute{Computed: true, MarkdownDescription: "Its name."},
				"api_url": schema.StringAttribute{Computed: true, MarkdownDescription: "Where it answers operators."},
				"leader":  schema.BoolAttribute{Computed: true, MarkdownDescription: "Whether it leads."},
				"voter":   schema.BoolAttribute{Computed: true, MarkdownDescription: "Whether it takes part in elections."},
				"health": schema.StringAttribute{Computed: true, MarkdownDescription: "`well`; `silent`: it does not answer; `apart`: it hears no leader; `behind`: it lacks over 1,000 changes; " +
					"`stalled`: its disk takes no writes; `full`: its disk has little room. Empty if the node that was asked is of an earlier release."},
				"since":         schema.StringAttribute{Computed: true, MarkdownDescription: "Since when it runs or, if it is silent, since when the leader has not heard it, like `2027-01-31T12:00:00Z`; empty if that is not known."},
				"applied_index": schema.Int64Attribute{Computed: true, MarkdownDescription: "The last change that it has; 0 if it is silent."},
				"behind":        schema.Int64Attribute{Computed: true, MarkdownDescription: "How many changes it lacks."},
			}),
			"published": schema.MapAttribute{
				Computed: true, ElementType: types.Int64Type,
				MarkdownDescription: "By region: the change that its etcd reflects. Only the leader knows; empty if it is silent.",
			},
		},
	}
}

// Read implements datasource.DataSource.
func (s *health) Read(ctx context.Context, _ datasource.ReadRequest, r *datasource.ReadResponse) {
	if !configured(s.control, &r.Diagnostics) {
		return
	}
	status, err := s.control.GetStatus(ctx, connect.NewRequest(&controlv1.GetStatusRequest{}))
	if err != nil {
		addError(&r.Diagnostics, "The control plane does not say how it is", err)
		return
	}
	peers, err := s.control.ListPeers(ctx, connect.NewRequest(&controlv1.ListPeersRequest{}))
	if err != nil {
		addError(&r.Diagnostics, "The control plane does not say how it is", err)
		return
	}
	r.Diagnostics.Append(r.State.Set(ctx, healthOf(status.Msg, peers.Msg))...)
}

func healthOf(status *controlv1.GetStatusResponse, nodes *controlv1.ListPeersResponse) healthModel {
	m := healthModel{Healthy: status.GetLeader() != "", Faults: []string{}, Leader: status.GetLeader(), Index: toInt64(status.GetAppliedIndex()), Nodes: []nodeRow{}, Published: map[string]int64{}}
	if !m.Healthy {
		m.Faults = append(m.Faults, "there is no leader")
	}
	for _, p := range nodes.GetPeers() {
		row := nodeRow{ID: p.GetId(), APIURL: p.GetApiUrl(), Leader: p.GetLeader(), Voter: p.GetVoter(), Health: p.GetHealth(), Index: toInt64(p.GetAppliedIndex()), Behind: toInt64(p.GetBehind())}
		if p.GetSinceUs() > 0 {
			row.Since = time.UnixMicro(p.GetSinceUs()).UTC().Format(time.RFC3339)
		}
		if row.Health != "" && row.Health != "well" {
			m.Faults = append(m.Faults, row.ID+" is "+row.Health)
		}
		m.Nodes = append(m.Nodes, row)
	}
	published := nodes.GetPublished()
	if len(published) == 0 { // of an earlier release only the leader itself tells
		published = status.GetPublished()
	}
	for region, at := range published {
		m.Published[region] = toInt64(at)
	}
	return m
}

func toInt64(n uint64) int64 { return int64(n) } //nolint:gosec // a log of 2^63 entries takes ages
