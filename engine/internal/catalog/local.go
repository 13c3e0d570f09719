// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// ErrNodeUnregistered means that the catalog does not have the node yet.
var ErrNodeUnregistered = errors.New("the leader has not registered this node yet")

// Apply applies a change of the catalog, and returns a refusal as an error.
func Apply(ctx context.Context, r feature.Replica, cmd kv.Command) error {
	res, err := r.Apply(ctx, cmd)
	if err == nil {
		err = res.Refused()
	}
	if err != nil {
		return fmt.Errorf("changing the catalog: %w", err)
	}
	return nil
}

// Local is the catalog as the services of one server see it. It implements checks.Catalog.
type Local struct {
	Replica          feature.Replica // of the default partition
	Node, Datacenter string
}

// Generation implements checks.Config.Generation.
func (c Local) Generation(context.Context) (uint64, error) {
	node, _ := c.Replica.State().Catalog().Node(c.Node)
	return node.CreateIndex, nil
}

// Register implements checks.Catalog. It skips a registration that would change nothing.
func (c Local) Register(ctx context.Context, r api.CatalogRegistration) error {
	r.Datacenter = c.Datacenter
	cmd, err := kv.Register(&r)
	if err != nil || !c.Replica.State().Changes(&cmd) {
		return err
	}
	return Apply(ctx, c.Replica, cmd)
}

// Deregister implements checks.Catalog.
func (c Local) Deregister(ctx context.Context, d api.CatalogDeregistration) error {
	cmd, err := kv.Deregister(&d)
	if err != nil {
		return err
	}
	return Apply(ctx, c.Replica, cmd)
}

// Known implements checks.Catalog. It omits the service and checks that the leader registers.
func (c Local) Known(ctx context.Context) (services, ids []string, err error) {
	if err := contract.CheckLevel(c.Replica.State(), kv.OpCatalog); err != nil {
		return nil, nil, err
	}
	all, _, err := c.Replica.Catalog(ctx, contract.Default)
	if err != nil {
		return nil, nil, err
	}
	if _, ok := all.Node(c.Node); !ok {
		return nil, nil, ErrNodeUnregistered
	}
	for _, s := range all.ServicesOf(c.Node) {
		if s.ID != contract.ServersName {
			services = append(services, s.ID)
		}
	}
	for _, h := range all.ChecksOf(c.Node) {
		if h.CheckID != contract.SerfHealth && h.ServiceID != contract.ServersName {
			ids = append(ids, h.CheckID)
		}
	}
	return services, ids, nil
}
