// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// awaitLevel waits until a node has applied the level.
func (c *Cluster) awaitLevel(name string, want uint64) {
	c.tb.Helper()
	Eventually(c.tb, fmt.Sprintf("%s to reach level %d", name, want), func() error {
		l, err := c.Node(name).Level(c.tb.Context(), "default")
		if err == nil && l.Level != want {
			err = fmt.Errorf("level %d", l.Level)
		}
		return err
	})
}

// A new cluster starts at the latest level that all servers support. The first write has index 2, so that it wakes
// blocking queries that wait on index 1.
func TestNewLevel(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{})
		if got := c.Put("b", "k", "v").Index; got != 2 {
			t.Errorf("the first write has index %d", got)
		}
		for _, name := range c.Names() {
			c.awaitLevel(name, kv.LatestLevel())
		}
	})
}

// Two servers that bootstrap without the third do not know which levels it supports. Their leader raises the level before it
// serves, without waiting for that server.
func TestLateServerCostsNoLevel(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Unused: true, Absent: "c"})
		c.apply(c.Follower("default"), kv.NewSession(&kv.Session{ID: "11111111-2222-3333-4444-555555555555"}))
		c.awaitLevel("a", formatlevel.Floor)
		c.Start("c")
		c.awaitKVHistory() // a default of new clusters
		c.awaitLevel("c", formatlevel.Floor)
		c.awaitEqualHashes()
	})
}
