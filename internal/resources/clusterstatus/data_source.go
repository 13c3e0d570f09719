// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package clusterstatus implements the data source holdfast_cluster_status, which reports the leader and the current
// state of every node. It changes nothing. A node that does not respond is reported as unreachable.
package clusterstatus

import (
	"context"
	"maps"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// DataSource is the data source holdfast_cluster_status.
type DataSource struct{ env *env.Env }

var _ datasource.DataSourceWithConfigure = (*DataSource)(nil)

// New returns the data source.
func New() datasource.DataSource { return &DataSource{} }

type model struct {
	Local     *env.LocalObject `tfsdk:"local"`
	Location  types.String     `tfsdk:"location"`
	ClusterID types.String     `tfsdk:"cluster_id"`
	Name      types.String     `tfsdk:"name"`
	ID        types.String     `tfsdk:"id"`
	Leader    types.String     `tfsdk:"leader"`
	verdict
	// OnSecondary lists the nodes with a stalled disk, sorted by name.
	OnSecondary []string        `tfsdk:"on_secondary"`
	Nodes       map[string]node `tfsdk:"nodes"`
}

type node struct {
	Agent              string   `tfsdk:"agent"`
	AgentVersion       string   `tfsdk:"agent_version"`
	Engine             string   `tfsdk:"engine"`
	EngineVersion      string   `tfsdk:"engine_version"`
	Restarts           int64    `tfsdk:"engine_restarts"`
	LastExit           string   `tfsdk:"last_exit"`
	State              string   `tfsdk:"state"`
	Voter              bool     `tfsdk:"voter"`
	Address            string   `tfsdk:"address"`
	HTTPAddress        string   `tfsdk:"http_address"`
	Term               int64    `tfsdk:"term"`
	CommitIndex        int64    `tfsdk:"commit_index"`
	AppliedIndex       int64    `tfsdk:"applied_index"`
	Keys               int64    `tfsdk:"keys"`
	OnSecondary        []string `tfsdk:"on_secondary"`
	CertificateExpires string   `tfsdk:"certificate_expires"`
	CAExpires          string   `tfsdk:"ca_expires"`
	Problems           []string `tfsdk:"problems"`
}

// Metadata implements datasource.DataSource.
func (d *DataSource) Metadata(_ context.Context, req datasource.MetadataRequest, resp *datasource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_cluster_status"
}

// Schema implements datasource.DataSource.
func (d *DataSource) Schema(_ context.Context, _ datasource.SchemaRequest, resp *datasource.SchemaResponse) {
	text := func(s string) schema.StringAttribute {
		return schema.StringAttribute{Computed: true, MarkdownDescription: s}
	}
	number := func(s string) schema.Int64Attribute {
		return schema.Int64Attribute{Computed: true, MarkdownDescription: s}
	}
	resp.Schema = schema.Schema{
		MarkdownDescription: "The health of a cluster and the current state of every node: agent, engine, leader and indexes. These values change at " +
			"runtime, so an output that uses them shows a change in `terraform plan` after an election. If it refers to the " +
			"cluster through local values, as in the example, it is read during the plan. With a direct reference, a postcondition, `depends_on` " +
			"or a `location` that is not known yet, as for new machines with `ssh`, it is read after the apply has changed the cluster.",
		Attributes: map[string]schema.Attribute{
			"local":      env.LocalAttribute(),
			"location":   env.LocationAttribute(),
			"cluster_id": env.ClusterIDAttribute(),
			"name":       text("Name of the cluster."),
			"id":         text("UUID of the cluster."),
			"leader":     text("Name of the node that leads the partition `default`; empty if none does."),
			"health": text("`healthy`; `degraded` if every partition has a leader but a finding is above `notice`; `unavailable` if a partition has no leader; " +
				"`not_observed` if too few nodes responded to tell. If no machine or the cloud's API can be reached, reading the data source fails."),
			"failure_tolerance": number("How many more voters can fail before a partition loses its quorum. A voter that could not be observed counts as failed."),
			"findings": schema.ListNestedAttribute{
				Computed: true, MarkdownDescription: "The cluster's problems, the most urgent first. The [operations guide](../guides/operations.md#check-its-health) explains them.",
				NestedObject: schema.NestedAttributeObject{Attributes: map[string]schema.Attribute{
					"kind":      text("Class of the problem, such as `no_leader`, `cut_off` or `backup`."),
					"severity":  text("`critical`, `warning` or `notice`."),
					"node":      text("Name of the node; empty for a problem of the whole cluster."),
					"partition": text("Name of the partition; empty unless the problem is limited to one."),
					"message":   text("What is wrong, including the node's name."),
					"remedy":    text("What to do about it."),
				}},
			},
			"on_secondary": schema.ListAttribute{ElementType: types.StringType, Computed: true,
				MarkdownDescription: "Sorted names of the nodes with a log that has failed over because its disk stalls. Empty if no disk stalls."},
			"nodes": schema.MapNestedAttribute{
				Computed: true, MarkdownDescription: "The nodes by name.",
				NestedObject: schema.NestedAttributeObject{Attributes: map[string]schema.Attribute{
					"agent":           text("`running` or `unreachable`."),
					"agent_version":   text("Version of the host agent."),
					"engine":          text("`running`, `starting`, `unresponsive`, `stopped`, `failed`, `held`, `none`; `unknown` if the agent does not respond."),
					"engine_version":  text("Version of the engine."),
					"engine_restarts": number("Number of automatic restarts after unexpected engine exits, since the agent started."),
					"last_exit":       text("How the previous engine process exited, with its last log lines; empty if no process has exited."),
					"state": text("Role in the partition `default`: `Leader`, `Follower`, `Candidate`, `Shutdown` or, without a log yet, `Waiting`; " +
						"`Client` for a client node; empty if the engine does not respond."),
					"voter":               schema.BoolAttribute{Computed: true, MarkdownDescription: "Whether the server is a voter in its spec."},
					"address":             text("Address of the server RPC, host:port."),
					"http_address":        text("Address of the HTTP API, host:port."),
					"term":                number("Current raft term of the node."),
					"commit_index":        number("Last raft entry that the node knows to be committed."),
					"applied_index":       number("Last raft entry that the node has applied."),
					"keys":                number("Number of keys in the node's copy of the partition `default`."),
					"on_secondary":        schema.ListAttribute{ElementType: types.StringType, Computed: true, MarkdownDescription: "Directories of the stores whose log has failed over because their disk stalls. See `holdfast_stores` for details."},
					"certificate_expires": text("Expiry time of the node's certificate, in RFC 3339; empty without TLS. The agent renews the certificate before it expires."),
					"ca_expires": text("Expiry time of the newest CA that the node trusts, in RFC 3339; empty without TLS. Change the cluster's " +
						"`tls.ca_rotation` to rotate it."),
					"problems": schema.ListAttribute{ElementType: types.StringType, Computed: true, MarkdownDescription: "The `findings` about this node, without their remedies. Empty on a healthy node."},
				}},
			},
		},
	}
}

// Configure implements datasource.DataSourceWithConfigure.
func (d *DataSource) Configure(_ context.Context, req datasource.ConfigureRequest, resp *datasource.ConfigureResponse) {
	d.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// Read implements datasource.DataSource.
func (d *DataSource) Read(ctx context.Context, req datasource.ReadRequest, resp *datasource.ReadResponse) {
	var m model
	resp.Diagnostics.Append(req.Config.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	c, err := d.env.ReachConfigured(ctx, m.Local, m.Location, m.ClusterID.ValueString())
	if err != nil {
		resp.Diagnostics.Append(d.env.FailedRead("The cluster's status could not be read", err))
		return
	}
	nodes := observe.Settled(ctx, c.Platform, slices.Sorted(maps.Keys(c.Machines)))
	result := nodes.WithMissing(c.Location.Machines == nil).Health() // a location over SSH need not list the client nodes
	m.Name, m.ID, m.Leader = types.StringValue(c.Name), types.StringValue(c.ID), types.StringValue(result.Leaders[health.DefaultPartition])
	m.verdict, m.Nodes, m.OnSecondary = verdictOf(result), map[string]node{}, []string{}
	for _, name := range nodes.Names() {
		n := describe(nodes[name], c.Machines[name])
		for _, f := range result.Of(name) {
			f.Node = ""
			n.Problems = append(n.Problems, f.Problem())
		}
		m.Nodes[name] = n
		if len(m.Nodes[name].OnSecondary) > 0 {
			m.OnSecondary = append(m.OnSecondary, name)
		}
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

func describe(n observe.Node, machine platform.Machine) node {
	if !n.Reachable() {
		return node{Agent: "unreachable", Engine: "unknown", Address: machine.Address, OnSecondary: []string{}, Problems: []string{}}
	}
	st := n.Status
	d := node{
		Agent: "running", AgentVersion: st.Agent.Version,
		Engine: st.Engine.State, EngineVersion: st.Engine.Version, Restarts: int64(st.Engine.Restarts), LastExit: st.Engine.LastExit,
		Address: machine.Address, HTTPAddress: st.Engine.HTTPAddress, OnSecondary: n.OnSecondary(), Problems: []string{},
	}
	if pki := st.PKI; pki != nil {
		if pki.Certificate != nil {
			d.CertificateExpires = pki.Certificate.NotAfter.Format(time.RFC3339)
		}
		if len(pki.CAs) > 0 {
			d.CAExpires = pki.CAs[0].NotAfter.Format(time.RFC3339)
		}
	}
	if st.Spec != nil {
		d.Address = net.JoinHostPort(st.Spec.BindAddress, strconv.Itoa(st.Spec.Ports.Server))
		for _, s := range st.Spec.Servers {
			if s.Name == n.Name {
				d.Voter = s.Voter
			}
		}
	}
	if n.Client() && n.EngineRunning() {
		d.State = "Client"
	}
	if p, ok := n.Partition(health.DefaultPartition); ok {
		d.State, d.Keys = p.State, p.Keys
		d.Term, d.CommitIndex, d.AppliedIndex = int64(p.Term), int64(p.CommitIndex), int64(p.AppliedIndex)
	}
	return d
}

// verdict holds the attributes that show a health.Verdict.
type verdict struct {
	Health           types.String `tfsdk:"health"`
	FailureTolerance types.Int64  `tfsdk:"failure_tolerance"`
	Findings         []finding    `tfsdk:"findings"`
}

type finding struct {
	Kind      string `tfsdk:"kind"`
	Severity  string `tfsdk:"severity"`
	Node      string `tfsdk:"node"`
	Partition string `tfsdk:"partition"`
	Message   string `tfsdk:"message"`
	Remedy    string `tfsdk:"remedy"`
}

func verdictOf(v health.Verdict) verdict {
	out := verdict{Health: types.StringValue(string(v.Status)), FailureTolerance: types.Int64Value(int64(v.FailureTolerance)), Findings: []finding{}}
	for _, f := range v.Findings {
		out.Findings = append(out.Findings, finding{string(f.Kind), string(f.Severity), f.Node, f.Partition, f.Problem(), f.Remedy})
	}
	return out
}
