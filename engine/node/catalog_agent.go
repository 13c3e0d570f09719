// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/checks"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// openServices starts what clients registered with this node.
func (n *Node) openServices() (err error) {
	n.services, err = checks.Open(checks.Config{
		Node: n.cfg.Node, Dir: filepath.Join(n.cfg.Stores[0].Path, checks.DirName), Catalog: nodeCatalog{n}, Logger: n.log.Named("services"),
		Generation: func(context.Context) (uint64, error) {
			node, _ := n.partitions["default"].machine.Catalog().Node(n.cfg.Node)
			return node.CreateIndex, nil
		},
	})
	return err
}

// nodeCatalog implements checks.Catalog.
type nodeCatalog struct{ n *Node }

// Register writes nothing into the log that would change nothing.
func (c nodeCatalog) Register(ctx context.Context, r api.CatalogRegistration) error {
	r.Datacenter = c.n.cfg.datacenter()
	cmd, err := kv.Register(&r)
	if err != nil || !c.n.partitions["default"].machine.Changes(&cmd) {
		return err
	}
	return c.n.changeCatalog(ctx, &cmd)
}

func (c nodeCatalog) Deregister(ctx context.Context, d api.CatalogDeregistration) error {
	return c.n.Deregister(ctx, d)
}

var errNodeUnregistered = errors.New("the leader has not registered this node yet")

// Known leaves out what the leader writes.
func (c nodeCatalog) Known(ctx context.Context) (services, ids []string, err error) {
	p := c.n.partitions["default"]
	if err := contract.CheckLevel(p.machine, kv.OpCatalog); err != nil {
		return nil, nil, err
	}
	all, _, err := c.n.Catalog(ctx, "default", contract.Default)
	if err != nil {
		return nil, nil, err
	}
	if _, ok := all.Node(c.n.cfg.Node); !ok {
		return nil, nil, errNodeUnregistered
	}
	for _, s := range all.ServicesOf(c.n.cfg.Node) {
		if s.ID != contract.ServersName {
			services = append(services, s.ID)
		}
	}
	for _, h := range all.ChecksOf(c.n.cfg.Node) {
		if h.CheckID != contract.SerfHealth && h.ServiceID != contract.ServersName {
			ids = append(ids, h.CheckID)
		}
	}
	return services, ids, nil
}
