// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// One of two servers cannot rejoin, because the other is no majority. Status names the procedure, which loses nothing.
func TestOneOfTwoServersIsDamaged(t *testing.T) {
	t.Parallel()
	for name, damage := range map[string]func(*Cluster){
		"corrupt": func(c *Cluster) { c.wantPending("b", c.corruptBeyondRepair("b")) },
		"lost": func(c *Cluster) {
			c.Stop("b")
			c.blank("b")
			c.Start("b")
		},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				c := New(t, Options{Servers: 2, Configure: fastReplacement})
				c.Put("b", "k", "v")
				damage(c)
				Eventually(t, "status to name the procedure", func() error {
					if !namesFile(c.Node("a"), "other", "holdfast operator recover") {
						return fmt.Errorf("the problems are %v", c.Node("a").Stores().Problems)
					}
					return nil
				})

				c.Stop("b")
				c.Stop("a")
				c.putPeers("a", fmt.Sprintf("[%q]", c.servers[0].Address))
				c.Start("a")
				c.Put("a", "after", "v")
				if err := os.RemoveAll(c.Config("b").Stores[0].Path + ".lost"); err != nil {
					t.Fatal(err)
				}
				c.blank("b")
				c.Start("b")
				Eventually(t, "b to vote", func() error {
					if voters := c.voters("a"); !strings.HasPrefix(voters, "a b.") {
						return errors.New("the voters are " + voters)
					}
					return nil
				})
				if got := c.Get("b", "k", node.Consistent); got != "v" {
					t.Errorf("k is %q", got)
				}
			})
		})
	}
}
