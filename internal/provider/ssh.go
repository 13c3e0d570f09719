// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/listvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/provider/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-framework/types/basetypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Access holds the SSH login settings. They belong to the provider and are never stored in a resource or in state.
type Access struct {
	Key        sshhost.Key
	KnownHosts []string
	Record     bool
	PinStore   *sshhost.PinStore
	Jump       []sshhost.Endpoint
	Proxy      sshhost.ProxyCommand
	Dial       sshhost.Dialer
	// BootTimeout is how long to retry a machine that does not respond. AttemptTimeout limits one login attempt. Zero
	// selects sshhost's default.
	BootTimeout, AttemptTimeout time.Duration
	// ReadOnly selects the observers' account.
	ReadOnly bool
}

type sshModel struct {
	PrivateKey     types.String `tfsdk:"private_key"`
	PrivateKeyFile types.String `tfsdk:"private_key_file"`
	Passphrase     types.String `tfsdk:"private_key_passphrase"`
	AgentSocket    types.String `tfsdk:"agent_socket"`
	KnownHostsFile types.String `tfsdk:"known_hosts_file"`
	Record         types.Bool   `tfsdk:"record_host_keys"`
	Jump           types.List   `tfsdk:"jump"`
	ProxyCommand   types.List   `tfsdk:"proxy_command"`
	BootTimeout    types.String `tfsdk:"boot_timeout"`
}

type jumpModel struct {
	User           string   `tfsdk:"user"`
	Address        string   `tfsdk:"address"`
	Port           *int64   `tfsdk:"port"`
	HostKeys       []string `tfsdk:"host_keys"`
	PrivateKeyFile *string  `tfsdk:"private_key_file"`
}

func sshAttribute() schema.Attribute {
	keys := []path.Expression{path.MatchRoot("ssh").AtName("private_key"), path.MatchRoot("ssh").AtName("private_key_file"), path.MatchRoot("ssh").AtName("agent_socket")}
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "SSH connection settings, for clusters with `ssh` or `gce`. These values are never stored in state and may be ephemeral. " +
			"Default key: the contents of `HOLDFAST_SSH_PRIVATE_KEY`, then the keys of the ssh-agent at `SSH_AUTH_SOCK` and those in " +
			"`~/.ssh`.",
		Attributes: map[string]schema.Attribute{
			"private_key": schema.StringAttribute{Optional: true, Sensitive: true, MarkdownDescription: "Private key in PEM format.",
				Validators: []validator.String{stringvalidator.ConflictsWith(keys[1], keys[2])}},
			"private_key_file": schema.StringAttribute{Optional: true, MarkdownDescription: "Path of the private key; `~/` expands to the home directory. A public key selects the matching key in the ssh-agent. A " +
				"certificate next to it (`FILE-cert.pub`) is also presented.",
				Validators: []validator.String{stringvalidator.ConflictsWith(keys[0], keys[2])}},
			"private_key_passphrase": schema.StringAttribute{Optional: true, Sensitive: true, MarkdownDescription: "Passphrase of the private key."},
			"agent_socket": schema.StringAttribute{Optional: true, MarkdownDescription: "Socket of an ssh-agent. All of its keys are tried.",
				Validators: []validator.String{stringvalidator.ConflictsWith(keys[0], keys[1])}},
			"known_hosts_file": schema.StringAttribute{Optional: true,
				MarkdownDescription: "Known hosts file for jump hosts and machines without `host_keys`, except those of `gce`; separate several with spaces. Default: the files that `ssh` uses, " +
					"`~/.ssh/known_hosts` first."},
			"record_host_keys": schema.BoolAttribute{Optional: true,
				MarkdownDescription: "Add the host key of an unknown machine to the first known hosts file. **The host that responds to the first connection " +
					"is trusted**, and its key is pinned there. Runs that refresh or change its `holdfast_cluster` also use a " +
					"[pin in the state](guides/machines.md#host-keys). A machine that presents a different key is rejected. Default `false`.",
			},
			"jump": schema.ListNestedAttribute{
				Optional: true, MarkdownDescription: "Jump hosts to connect through, in order.",
				NestedObject: schema.NestedAttributeObject{Attributes: map[string]schema.Attribute{
					"user":    schema.StringAttribute{Required: true, MarkdownDescription: "User to log in as."},
					"address": schema.StringAttribute{Required: true, MarkdownDescription: "Name or IP address."},
					"port":    schema.Int64Attribute{Optional: true, MarkdownDescription: "Port. Default `22`.", Validators: []validator.Int64{int64validator.Between(1, 65535)}},
					"host_keys": schema.ListAttribute{ElementType: types.StringType, Optional: true, Validators: []validator.List{listvalidator.SizeAtLeast(1)},
						MarkdownDescription: "Host keys of the jump host. Default: those in `known_hosts_file`."},
					"private_key_file": schema.StringAttribute{Optional: true, MarkdownDescription: "Path of the private key for the jump host, like `private_key_file`. Default: the key for the machines."},
				}},
			},
			"proxy_command": schema.ListAttribute{ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Program and arguments whose standard input and output replace the TCP connection to each machine, or to the first jump host. " +
					"It runs without a shell or terminal. `{host}` and `{port}` in arguments are replaced. So is `{instance}`, which is the node's `instance_id` with `ssh`, and the instance's name on Compute Engine. `{zone}` and `{project}` work only on Compute Engine.",
				Validators: []validator.List{listvalidator.SizeAtLeast(1), listvalidator.NoNullValues()}},
			"boot_timeout": schema.StringAttribute{Optional: true,
				MarkdownDescription: "How long an apply waits for a machine that may still be booting, and for a disk to be attached, as a Go duration. Default `2m`.",
				Validators:          []validator.String{validate.Text(config.Duration)}},
		},
	}
}

