// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// TestLocality checks that every node reports a problem if two of three voters are in the same zone.
func TestLocality(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: func(c *node.Config) {
			if c.Locality = "zone=1"; c.Node == "c" {
				c.Locality = "zone=2"
			}
		}})
		for _, name := range c.Names() {
			Eventually(t, name+" to report the zone problem", func() error {
				if !slices.ContainsFunc(c.Node(name).Stores().Problems, func(p api.Problem) bool { return strings.Contains(p.Why, "2 of 3 voters are in zone=1") }) {
					return errors.New("not reported")
				}
				return nil
			})
		}
	})
}
