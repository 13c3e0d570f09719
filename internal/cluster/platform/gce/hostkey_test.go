// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model/modeltest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost/sshdtest"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
)

const ownHostKey = modeltest.HostKeyType + " " + modeltest.HostKey

// expectsKey checks that p accepts only the given host key from node a, and would not ask for others.
func expectsKey(t *testing.T, p *Platform, want string) {
	t.Helper()
	if _, err := p.Observe(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := p.mu.wayConfig["a"]; !slices.Equal(n.HostKeys, []string{want}) || n.MoreHostKeys != nil {
		t.Errorf("the keys are %q, not pinned to %q", n.HostKeys, want)
	}
}

// Once a machine has been set up, its guest attributes are ignored. Without pinHostKeys, the changed key is accepted.
func TestHostKeysArePinned(t *testing.T) {
	c, one := newLenientCloud(t, emulator.Config{}), modeltest.Cluster("a")
	c.ensure(c.open(), one)
	kind, key, _ := strings.Cut(sshdtest.NewKey(t).Line(), " ")
	if !c.Guest(c.project().Instances[0].Zone, "orders-a").SetAttribute("hostkeys", kind, key) {
		t.Fatal("guest attributes are disabled")
	}
	expectsKey(t, c.open(), ownHostKey)
	c.settled(c.open(), one)
}

// Configured keys replace the pin, and stay pinned until the machine is replaced. The project forbids guest attributes, and the
// bastion's known_hosts file has no effect.
func TestHostKeyOverride(t *testing.T) {
	c, one := newCloud(t, emulator.Config{}), modeltest.Cluster("a")
	bastion := func(cfg *model.Config) { cfg.Access.KnownHosts = []string{"bastion_hosts"} }
	c.ensure(c.open(bastion), one)
	expectsKey(t, c.open(bastion), ownHostKey)

	regenerated := sshdtest.NewKey(t).Line()
	override := func(cfg *model.Config) {
		n := cfg.Nodes["a"]
		n.HostKeys = []string{regenerated}
		cfg.Nodes["a"] = n
	}
	expectsKey(t, c.open(override), regenerated)
	expectsKey(t, c.open(), ownHostKey) // a plan pins nothing
	c.ensure(c.open(override), one)
	expectsKey(t, c.open(), regenerated)

	replace := func(cfg *model.Config) { cfg.BootDisk = "pd-ssd" }
	if _, err := c.open(override, replace).Pending(t.Context(), one); !errors.Is(err, model.ErrNewHostKeys) {
		t.Errorf("a replacement with host_keys: %v", err)
	}
	c.ensure(c.open(replace), one) // the new machine gets a copy of the metadata, with the old instance's ID
	expectsKey(t, c.open(replace), ownHostKey)
}

// An apply fails if it cannot pin, unless it is not allowed to and the keys are not configured.
func TestPinFails(t *testing.T) {
	const method = "compute.instances.setMetadata"
	c, one := newLenientCloud(t, emulator.Config{}), modeltest.Cluster("a")
	c.Inject(emulator.Fault{Method: method, Call: 1, HTTP: &emulator.HTTPError{Status: 400, Reason: "invalid", Message: "No."}})
	if _, err := c.open().Ensure(t.Context(), one, nil); !errors.Is(err, model.ErrInvalid) {
		t.Errorf("a failure: %v", err)
	}

	c.Inject(emulator.Fault{Method: method, HTTP: emulator.Forbidden(method, "orders-a")})
	c.ensure(c.open(), one)
	override := func(cfg *model.Config) {
		n := cfg.Nodes["a"]
		n.HostKeys = []string{ownHostKey}
		cfg.Nodes["a"] = n
	}
	if _, err := c.open(override).Ensure(t.Context(), one, nil); !errors.Is(err, model.ErrPermission) {
		t.Errorf("a refusal with host_keys: %v", err)
	}
}
