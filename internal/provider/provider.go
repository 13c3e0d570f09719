// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package provider defines the configuration of the holdfast provider and registers its resources and data sources. It
// contains no cluster logic.
package provider

import (
	"cmp"
	"context"
	"net/http"
	"os"
	"sync/atomic"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/ephemeral"
	"github.com/hashicorp/terraform-plugin-framework/provider"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/local"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/reach"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/clientcert"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env/progress"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/image"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/kvdata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/kvprefix"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/pool"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/snapshot"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/stores"
)

type holdfast struct {
	version string
	// local returns the platform of the cluster in a local directory.
	local func(directory string) (platform.Platform, error)
	// ssh returns the platform of a cluster whose machines are reached over SSH.
	ssh func(a Access, machines map[string]spec.Machine) (platform.Platform, error)
	// gce returns the platform of a Compute Engine cluster.
	gce func(a Access, api gcemodel.API, project, cluster string) (*gce.Platform, error)
	// network is zero, except in simulations.
	network Network

	// Configure sets the remaining fields.
	readOnly atomic.Bool
	env      atomic.Pointer[env.Env]
}

// New returns the provider's constructor.
func New(version string) func() provider.Provider {
	return func() provider.Provider { return NewIn(version, Network{}) }
}

// Network is how the provider reaches machines and Compute Engine. The zero value is the real network.
type Network struct {
	SSH sshhost.Dialer
	GCE http.RoundTripper
}

// NewIn returns a provider that uses the given network.
func NewIn(version string, network Network) provider.Provider {
	return &holdfast{version: version, local: onThisMachine, ssh: overSSH, gce: onGCE, network: network}
}

func onThisMachine(directory string) (platform.Platform, error) {
	return local.New(local.Config{Directory: directory})
}

// overSSH returns the SSH platform for the machines, using the provider's configuration.
func overSSH(a Access, machines map[string]spec.Machine) (platform.Platform, error) {
	return ssh.New(ssh.Config{Nodes: reach.Logins(machines), Access: ssh.Access(a)})
}

type model struct {
	Binary types.String `tfsdk:"binary"`
	SSH    types.Object `tfsdk:"ssh"`
	GCE    types.Object `tfsdk:"gce"`
	API    types.Object `tfsdk:"api"`

	Location  types.String `tfsdk:"location"`
	ClusterID types.String `tfsdk:"cluster_id"`
	ReadOnly  types.Bool   `tfsdk:"read_only"`
}

func (p *holdfast) Metadata(_ context.Context, _ provider.MetadataRequest, resp *provider.MetadataResponse) {
	resp.TypeName, resp.Version = "holdfast", p.version
}

func (p *holdfast) Schema(_ context.Context, _ provider.SchemaRequest, resp *provider.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Builds and operates Holdfast: replicated, strongly consistent key-value clusters.",
		Attributes: map[string]schema.Attribute{
			"binary": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: "Path of the `holdfast` binary to install on machines. It contains the host agent, the engine and the CLI. Default: " +
					"`HOLDFAST_BINARY`, then the provider's directory, then `PATH`.",
			},
			"ssh": sshAttribute(),
			"gce": gceAttribute(),
			"api": apiAttribute(),

			"location":   locationAttribute(),
			"cluster_id": clusterIDAttribute(),
			"read_only":  readOnlyAttribute(),
		},
	}
}

func (p *holdfast) Configure(ctx context.Context, req provider.ConfigureRequest, resp *provider.ConfigureResponse) {
	var m model
	resp.Diagnostics.Append(req.Config.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	a, unknown := access(ctx, m.SSH, &resp.Diagnostics)
	a.ReadOnly = readOnly(m.ReadOnly, &resp.Diagnostics)
	p.readOnly.Store(a.ReadOnly)
	api, unknownAPI := cloudAPI(ctx, m.GCE, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	a.Dial = p.network.SSH
	api.Transport = p.network.GCE
	e := &env.Env{
		Binary:        m.Binary.ValueString(),
		BinaryUnknown: m.Binary.IsUnknown(),
		ReadOnly:      a.ReadOnly,
		Local:         p.local,
		GCE:           p.cloudOpener(a, api, cmp.Or(unknown, unknownAPI)),
		Progress:      &progress.Log{Path: os.Getenv("HOLDFAST_PROGRESS")},
	}
	e.SSH = p.opener(a, &e.HostKeys, unknown)
	e.API, e.APIUnknown = apiConfig(ctx, m.API, &resp.Diagnostics)
	e.Default.ClusterRef = env.ClusterRef{Location: m.Location, ID: m.ClusterID}
	p.env.Store(e)
	resp.ResourceData, resp.DataSourceData, resp.EphemeralResourceData = e, e, e
	resp.ActionData = e
}

// Loaded implements protocol.StateObserver.
func (p *holdfast) Loaded(ctx context.Context, typeName string, state tftypes.Value) {
	if e := p.env.Load(); e != nil && typeName == "holdfast_cluster" {
		cluster.Loaded(ctx, e, state)
	}
}

func (p *holdfast) Resources(context.Context) []func() resource.Resource {
	return []func() resource.Resource{cluster.New, pool.New, image.New, kv.New, kvprefix.New, snapshot.New, acl.NewPolicy, acl.NewRole, acl.NewToken, acl.NewAuthMethod, acl.NewBindingRule, clientcert.New}
}

func (p *holdfast) EphemeralResources(context.Context) []func() ephemeral.EphemeralResource {
	return []func() ephemeral.EphemeralResource{clientcert.NewEphemeral, acl.NewEphemeralToken}
}

func (p *holdfast) DataSources(context.Context) []func() datasource.DataSource {
	return []func() datasource.DataSource{clusterstatus.New, stores.New, kvdata.NewKey, kvdata.NewPrefix}
}
