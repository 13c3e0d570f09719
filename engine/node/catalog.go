// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

var _ httpapi.Cataloger = (*Node)(nil)

// Register writes a node, and what the registration says of its service and checks, into the catalog, all of it or nothing.
// It returns once that is durable on a majority. What is there already takes no step of an index, and wakes nobody.
// Any node may be asked, in whose datacenter it is done.
func (n *Node) Register(ctx context.Context, r api.CatalogRegistration) error {
	r.Datacenter = n.cfg.datacenter()
	cmd, err := kv.Register(&r)
	if err != nil {
		return err
	}
	return n.changeCatalog(ctx, &cmd)
}

// Deregister removes a service with its checks, a check, or a whole node with its services, checks and sessions. What is not
// there is no error.
func (n *Node) Deregister(ctx context.Context, d api.CatalogDeregistration) error {
	cmd, err := kv.Deregister(&d)
	if err != nil {
		return err
	}
	return n.changeCatalog(ctx, &cmd)
}

// NodeHealth is a node of the catalog with its own checks, and those of its services.
type NodeHealth struct {
	api.Node
	Checks []api.HealthCheck
}

// NodesHealth are all nodes of the catalog, as this node has applied them.
func (n *Node) NodesHealth() []NodeHealth {
	c := n.partitions["default"].machine.Catalog()
	var all []NodeHealth
	for _, one := range c.Nodes() {
		all = append(all, NodeHealth{one, c.ChecksOf(one.Node)})
	}
	return all
}

func (cfg *Config) datacenter() string { return strings.ToLower(cmp.Or(cfg.Datacenter, "dc1")) }

func (n *Node) changeCatalog(ctx context.Context, cmd *kv.Command) error {
	res, err := n.Apply(ctx, "default", *cmd)
	if err == nil {
		err = res.Refused()
	}
	if err != nil {
		return fmt.Errorf("changing the catalog: %w", err)
	}
	return nil
}

// Catalog implements httpapi.Cataloger. The leader says how new its catalog is, and this node answers from its own memory
// once it has that: so an answer of any size is read where it is asked for.
func (n *Node) Catalog(ctx context.Context, partition string, c contract.Consistency) (kv.Catalog, contract.Meta, error) {
	p, err := n.serving(ctx, partition, c)
	if err != nil {
		return kv.Catalog{}, contract.Meta{}, err
	}
	if err := n.requireLevel(ctx, p, kv.OpCatalog, c); errors.Is(err, contract.ErrLevel) {
		all, meta, err := n.Members(ctx, partition, c)
		if err != nil || p.running.Load() == nil {
			return kv.New().Catalog(), meta, err
		}
		return p.registrar.before(all.Servers).Catalog(), meta, nil
	} else if err != nil {
		return kv.Catalog{}, contract.Meta{}, err
	}
	if meta, ok := p.here(c); ok {
		return p.machine.Catalog(), meta, nil
	}
	err = n.freshenCatalog(ctx, p, c)
	return p.machine.Catalog(), contract.LeaderMeta(p.machine.Index()), err
}

// freshenCatalog waits until this node has every change of the catalog that was acknowledged before the call.
func (n *Node) freshenCatalog(ctx context.Context, p *partition, c contract.Consistency) error {
	q := kv.Query{Kind: kv.QueryCatalog}
	last, _, err := n.Read(ctx, p.name, q, c)
	if err != nil || last.Index <= 1 { // 1 stands for nothing
		return err
	}
	bound, cancel := context.WithTimeout(ctx, n.cfg.RetryWindow)
	defer cancel()
	for p.machine.Catalog().Index(q) < last.Index { // who waits may be woken by less
		if _, err := p.machine.Wait(bound, q, last.Index-1); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			if p.view.Load().addr == "" {
				return contract.ErrNoLeader
			}
			return fmt.Errorf("%w: it lacks the latest changes of the catalog: retry, or use another node", contract.ErrNotReady)
		}
	}
	return nil
}