// access reads the "ssh" attribute. unknown names an attribute whose value is not known yet.
func access(ctx context.Context, o types.Object, ds *diag.Diagnostics) (a Access, unknown string) {
	if o.IsUnknown() {
		return a, "ssh"
	}
	var m sshModel
	if !o.IsNull() {
		ds.Append(o.As(ctx, &m, basetypes.ObjectAsOptions{})...)
		for name, v := range o.Attributes() {
			if raw, err := v.ToTerraformValue(ctx); err == nil && !raw.IsFullyKnown() {
				unknown = "ssh." + name
			}
		}
	}
	if unknown != "" || ds.HasError() {
		return a, unknown
	}
	a = Access{
		Key: sshhost.Key{PEM: []byte(m.PrivateKey.ValueString()), File: m.PrivateKeyFile.ValueString(),
			AgentSocket: m.AgentSocket.ValueString(), Passphrase: m.Passphrase.ValueString()},
		KnownHosts: sshhost.KnownHosts(m.KnownHostsFile.ValueString(), m.Record.ValueBool()), Record: m.Record.ValueBool(),
	}
	if text := m.BootTimeout.ValueString(); text != "" {
		a.BootTimeout, _ = time.ParseDuration(text) // already validated
	}
	if !m.ProxyCommand.IsNull() {
		ds.Append(m.ProxyCommand.ElementsAs(ctx, &a.Proxy, false)...)
		if err := a.Proxy.Check(); err != nil {
			p := problem.Error{What: "Invalid proxy command", Why: "ssh.proxy_command: " + err.Error(),
				Next: "Name an installed program first, and each argument as a separate element. This step changed nothing."}
			ds.AddAttributeError(path.Root("ssh").AtName("proxy_command"), p.What, problem.Detail(p))
		}
	}
	var jump []jumpModel
	if !m.Jump.IsNull() {
		ds.Append(m.Jump.ElementsAs(ctx, &jump, false)...)
	}
	for _, j := range jump {
		e := sshhost.Endpoint{User: j.User, Address: j.Address, Key: a.Key, HostKey: sshhost.HostKey{Given: j.HostKeys}}
		if j.Port != nil {
			e.Port = int(*j.Port)
		}
		if j.PrivateKeyFile != nil {
			e.Key = sshhost.Key{File: *j.PrivateKeyFile, Passphrase: a.Key.Passphrase}
		}
		if len(j.HostKeys) == 0 {
			e.HostKey = sshhost.HostKey{Files: a.KnownHosts, Record: a.Record}
		}
		a.Jump = append(a.Jump, e)
	}
	return a, ""
}

// opener returns env.Env.SSH for this configuration.
func (p *holdfast) opener(a Access, keys *sshhost.PinStore, unknown string) func(map[string]spec.Machine) (platform.Platform, error) {
	if a.Record { // otherwise no key is trusted on first use, and the operator's files decide
		a.PinStore = keys
	}
	return func(machines map[string]spec.Machine) (platform.Platform, error) {
		if unknown != "" {
			return nil, fmt.Errorf("%w: %s of the provider depends on a resource that does not exist yet", env.ErrUnknown, unknown)
		}
		return p.ssh(a, machines)
	}
}
