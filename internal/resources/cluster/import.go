// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ImportState implements resource.ResourceWithImportState. It builds the whole state from the platform, the agents'
// specs and the engines' settings.
func (r *Resource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	id := req.ID
	if projectClusterRE.MatchString(id) && !strings.HasPrefix(id, "gce:") { // a project's ID may have a colon too
		id = "gce:" + id
	}
	if id == "" && req.Identity != nil {
		resp.Diagnostics.Append(req.Identity.GetAttribute(ctx, path.Root("location"), &id)...)
	}
	where, err := spec.ParseLocation(id)
	if err != nil {
		resp.Diagnostics.AddError("The cluster cannot be imported", err.Error())
		return
	}
	var f *importedCluster
	p, err := r.env.Open(where)
	if err == nil {
		f, err = find(ctx, p, where)
	}
	if err != nil {
		resp.Diagnostics.Append(diags.Error(problem.From("The cluster cannot be imported", err, "This step changed nothing.")))
		return
	}
	set := func(name string, v any) {
		resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root(name), v)...)
	}
	d := f.Cluster
	set("id", f.id)
	set("name", d.Name)
	set("location", where.Where(func(name string) bool { return !d.Nodes[name].Client }).String())
	switch {
	case where.Project != "":
		set("gce", f.gce)
	case where.Machines != nil:
		set("ssh", f.ssh)
	default:
		set("local", config.Local{Directory: where.Directory})
	}
	set("nodes", f.nodes)
	set("ports", config.Ports{Server: int64(d.Ports.Server), HTTP: int64(d.Ports.HTTP), HTTPS: new(int64(cmp.Or(d.Ports.HTTPS, 8501))), DNS: nonDefault(int64(d.Ports.DNS), 0)})
	resp.Diagnostics.Append(model.ImportOptions(ctx, d.Options, &resp.State)...)
	if len(d.HTTPHosts) > 0 {
		set("http_hosts", d.HTTPHosts)
	}
	if d.Backup != nil {
		set("backup", config.BackupOf(*d.Backup))
	}
	if t := d.TLS; t != nil && (len(t.Hosts) > 0 || t.Rotation != "" || d.CARotation != "") {
		set("tls", config.TLS{Hosts: t.Hosts, CertificateRotation: nonDefault(t.Rotation, ""), CARotation: nonDefault(d.CARotation, "")})
	}
	if len(d.Provision) > 0 {
		var done []steps.OnNode
		for _, s := range d.Provision {
			done = append(done, steps.Of(s))
		}
		set("provision", done)
	}
	var stores []config.Store
	for i, s := range d.Stores {
		stores = append(stores, config.Store{Disk: f.disk(i), FileSystem: s.FileSystem, Attrs: s.Attrs})
	}
	set("stores", stores)
	set("side_disk", f.side())
	set("raft_logstore", f.log)
	set("wal_failover", config.Failover{Mode: d.FailoverMode})
	set("log", config.LogOf(d.Log))
	set("server", config.Server{LeaveOnTerminate: d.ServerRules.LeaveOnTerminate, SkipLeaveOnInterrupt: !d.ServerRules.LeaveOnInterrupt, RejoinAfterLeave: d.ServerRules.RejoinAfterLeave})
	recorded, err := p.Ownership(ctx, f.id)
	if err != nil {
		resp.Diagnostics.Append(diags.Error(problem.From("The cluster cannot be imported", err, "This step changed nothing.")))
		return
	}
	protected := f.Cloud == nil || f.Cloud.DeletionProtection // Compute Engine machines also record the protection
	mine := ownership{Unconfigured: f.unconfigured}
	if recorded != nil {
		protected, mine.OwnerID = recorded.Protected, recorded.OwnerID
	}
	if recorded != nil || f.unconfigured {
		mine.save(ctx, resp.Private, &resp.Diagnostics)
	}
	set("deletion_protection", protected)
	set("effective", types.MapValueMust(model.EffectiveType.ElemType, nil))
	set("pending", []string{})
	set("endpoints", map[string]string{})
	set("ready_nodes", []string{})
	if d.Settings[restrictBootstrap] == "true" {
		delete(d.Settings, restrictBootstrap)
	}
	if len(d.Settings) > 0 {
		set("settings", d.Settings)
	}
	setIdentity(ctx, resp.Identity, where, &resp.Diagnostics)
}

// restrictBootstrap is set in every new cluster, also if its configuration omits it. In an imported state, it would
// appear as an ACL setting that the configuration removes.
const restrictBootstrap = "acl.restrict_bootstrap"

// importedCluster is the configuration that describes an existing cluster, reconstructed for an import.
type importedCluster struct {
	id string
	spec.Cluster
	log   agentapi.RaftLogStore  // the most common log configuration
	nodes map[string]config.Node // with only the per-node overrides
	ssh   config.SSH
	gce   config.GCE
	// unconfigured is set if only the disks were found, so that the settings are the defaults.
	unconfigured bool
}

