// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec_test

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// A released configuration may use the pools' key for its own purposes.
func TestOnlyAPoolMarksItsNodes(t *testing.T) {
	machines := map[string]platform.Machine{"a": {Address: "127.0.0.1"}}
	for pool, want := range map[*spec.Pool]string{nil: "", {Name: "web"}: "web"} {
		d := spec.Cluster{Pool: pool, Nodes: map[string]spec.Node{"a": {Client: true}}}
		d.Options.NodeMeta = map[string]string{platform.PoolKey: "web"}
		s, ok := d.NodeSpec("id", "a", machines)
		if got := spec.PoolOf(s); !ok || got != want {
			t.Errorf("the node belongs to the pool %q, want %q", got, want)
		}
	}
}

func TestPoolInFrontOfConsul(t *testing.T) {
	d := spec.Cluster{Pool: &spec.Pool{Name: "web"}, Nodes: map[string]spec.Node{"a": {Client: true}},
		Ports: agentapi.Ports{Server: 8300, HTTP: 8500, HTTPS: 8501, DNS: 8600}}
	d.Options.ConsulAgent = options.ConsulAgent{DataDir: "/opt/consul", HTTPAddress: "127.0.0.1:8500", DNSAddress: "127.0.0.1:8600"}
	s, _ := d.NodeSpec("id", "a", map[string]platform.Machine{"a": {Address: "127.0.0.1"}})
	if want := (agentapi.Ports{Server: 8300, HTTP: 18500, HTTPS: 8501, DNS: 18600}); s.Ports != want || s.ConsulAgent != d.Options.ConsulAgent {
		t.Errorf("the node has %+v and %+v, want %+v", s.Ports, s.ConsulAgent, want)
	}
	if got := d.Platform("id", "", nil); got.Ports.Beside(got.ConsulAgent).Declared(got.ConsulAgent) != got.Ports {
		t.Errorf("an import would not restore the ports %+v", got.Ports)
	}
	if got := d.Platform("id", "", nil); got.Ports.HTTP != 8500 || got.Ports.Beside(got.ConsulAgent).HTTP != 18500 {
		t.Errorf("the platform gets %+v and %+v", got.Ports, got.ConsulAgent)
	}
}
