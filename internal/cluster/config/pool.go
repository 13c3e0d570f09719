// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/claim"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Defaults of a pool.
const (
	PoolBatchSize   = 5
	PoolNodeTimeout = "15m"
	PoolMachineType = "e2-small"
)

// Pool is the configuration of a pool of client nodes. It sets only those attributes of Document that apply to a client
// node, and Name is that of the pool.
type Pool struct {
	Document

	ClusterLocation string            `tfsdk:"location"`
	ClusterID       string            `tfsdk:"cluster_id"`
	SecretsVersion  string            `tfsdk:"provision_secrets_version"`
	Sums            map[string]string `tfsdk:"provision_sha256"`
	ClaimTime       string            `tfsdk:"claim_time"`
	BatchSize       int               `tfsdk:"batch_size"`
	MaxFailures     int               `tfsdk:"max_failures"`
	NodeTimeout     string            `tfsdk:"node_timeout"`
}

// NewPool returns a configuration with all defaults set.
func NewPool() Pool {
	return Pool{Document: Document{Cluster: New()}, BatchSize: PoolBatchSize, NodeTimeout: PoolNodeTimeout}
}

// asCluster returns the pool as a cluster of client nodes. directory is used unless the pool has machines.
func (p Pool) asCluster(directory string) Cluster {
	c := p.Cluster
	c.DeletionProtection = false
	c.Rollout = &Rollout{KeepLevel: true}
	c.Nodes = map[string]Node{}
	for name, n := range p.Nodes {
		n.Server = new(false)
		n.Voter = false
		c.Nodes[name] = n
	}
	c.NodeMeta = map[string]string{platform.PoolKey: p.Name, platform.ClaimKey: ""} // they count toward the limit of pairs; NodeSpec completes them
	maps.Copy(c.NodeMeta, p.NodeMeta)
	if c.SSH == nil && c.GCE == nil {
		c.Local = &Local{Directory: directory}
	}
	return c
}

// cloudIn returns the pool's "gce" with the defaults that need no observation of the cluster.
func (p Pool) cloudIn(project string) *GCE {
	var g GCE
	g.SetDefaults()
	if p.GCE != nil {
		g = *p.GCE
	}
	g.Project = cmp.Or(g.Project, project)
	g.MachineType = cmp.Or(g.MachineType, new(PoolMachineType))
	return &g
}

// Spec converts a valid configuration to a spec, which still lacks what plan.Parent.Complete adds.
func (p Pool) Spec() (spec.Cluster, error) {
	at, err := spec.ParseLocation(p.ClusterLocation)
	if err != nil {
		return spec.Cluster{}, err
	}
	timeout, err := time.ParseDuration(p.NodeTimeout)
	if err != nil {
		return spec.Cluster{}, err
	}
	if at.Project != "" {
		p.GCE = p.cloudIn(at.Project)
	}
	c := p.asCluster(at.Directory)
	c.Name = at.Cluster
	d, err := c.Spec()
	d.Provision = steps.WithSums(d.Provision, p.Sums)
	d.Pool = &spec.Pool{Name: p.Name, Claim: claim.Parse(p.ClaimTime), BatchSize: p.BatchSize, MaxFailures: p.MaxFailures, NodeTimeout: timeout}
	d.Pool.SetsFirewall = p.GCE != nil && p.GCE.ManageFirewall != nil
	return d, err
}

// ValidatePool is Validate for a pool.
func ValidatePool(p Pool, source Source) (errs, warnings []problem.Error) {
	v := &validator{Document: p.Document, Source: source, pool: &spec.Pool{}}
	v.Set = maps.Clone(source.Set)
	v.Unknown = append(slices.Clone(v.Unknown), "settings") // they are the cluster's
	if !v.Set[onSSH] && !v.Set[onGCE] {                     // the location decides
		at, err := spec.ParseLocation(p.ClusterLocation)
		switch {
		case err != nil:
			v.Unknown = append(v.Unknown, "gce")
		case at.Project != "":
			p.GCE = p.cloudIn(at.Project)
			v.Set[onGCE] = true
		}
	}
	v.Cluster = p.asCluster("/")
	v.Set[onLocal] = !v.Set[onSSH] && !v.Set[onGCE]
	if !v.Set[onLocal] {
		v.Local = nil
	}
	v.checkPool(p)
	v.checkPoolPlatform(p)
	return v.run()
}

// checkPool checks the attributes that a cluster does not have, or restricts less.
func (v *validator) checkPool(p Pool) {
	const what = "Invalid value"
	if len(p.Nodes) == 0 && v.known("nodes.#") {
		v.refuse("nodes", "The pool has no nodes", "nodes is empty", "Define at least one node, or remove the pool.")
	}
	if p.BatchSize < 1 {
		v.refuse("batch_size", what, fmt.Sprintf("batch_size = %d: no node could be changed", p.BatchSize), "Use 1 or more.")
	}
	if p.MaxFailures < 0 {
		v.refuse("max_failures", what, fmt.Sprintf("max_failures = %d: it is negative", p.MaxFailures), "Use 0 or more.")
	}
	if d, err := time.ParseDuration(p.NodeTimeout); err != nil || d <= 0 {
		v.refuse("node_timeout", what, fmt.Sprintf("node_timeout = %q: it is not a positive duration", p.NodeTimeout), "Write a number and a unit, such as 15m.")
	}
	for _, key := range []string{platform.PoolKey, platform.ClaimKey} {
		if _, set := p.NodeMeta[key]; set {
			v.refuse("node_meta", what, "node_meta sets "+key+", which marks the nodes of the pool", "Remove that key.")
		}
	}
	if p.ClusterID == "" && v.known("cluster_id") {
		v.refuse("cluster_id", what, "cluster_id is empty", "Write holdfast_cluster.NAME.id.")
	}
}

// checkPoolPlatform refuses a pool that is not on the platform of its cluster.
func (v *validator) checkPoolPlatform(p Pool) {
	at, err := spec.ParseLocation(p.ClusterLocation)
	if err != nil || !v.known("ssh.#", "gce.project") { // the schema reports an invalid location
		return
	}
	const what = "The pool is not on the platform of its cluster"
	switch {
	case at.Project != "" && (p.SSH != nil || at.Project != p.cloudIn(at.Project).Project):
		v.refuse("gce", what, "location is in the project "+at.Project, "Remove gce.project and ssh.")
	case at.Machines != nil && p.SSH == nil:
		v.refuse("ssh", what, "location is "+where[onSSH], "Set ssh, and the address of each node.")
	case !at.Remote() && !v.Set[onLocal]:
		v.refuse("location", what, "location is "+where[onLocal], "Remove ssh and gce.")
	}
}
