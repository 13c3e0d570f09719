// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-testing/helper/resource"
	"github.com/hashicorp/terraform-plugin-testing/terraform"
)

// TestAccDrain checks that a rolling restart drains each server, and that the times change without a restart.
func TestAccDrain(t *testing.T) {
	variation(t)
	t.Parallel()
	s := newSite(t, true)
	cfg := func(balancer, domain string) string {
		return s.withNodes("nodes = { a = {}, b = {}, c = {} }", fmt.Sprintf("load_balancer = { %s }\ndomain = %q", balancer, domain))
	}
	const balancer = `health_port = 8502, drain_time = "200ms", rejoin_time = "200ms"`
	events := regexp.MustCompile(`agent\.drain|stopping: signal`)
	logged := func(want string) resource.TestCheckFunc {
		return func(*terraform.State) error {
			for _, node := range []string{"a", "b", "c"} {
				log, err := os.ReadFile(s.fileOf(node, "engine.log"))
				if err != nil {
					return err
				}
				if got := strings.Join(events.FindAllString(string(log), -1), ", "); got != want {
					return fmt.Errorf("node %s logged %q, want %q", node, got, want)
				}
			}
			return nil
		}
	}
	resource.Test(t, resource.TestCase{
		ProtoV6ProviderFactories: s.providers(),
		Steps: []resource.TestStep{{
			Config:      cfg("health_port = 8500", "consul"),
			ExpectError: regexp.MustCompile(`load_balancer.health_port`),
		}, {
			Config: cfg("health_port = 8502", "consul"),
		}, {
			Config: cfg(balancer, "consul"),
			Check:  logged(""),
		}, {
			Config: cfg(balancer, "example"),
			Check: resource.ComposeAggregateTestCheckFunc(logged("agent.drain, stopping: signal"),
				resource.TestCheckTypeSetElemAttr(address, "planned_operations.*", "nodes a, b, c: restart engine (domain: consul → example), after draining it for 200ms")),
		}},
	})
}
