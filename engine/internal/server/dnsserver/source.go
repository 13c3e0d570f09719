// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"context"
	"errors"
	"net/netip"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// ErrNoDatacenter means that a datacenter is not configured.
var ErrNoDatacenter = errors.New("no such datacenter")

// A Source provides the catalogs of the datacenters, as the node's DNS token sees them.
type Source interface {
	// Catalog returns the catalog of a datacenter, or of this node's if the name is empty. It serves one query.
	Catalog(ctx context.Context, datacenter string, f Freshness) (Catalog, error)
}

// A Catalog is the catalog of one datacenter. Names are case-insensitive.
type Catalog interface {
	// Node returns a node; ok is false if there is none.
	Node(ctx context.Context, name string) (node api.Node, ok bool, err error)
	Nodes(ctx context.Context) ([]api.Node, error)
	// Service returns all instances of a service, with their checks and those of their nodes.
	Service(ctx context.Context, name string) ([]api.ServiceEntry, error)
	// ServicesAt returns the names of the services that have an instance with this address of its own.
	ServicesAt(ctx context.Context, address netip.Addr) ([]string, error)
	// Query executes a prepared query for this node; ok is false if none matches the name.
	Query(ctx context.Context, name string) (result api.QueryResult, ok bool, err error)
}
