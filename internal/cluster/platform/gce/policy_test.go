// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"errors"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

// An organization policy violation is reported with advice for its constraint, and is not retried. If it were mistaken
// for a stale fingerprint, the call would be repeated.
func TestPolicies(t *testing.T) {
	for policy, tc := range map[string]struct {
		bad, good func(*Config)
		next      string
	}{
		emulator.RequireOSLogin: {func(*Config) {}, func(c *Config) { c.OSLogin, c.PublicKey, c.User = true, "", "sa_123" }, "Set os_login = true"},
		emulator.NoExternalIP:   {func(c *Config) { c.External = true }, func(*Config) {}, "Set external_addresses = false"},
	} {
		t.Run(policy, func(t *testing.T) {
			c := newCloud(t, emulator.Config{Policies: []string{policy}})
			_, err := c.open(tc.bad).Ensure(t.Context(), modeltest.Cluster("a"), nil)
			if !errors.Is(err, model.ErrPolicy) || !strings.Contains(err.Error(), tc.next) {
				t.Errorf("%v", err)
			}
			if n := c.Count(func(call emulator.Call) string { return call.Method })["compute.instances.insert"]; n != 1 {
				t.Errorf("it was tried %d times", n)
			}
			p := c.open(tc.good)
			c.ensure(p, modeltest.Cluster("a"))
			c.settled(p, modeltest.Cluster("a"))
		})
	}
	// A policy that forbids disabling OS Login is recognized even though that call has a fingerprint.
	c := newCloud(t, emulator.Config{Policies: []string{emulator.RequireOSLogin}})
	c.ensure(c.open(func(c *Config) { c.OSLogin = true }), modeltest.Cluster("a"))
	if _, err := c.open().Ensure(t.Context(), modeltest.Cluster("a"), nil); !errors.Is(err, model.ErrPolicy) {
		t.Errorf("%v", err)
	}
}

// An image can be built with OS Login if a policy requires it.
func TestBakeByOSLogin(t *testing.T) {
	c := newCloud(t, emulator.Config{Policies: []string{emulator.RequireOSLogin}})
	b := c.open().Builder()
	b.bake = baked(nil)
	with := BuildInputs{Machine: testBuildMachine}
	if _, err := b.Bake(t.Context(), testImageSpec, with, func(string) {}); !errors.Is(err, model.ErrPolicy) {
		t.Errorf("%v", err)
	}
	with.Machine.OSLogin = true
	if _, err := b.Bake(t.Context(), testImageSpec, with, func(string) {}); err != nil {
		t.Error(err)
	}
}
