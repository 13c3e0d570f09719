// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/ownership"
)

// Adoptions are the objects that resources have created or adopted during this apply. Their former resources must not delete
// them. See package ownership.
type Adoptions struct {
	objects  sync.Map
	clusters sync.Map // by ID
	locks    sync.Map // a queue for each cluster and kind of object
	ids      sync.Map // a function that returns the result of Resolve, by route
	plans    ownership.Ledger
	warned   atomic.Bool // the plan has warned that it may adopt objects
	applying atomic.Bool // an object was taken, so this process serves an apply
}

// Add records that a resource has taken an object. It reports false if another resource has already done so.
func (a *Adoptions) Add(o ownership.Object) bool {
	a.applying.Store(true)
	_, taken := a.objects.LoadOrStore(o, true)
	return !taken
}

// Has reports whether a resource has taken the object.
func (a *Adoptions) Has(o ownership.Object) bool {
	_, ok := a.objects.Load(o)
	return ok
}

// ErrNotAttempted is returned by Exclusively instead of calling its function.
var ErrNotAttempted = errors.New("no request was sent, because the one before it to the same cluster timed out")

// queue orders the calls of Exclusively.
type queue struct {
	lock     chan struct{} // has an element while a call runs
	timeouts atomic.Uint64 // how many calls have timed out
}

// Exclusively calls fn while no other call for that kind of object in that cluster runs. It is for objects without a
// check-and-set, which could otherwise be deleted while they are being adopted. If fn times out, the calls that are waiting
// fail with ErrNotAttempted, so that their timeouts do not add up.
func (a *Adoptions) Exclusively(ctx context.Context, clusterID, kind string, fn func() error) error {
	stored, _ := a.locks.LoadOrStore(ownership.Object{ClusterID: clusterID, Kind: kind}, &queue{lock: make(chan struct{}, 1)})
	q, _ := stored.(*queue)
	before := q.timeouts.Load()
	select {
	case q.lock <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-q.lock }()
	if q.timeouts.Load() != before {
		return ErrNotAttempted
	}
	err := fn()
	if errors.Is(err, context.DeadlineExceeded) {
		q.timeouts.Add(1)
	}
	return err
}

// MarkStateLost records that this apply has adopted a cluster.
func (a *Adoptions) MarkStateLost(clusterID string) { a.clusters.Store(clusterID, true) }

// StateLost reports whether this apply has adopted a cluster, whose objects then have no former resources.
func (a *Adoptions) StateLost(clusterID string) bool {
	_, ok := a.clusters.Load(clusterID)
	return ok
}

// Restored returns what a cluster has from its initial restore, or nil. New resources may overwrite those objects.
func Restored(ctx context.Context, c *api.Client) (*api.Restored, error) {
	setup, err := c.Setup(ctx)
	return setup.Restored, err
}
