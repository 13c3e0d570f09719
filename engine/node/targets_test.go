// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node_test

import (
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

// A restarted server has an empty state at first, in which checks.refuse_link_local is false. No check is registered here.
func TestRestartedServerDoesNotGuessLinkLocalSetting(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		c := startSettled(t, cluster.Options{})
		await := func(want bool) {
			t.Helper()
			cluster.Eventually(t, "the setting", func() error {
				refuses, err := c.Node("a").RefusesLinkLocal(t.Context())
				if err == nil && refuses != want {
					return fmt.Errorf("it is %v", refuses)
				}
				return err
			})
		}
		await(true)
		c.Stop("a")
		c.Isolate("a", true)
		if refuses, err := c.Start("a").RefusesLinkLocal(t.Context()); err == nil && !refuses {
			t.Error("a server that has not caught up allows link-local targets")
		}
		c.Isolate("a", false)
		await(true)
		awaitResponses(t, c.Node("a"), "", "200", `PUT /v1/operator/settings {"settings":{"checks.refuse_link_local":"false"}}`)
		await(false)
	})
}
