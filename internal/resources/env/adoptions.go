// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Object identifies a key, policy, role or token. ClusterID is empty for a cluster that is reached through endpoints.
type Object struct{ ClusterID, Kind, Name string }

// Adoptions are the existing objects that resources have adopted during this apply. A resource with create_before_destroy
// can adopt the object of the instance that it replaces, which must then not delete it.
type Adoptions struct {
	objects  sync.Map
	clusters sync.Map // by ID
}

// Add records an adoption. It reports false if another resource has already adopted the object.
func (a *Adoptions) Add(o Object) bool {
	_, taken := a.objects.LoadOrStore(o, true)
	return !taken
}

// Has reports whether a resource has adopted the object.
func (a *Adoptions) Has(o Object) bool {
	_, ok := a.objects.Load(o)
	return ok
}

// KeyObject identifies a key.
func KeyObject(clusterID, partition, key string) Object {
	return Object{ClusterID: clusterID, Kind: "key in " + partition, Name: key}
}

// MarkStateLost records that this apply has adopted a cluster.
func (a *Adoptions) MarkStateLost(clusterID string) { a.clusters.Store(clusterID, true) }

// StateLost reports whether this apply has adopted a client's cluster. Only then is an object that equals a new resource presumed to be
// its own. Otherwise it may belong to another resource, and destroying either would delete it for both.
func (a *Adoptions) StateLost(ctx context.Context, c *api.Client) bool {
	for id := range a.clusters.Range {
		if node, err := c.Stores(ctx); err == nil && id == node.ClusterID { // after an error, the resource advises an import
			return true
		}
	}
	return false
}

// Adoptable returns nil if new resources may adopt nothing in a cluster. Otherwise they may adopt the objects that equal their
// configuration, and overwrite those that the result has.
func (a *Adoptions) Adoptable(ctx context.Context, c *api.Client) (*api.Restored, error) {
	setup, err := c.Setup(ctx)
	if err == nil && setup.Restored == nil && a.StateLost(ctx, c) {
		return new(api.Restored), nil
	}
	return setup.Restored, err
}
