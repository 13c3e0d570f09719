// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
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

// Register applies a registration.
func Register(ctx context.Context, replica feature.Replica, r *api.CatalogRegistration) error {
	cmd, err := kv.Register(r)
	if err != nil {
		return err
	}
	return Apply(ctx, replica, cmd)
}

// Local is the catalog as the services of one server see it. It implements localstate.Catalog.
type Local struct {
	Replica          feature.Replica // of the default partition
	Node, Datacenter string
	// Authorize checks the token of a write, as it does for a client node.
	Authorize func(ctx context.Context, node, token string, catalog kv.Catalog, ops []kv.TxnOp) error
}

// Generation implements localstate.Config.Generation.
func (c Local) Generation(context.Context) (uint64, error) {
	node, _ := c.Replica.State().Catalog().Node(c.Node)
	return node.CreateIndex, nil
}

// Register implements localstate.Catalog.
func (c Local) Register(ctx context.Context, r api.CatalogRegistration, token string) error {
	r.Datacenter = c.Datacenter
	cmd, err := kv.Register(&r)
	if err == nil {
		err = c.authorize(ctx, token, cmd)
	}
	if err != nil {
		return classify(err)
	}
	return classify(Apply(ctx, c.Replica, cmd))
}

// Deregister implements localstate.Catalog.
func (c Local) Deregister(ctx context.Context, d api.CatalogDeregistration, token string) error {
	cmd, err := kv.Deregister(&d)
	if errors.Is(err, kv.ErrInvalid) {
		return nil // the catalog cannot have such an entry
	}
	if err == nil {
		err = c.authorize(ctx, token, cmd)
	}
	if err != nil {
		return classify(err)
	}
	return classify(Apply(ctx, c.Replica, cmd))
}

func (c Local) authorize(ctx context.Context, token string, cmd kv.Command) error {
	ops, err := kv.TxnOps(cmd.Value)
	if err != nil {
		return err
	}
	all, _, err := c.Replica.Catalog(ctx, contract.Default)
	if err != nil {
		return err
	}
	return c.Authorize(ctx, c.Node, token, all, ops)
}

func classify(err error) error {
	if errors.Is(err, admission.ErrQuota) || errors.Is(err, kv.ErrInvalid) || acl.Refused(err) {
		return &localstate.Rejection{Err: err}
	}
	return err
}

// Own implements localstate.Catalog.
func (c Local) Own(ctx context.Context) (localstate.Listing, error) {
	all, _, err := c.Replica.Catalog(ctx, contract.Default)
	if err != nil {
		return localstate.Listing{}, err
	}
	return OwnEntries(list(all, c.Node))
}

// Lookup implements localstate.Config.Lookup.
func (c Local) Lookup(ctx context.Context, node string) (localstate.Listing, error) {
	if err := c.Replica.Readable(ctx); err != nil {
		return localstate.Listing{}, err
	}
	return list(c.Replica.State().Catalog(), node), nil
}

func list(all kv.Catalog, name string) localstate.Listing {
	node, ok := all.Node(name)
	if !ok {
		return localstate.Listing{}
	}
	return localstate.Listing{Node: node, Services: all.ServicesOf(node.Node), Checks: all.ChecksOf(node.Node)}
}

// OwnEntries removes the service and checks that the leader maintains from a node's listing. It returns
// ErrNodeUnregistered if they are missing.
func OwnEntries(l localstate.Listing) (localstate.Listing, error) {
	if _, ok := SerfHealth(l.Checks); !ok {
		return localstate.Listing{}, ErrNodeUnregistered
	}
	l.Services = slices.DeleteFunc(l.Services, func(s api.NodeService) bool { return s.ID == contract.ServersName })
	l.Checks = slices.DeleteFunc(l.Checks, func(h api.HealthCheck) bool {
		return h.CheckID == contract.SerfHealth || h.ServiceID == contract.ServersName
	})
	return l, nil
}