// find reconstructs the configuration of the cluster on a platform. At least one agent with a spec must respond,
// unless all machines were replaced.
func find(ctx context.Context, p platform.Platform, where spec.Location) (*importedCluster, error) {
	name, id, ok, err := run.Find(ctx, p, spec.Cluster{})
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, &problem.Error{What: "There is no cluster to import", Why: where.String() + " holds no cluster", Next: "Specify the location of a cluster: " + spec.LocationForm + ". To create one there, run terraform apply."}
	}
	machines, err := p.Observe(ctx)
	if err != nil {
		return nil, err
	}
	nodes := observe.Agents(ctx, p, slices.Sorted(maps.Keys(machines)))
	f := &importedCluster{id: id}
	if f.Cluster, err = plan.Describe(name, machines, nodes); err != nil {
		if f = importDisks(ctx, p, where, name, id, machines); f != nil {
			return f, nil
		}
		return nil, err
	}
	f.log = plan.MostCommon(f.logs())
	f.nodes = f.objects()
	where = withClients(where, nodes)
	if p := f.checkAllServersListed(where); p != nil {
		return nil, p
	}
	if at, ok := p.(*gce.Platform); ok {
		if err := f.onCloud(ctx, at, where); err != nil {
			return nil, err
		}
	}
	f.setLocation(where)
	if f.Settings, err = nodes.Settings(ctx, p); err != nil && !errors.Is(err, observe.ErrNoEngine) {
		return nil, err
	}
	return f, nil
}

// withClients adds the client nodes that an SSH location omits. They get their cluster address, and a server's user and port.
func withClients(where spec.Location, nodes observe.Nodes) spec.Location {
	where.Machines = maps.Clone(where.Machines)
	for _, name := range nodes.Names() {
		server, overSSH := where.Machines[name]
		s := nodes[name].Status.Spec
		if !overSSH || s == nil || s.IsClient() {
			continue
		}
		for _, c := range s.Clients {
			if _, listed := where.Machines[c.Name]; !listed {
				host, _, _ := net.SplitHostPort(c.Address) // the agent has validated it
				where.Machines[c.Name] = spec.Machine{User: server.User, Port: server.Port, Address: host}
			}
		}
	}
	return where
}

// logs returns the log store configuration of each server.
func (f *importedCluster) logs() map[string]agentapi.RaftLogStore {
	all := map[string]agentapi.RaftLogStore{}
	for name, n := range f.Nodes {
		if !n.Client {
			all[name] = n.LogStore
		}
	}
	return all
}

// objects returns the "nodes" attribute, with only the values that differ from the cluster's.
func (f *importedCluster) objects() map[string]config.Node {
	all := map[string]config.Node{}
	for name, node := range f.Nodes {
		if node.Client {
			all[name] = config.Node{Server: new(false)}
			continue
		}
		o := config.Node{Voter: node.Voter, Locality: nonDefault(node.Locality, ""), RaftLogStore: config.LogStoreOf(node.LogStore, f.log), SideDisk: config.DeviceOf(node.SideDisk)}
		for i, d := range node.Stores {
			device := config.DeviceOf(d)
			if device == nil {
				continue
			}
			for len(o.Stores) < i { // pad for earlier stores without overrides
				o.Stores = append(o.Stores, config.Device{})
			}
			o.Stores = append(o.Stores, *device)
		}
		all[name] = o
	}
	return all
}

// checkAllServersListed returns an error if an SSH location omits the machine of a server. A later plan could not add a server that
// is missing from the imported state.
func (f *importedCluster) checkAllServersListed(where spec.Location) *problem.Error {
	var names []string
	for name := range f.nodes {
		if _, ok := where.Machines[name]; !ok && where.Machines != nil {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return &problem.Error{What: "The location lists only part of the cluster",
		Why:  fmt.Sprintf("%s is a server of the cluster, but %s does not include its address", strings.Join(names, ", "), where),
		Next: "List the machines of all servers, including unreachable ones: " + spec.LocationForm + "."}
}

// setLocation sets the location. The most common user and port go into "ssh", and other values become per-node overrides.
func (f *importedCluster) setLocation(where spec.Location) {
	f.Location = where
	if where.Machines == nil {
		return
	}
	users, ports := map[string]string{}, map[string]int{}
	for name, m := range where.Machines {
		users[name], ports[name] = m.User, m.Port
	}
	user, port := plan.MostCommon(users), plan.MostCommon(ports)
	f.ssh = config.SSH{User: &user, Port: int64(port)}
	for name, m := range where.Machines {
		n, ok := f.nodes[name]
		if !ok {
			continue // not a node of the cluster; the plan reports it
		}
		n.Address, n.ClusterAddress = &m.Address, nonDefault(m.Cluster(), m.Address)
		n.User, n.Port, n.HostKeys = nonDefault(m.User, user), nonDefault(int64(m.Port), int64(port)), m.HostKeys
		n.InstanceID = nonDefault(m.InstanceID, "")
		f.nodes[name] = n
	}
}

// nonDefault returns a pointer to value if it differs from base, and nil otherwise.
func nonDefault[T comparable](value, base T) *T {
	if value == base {
		return nil
	}
	return &value
}
