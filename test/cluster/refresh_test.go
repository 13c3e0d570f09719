// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// Only one of five servers has bootstrap_expect, and it dies. The test fails if the others do not learn its number.
func TestExpectOutlivesItsServer(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Servers: 5, Configure: func(cfg *node.Config) {
			cfg.FindServers = true
			cfg.Timing.DemoteAfter = time.Second
			if cfg.Node == "a" {
				cfg.BootstrapExpect = 4
			}
		}})
		c.Put("a", "k", "v")
		time.Sleep(3 * time.Second) // the servers describe themselves to the leader
		c.Kill("a")
		Eventually(t, "the demotion of a", func() error {
			if voters := c.voters("b"); voters != "b c d e" {
				return errors.New("the voters are " + voters)
			}
			return nil
		})
		c.Kill(c.Leader("default"))
		time.Sleep(15 * time.Second)
		if voters := c.voters(c.Leader("default")); voters != "b c d e" {
			t.Errorf("the voters are %s", voters)
		}
	})
}
