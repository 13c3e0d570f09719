// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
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

// The level is not raised while a server is unresponsive, because that server may run an older version that cannot read
// newer formats.
func TestRaiseLevel(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Unused: true, Absent: "c"}) // Unused lets a and b bootstrap without c
		c.Put("a", "k", "v")
		c.awaitLevel("a", kv.FirstLevel)
		follower := c.Follower("default")
		err := c.Node(follower).RaiseLevel(t.Context(), "default")
		if !errors.Is(err, node.ErrRefused) || !strings.Contains(err.Error(), "c does not respond") {
			t.Errorf("raising the level with an unresponsive server: %v", err)
		}
		if l, err := c.Node(follower).Level(t.Context(), "default"); err != nil || l.Level != kv.FirstLevel || l.Known != 0 || l.Servers["a"] != kv.LatestLevel() {
			t.Errorf("%+v, %v", l, err)
		}
		c.Start("c")
		Eventually(t, "the level to be raised through a follower", func() error { return c.Node(follower).RaiseLevel(t.Context(), "default") })
		for _, name := range c.Names() {
			c.awaitLevel(name, kv.LatestLevel())
		}
		if err := c.Node("a").RaiseLevel(t.Context(), "default"); err != nil {
			t.Errorf("raising the level again: %v", err)
		}
		c.Stop("b") // the level is in its log
		c.Start("b")
		c.awaitLevel("b", kv.LatestLevel())
	})
}
