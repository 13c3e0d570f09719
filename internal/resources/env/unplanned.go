// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Unplanned has the clusters that Terraform has read from the state, but has not passed to a plan yet. A tainted cluster stays
// here, because Terraform plans it as if it were new. That is the only way to tell its replacement from a creation.
type Unplanned struct {
	mu       sync.Mutex
	clusters map[string]*unplanned // by ID
}

// StoredCluster is a cluster in the state.
type StoredCluster struct {
	ID, Name, Location string
	Protected          bool
}

type unplanned struct {
	StoredCluster

	removed chan struct{}
}

// planDelay bounds the time between the refresh of a resource and its plan, which Terraform requests at once.
const planDelay = 5 * time.Second

// Add records a cluster.
func (u *Unplanned) Add(c StoredCluster) {
	u.Remove(c.ID)
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.clusters == nil {
		u.clusters = map[string]*unplanned{}
	}
	u.clusters[c.ID] = &unplanned{StoredCluster: c, removed: make(chan struct{})}
}

// Remove forgets a cluster, because Terraform has passed its state to the provider.
func (u *Unplanned) Remove(id string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if c := u.clusters[id]; c != nil {
		close(c.removed)
		delete(u.clusters, id)
	}
}

// Replaced returns the cluster that a new one replaces, or nil. That is the one at its location. If anywhere is set, it is
// also one of the same name whose own plan does not follow.
func (u *Unplanned) Replaced(ctx context.Context, name, location string, anywhere bool) *StoredCluster {
	var namesakes []*unplanned
	u.mu.Lock()
	for _, c := range u.clusters {
		if c.Location == location || anywhere && c.Name == name {
			namesakes = append(namesakes, c)
		}
	}
	u.mu.Unlock()
	if i := slices.IndexFunc(namesakes, func(c *unplanned) bool { return c.Location == location }); i >= 0 {
		return &namesakes[i].StoredCluster
	}
	for _, c := range namesakes {
		select {
		case <-c.removed:
		case <-ctx.Done():
			return nil
		case <-time.After(planDelay):
			return &c.StoredCluster
		}
	}
	return nil
}
