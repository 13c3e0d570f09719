// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package edits

import (
	"maps"
	"slices"
	"strconv"
	"strings"
)

const (
	// PoolAddress is the address of the pool's resource.
	PoolAddress = "holdfast_client_pool." + poolName
	poolName    = "web"
)

// sharedWithPool has the prefixes of the cluster's values that the pool repeats, as it would from local values.
var sharedWithPool = []string{
	"ssh.", "gce.project", "gce.network", "gce.image", "gce.machine_type", "gce.service_account", "gce.user", "gce.public_key", "gce.labels.",
	"gce.metadata.", "log.", "log_sinks", "node_meta.", "http_config.", "dns_token", "gossip_key", "provision", "reboot_trigger",
	"tls.certificate_rotation",
}

// Pool returns the nodes and all values of the pool. Its machines exist before the plan, unless the shape is GCE.
func (c Config) Pool() Config {
	pool := Config{Shape: c.Shape, Nodes: c.PoolNodes, Values: map[string]any{}}
	for _, prefix := range sharedWithPool {
		pool = pool.withValues(prefix, c)
	}
	maps.Copy(pool.Values, c.PoolValues)
	return pool
}

// AllNodes returns the nodes of the cluster's resource and of the pool.
func (c Config) AllNodes() map[string]Node {
	all := map[string]Node{}
	maps.Copy(all, c.Nodes)
	maps.Copy(all, c.PoolNodes)
	return all
}

func (e *edit) addToPool() {
	const most = 3
	if len(e.PoolNodes) < most {
		host := e.next()
		name := "w" + strconv.Itoa(host)
		e.PoolNodes[name] = Node{Role: Pooled, Machine: Machine{Host: host}}
		e.describe("add %s to the pool", name)
	}
}

// removeFromPool deletes the pool with its last node.
func (e *edit) removeFromPool() {
	if len(e.PoolNodes) > 0 {
		name := e.pick(e.Pool().Names())
		delete(e.PoolNodes, name)
		e.describe("remove %s from the pool", name)
	}
}

// rollPool changes an option of the pool alone.
func (e *edit) rollPool() {
	if len(e.PoolNodes) > 0 {
		e.PoolValues = map[string]any{"http_config.response_headers.X-Pool": e.secret(), "batch_size": 1 + e.IntN(2)}
		e.describe("the pool has %v", e.PoolValues)
	}
}

// moveToPool moves the client nodes of the cluster's resource to a pool with the same options, which must not disturb them.
func (s *sequence) moveToPool() error {
	c := s.config.clone()
	c.PoolValues = nil
	var moved []any
	for _, name := range s.config.Names(Client) {
		c.PoolNodes[name] = Node{Role: Pooled, Machine: c.Nodes[name].Machine}
		c = c.withNode(name, Config{})
		moved = append(moved, name)
	}
	if len(moved) == 0 || c.Shape == Foreign {
		return nil
	}
	s.note("move %v to the pool", moved)
	c.Values["moved_to_pool"] = moved
	p, err := s.plan(c, demands{acceptance: true})
	if err != nil {
		return err
	}
	return s.complete(c, needsAll, p)
}

// poolInputs returns what concerns the pool: its configuration, and the cluster's servers, CA, binary and network.
func (c Config) poolInputs() []any {
	parts := []any{c.Pool(), c.location(), c.Names(Voter), c.Names(NonVoter), c.Build}
	for _, path := range []string{"tls.ca_rotation", "binary_version", "gce.ssh_via", "gce.manage_firewall"} {
		parts = append(parts, c.Values[path], slices.Contains(c.Unknown, path))
	}
	return parts
}

// poolWarnings maps the warnings that stand in for the steps of a pool to the disruptions that they announce.
var poolWarnings = map[string][]Kind{
	"They also get any new binary, and their engines then restart": {EngineStopped},
	"The steps of the pool are not known yet":                      {Provisioned, EngineStopped, MachineStopped, MachineDeleted, Removed},
}

// announcedForPool reports whether a plan announces a disruption of a pool's node otherwise than by a step.
func (s *sequence) announcedForPool(p Plan, did Disruption) bool {
	if !s.everPooled[did.Node] {
		return false
	}
	for warning, kinds := range poolWarnings {
		if strings.Contains(strings.Join(p.Texts, "\n"), warning) && slices.Contains(kinds, did.Kind) {
			return true
		}
	}
	return len(s.config.PoolNodes) == 0 // Terraform shows that it destroys the pool
}
