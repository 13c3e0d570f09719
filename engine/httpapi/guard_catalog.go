// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/checks"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Catalog is the catalog for who asks.
func (g *guard) Catalog(ctx context.Context, partition string, c Consistency) (acl.View, Meta, error) {
	if g.cataloger == nil {
		return acl.View{}, Meta{}, errNoCatalog
	}
	id, err := g.identity(ctx, c)
	if err != nil {
		return acl.View{}, Meta{}, err
	}
	all, m, err := g.cataloger.Catalog(ctx, partition, c)
	return acl.View{All: all, ID: id, Hidden: func() { hide(ctx) }}, m, err
}

// mayCatalog tells whether an operation on the catalog may be done. A service is its name's; of its ID the state knows that.
func mayCatalog(id *acl.Identity, state kv.Catalog, about *kv.About, access acl.Access) error {
	service := func(of string) string {
		for _, s := range state.ServicesOf(about.Node) {
			if checks.SameID(s.ID, of) {
				return s.Service
			}
		}
		return ""
	}
	owner := func(name string) error { // who has the service, or the node where there is none
		if name == "" {
			return id.Check(acl.Node, about.Node, access)
		}
		return id.Check(acl.Service, name, access)
	}
	switch about.Table {
	case kv.VerbSetNode:
		was, found := state.Node(about.Node) // it also finds a node by its ID
		next, writes := about.Next.(api.Node)
		if writes && found && checks.SameID(was.Node, about.Node) && (about.IfNew || sameNode(was, next)) {
			return nil // it changes nothing
		}
		if other, taken := nodeWithID(state, next.ID); taken { // the registration deletes that node
			if err := id.Check(acl.Node, other.Node, access); err != nil {
				return err
			}
		}
		return id.Check(acl.Node, about.Node, access)
	case kv.VerbSetService:
		if next, ok := about.Next.(api.NodeService); ok {
			if err := id.Check(acl.Service, next.Service, access); err != nil {
				return err
			}
		}
		if was := service(about.ID); was != "" {
			return id.Check(acl.Service, was, access)
		}
		return nil
	}
	if next, ok := about.Next.(api.HealthCheck); ok {
		if err := owner(service(next.ServiceID)); err != nil {
			return err
		}
		if checks.SameID(about.ID, contract.SerfHealth) { // the node's sessions depend on it, even while it is missing
			if err := owner(""); err != nil {
				return err
			}
		}
	}
	for _, was := range state.ChecksOf(about.Node) {
		if checks.SameID(was.CheckID, about.ID) {
			return owner(was.ServiceName)
		}
	}
	return nil
}

func nodeWithID(state kv.Catalog, id string) (api.Node, bool) {
	if id == "" {
		return api.Node{}, false
	}
	if n, found := state.Node(id); !found || checks.SameID(n.ID, id) {
		return n, found
	}
	for _, n := range state.Nodes() { // another node has the ID as its name
		if checks.SameID(n.ID, id) {
			return n, true
		}
	}
	return api.Node{}, false
}

func sameNode(a, b api.Node) bool {
	same := a.ID == b.ID && checks.SameID(a.Node, b.Node) && a.Address == b.Address && len(a.Meta) == len(b.Meta) && len(a.TaggedAddresses) == len(b.TaggedAddresses)
	for k, v := range a.Meta {
		same = same && b.Meta[k] == v
	}
	for k, v := range a.TaggedAddresses {
		same = same && b.TaggedAddresses[k] == v
	}
	return same
}
