// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

type (
	// Definitions are the services, checks and node metadata in a node's configuration files.
	Definitions = servicedef.Definitions
	// ScriptChecks selects which script checks a node runs.
	ScriptChecks = servicedef.Scripts
)

// The values of ScriptChecks.
const (
	ScriptsOff = servicedef.ScriptsOff
	// ScriptsLocal runs those in Definitions.
	ScriptsLocal = servicedef.ScriptsLocal
	// ScriptsAll also accepts them over HTTP, from a token with node:write while ACLs deny by default.
	ScriptsAll = servicedef.ScriptsAll
)

func (c *Config) validateDefinitions() error {
	if err := c.Definitions.Validate(c.ScriptChecks); err != nil {
		return fmt.Errorf("%w: %w", ErrConfig, err)
	}
	return nil
}

// localState returns the part of a server's localstate.Config that does not depend on its cluster. No check takes a descriptor
// until started is closed.
func (c *Config) localState(front *frontend.Frontend, started <-chan struct{}) localstate.Config {
	dir := filepath.Join(c.Stores[0].Path, localstate.DirName)
	return localstate.Config{
		Node: c.Node, Dir: dir, FS: c.Disks.FS(dir), Logger: c.Logger.Named("services"),
		Tokens: c.Restrictions.ACL, Ledger: front.Budget(), Started: started,
		Definitions: c.Definitions, Scripts: c.ScriptChecks, TTLOnly: c.TTLChecksOnly, NodeTLS: c.checkTLS(),
	}
}

// openServices starts the services and checks of this node.
func (n *Node) openServices(clock *stores.Deadline, started <-chan struct{}) (err error) {
	cfg, p := &n.cfg, n.partitions[0]
	local := catalog.Local{Replica: p, Node: cfg.Node, Datacenter: cfg.datacenter(), Authorize: n.access.AuthorizeNode}
	o := cfg.localState(n.front, started)
	o.Catalog, o.Generation, o.Lookup = local, local.Generation, local.Lookup
	o.HasLeader = func() bool { return p.LeaderInfo().Addr != "" }
	o.ResolveCurrent = n.resolveCurrent
	o.ACLs, o.RefusesLinkLocal, o.Progress = n.access, n.refusesLinkLocal, clock.Progress
	if side := p.Log().SideDir(); side != "" {
		o.SideFile, o.SideFS = filepath.Join(side, localstate.SideFileName), cfg.Disks.FS(side)
	}
	n.services, err = localstate.Open(o)
	if err != nil {
		return err
	}
	n.front.MeasureChecks(n.services, func() kv.Catalog { return p.State().Catalog() })
	return nil
}

// resolveCurrent implements localstate.Config.ResolveCurrent.
func (n *Node) resolveCurrent(ctx context.Context, secret string) (*acl.Identity, error) {
	if !n.partitions[0].Status().CaughtUp {
		return nil, fmt.Errorf("%w: it has not caught up with its cluster", contract.ErrNotReady)
	}
	if err := n.setup.Err(); err != nil { // the setup may yet enable ACLs
		return nil, err
	}
	return n.access.ResolveToken(ctx, secret)
}

// refusesLinkLocal implements localstate.Config.RefusesLinkLocal.
func (n *Node) refusesLinkLocal(ctx context.Context) (bool, error) {
	p := n.partitions[0]
	if err := p.Readable(ctx); err != nil {
		return false, err
	}
	return p.State().Settings().Enabled(settings.RefuseLinkLocal), nil
}

// SetDefinitions replaces Config.Definitions. Checks keep their status. Invalid definitions change nothing.
func (n *Node) SetDefinitions(ctx context.Context, d Definitions) error {
	return n.services.SetDefinitions(ctx, d)
}

// Register atomically writes a node, with the registration's service and checks, to the catalog of this node's datacenter.
// It works on any server, and returns once the change is durable on a majority. Unchanged data advances no index and wakes
// no blocking query.
func (n *Node) Register(ctx context.Context, r api.CatalogRegistration) error {
	r.Datacenter = n.cfg.datacenter()
	return catalog.Register(ctx, n.partitions[0], &r)
}

// Deregister removes a service with its checks, a check, or a node with its services, checks and sessions. Removing
// something that does not exist is not an error.
func (n *Node) Deregister(ctx context.Context, d api.CatalogDeregistration) error {
	cmd, err := kv.Deregister(&d)
	if err != nil {
		return err
	}
	return catalog.Apply(ctx, n.partitions[0], cmd)
}

// NodeHealth is a node of the catalog with its own checks, and those of its services.
type NodeHealth struct {
	api.Node
	Checks []api.HealthCheck
}

// NodesHealth returns all nodes of the catalog from the local state.
func (n *Node) NodesHealth() []NodeHealth {
	c := n.partitions[0].State().Catalog()
	var all []NodeHealth
	for _, one := range c.Nodes() {
		all = append(all, NodeHealth{one, c.ChecksOf(one.Node)})
	}
	return all
}
