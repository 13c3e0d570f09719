// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package edits

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Shape is where a cluster's machines come from.
type Shape string

// The shapes.
const (
	GCE Shape = "gce"
	// SSH has machines that exist before the plan, and outlive their nodes.
	SSH Shape = "ssh"
	// Foreign is the shape of the AWS and Azure modules. Another provider deletes and creates the machines before Terraform
	// updates the cluster, and the address and ID of a new one are unknown in the plan.
	Foreign Shape = "foreign"
)

// Shapes lists all shapes.
var Shapes = []Shape{GCE, SSH, Foreign}

// Role is a node's part in the cluster.
type Role string

// The roles.
const (
	Voter    Role = "voter"
	NonVoter Role = "non-voter"
	Client   Role = "client"
	Pooled   Role = "node of the pool"
)

// Node is one entry of the attribute nodes.
type Node struct {
	Role    Role
	Machine Machine
}

// Machine describes a machine that Holdfast does not create. Any change replaces it, and keeps its data disks.
type Machine struct{ Host, Image int }

// Address returns the machine's IP address, which is in the default subnetwork of Zone.
func (m Machine) Address() string { return fmt.Sprintf("10.128.0.%d", 10+m.Host) }

// Zone is the zone of all machines.
const Zone = "us-east4-a"

// Accounts are the service accounts that a world's project must have.
var Accounts = []string{"first@holdfast-test.iam.gserviceaccount.com", "second@holdfast-test.iam.gserviceaccount.com"}

// The commands of provisioning steps. A reboot has the effect of Reconnect.
const (
	Disconnect = "ip rule add pref 64 dport 8300 prohibit; ip rule add pref 64 sport 8300 prohibit"
	Pause      = "sleep 8"
	Reconnect  = "while ip rule del pref 64; do :; done"
	Fail       = "exit 1"
)

// Config is the configuration of a holdfast_cluster, and of the resources that depend on it.
type Config struct {
	Shape Shape
	Nodes map[string]Node
	// Values has the other attributes by their paths, such as gce.image. A value is replaced, never modified.
	Values map[string]any
	// Unknown has the paths of the values that the plan does not know.
	Unknown []string
	// Build numbers the provider's holdfast binary.
	Build int
	// Dependents has the arguments of keys and prefixes by address, without location and cluster_id. They are replaced, never modified.
	Dependents map[string]map[string]any
	// PoolNodes are those of a holdfast_client_pool, which exists unless they are empty. PoolValues are replaced, never modified.
	PoolNodes  map[string]Node
	PoolValues map[string]any
}

// Version returns the version of a build.
func Version(build int) string { return fmt.Sprintf("1.0.%d", build) }

// reimagesAll reports whether c gives another machine to every node that has one of the roles in from.
func (c Config) reimagesAll(from Config, roles ...Role) bool {
	return !slices.ContainsFunc(from.Names(roles...), func(name string) bool {
		n, stays := c.Nodes[name]
		return !stays || n.Machine == from.Nodes[name].Machine
	})
}

// reimagesServer reports whether c gives another machine to a server of from.
func (c Config) reimagesServer(from Config) bool {
	return slices.ContainsFunc(from.Names(Voter, NonVoter), func(name string) bool {
		n, stays := c.Nodes[name]
		return stays && n.Machine != from.Nodes[name].Machine
	})
}

// version returns the version that c asks for: the pinned one, or else the provider's.
func (c Config) version() string {
	if pin, ok := c.Values["binary_version"].(string); ok {
		return pin
	}
	return Version(c.Build)
}

// Initial returns the configuration of a cluster with the voters a, b and c.
func Initial(shape Shape) Config {
	c := Config{Shape: shape, Nodes: map[string]Node{}, Values: map[string]any{"wal_failover.mode": "side-disk"}}
	for i, name := range []string{"a", "b", "c"} {
		c.Nodes[name] = Node{Role: Voter, Machine: Machine{Host: i}}
	}
	if shape != GCE {
		c.Values["ssh.user"] = "ops"
		c.Values["stores"] = []any{nest(map[string]any{"disk.match.by_id": "google-data"})}
		c.Values["side_disk.match.by_id"] = "google-side"
		return c
	}
	maps.Copy(c.Values, map[string]any{
		"gce.project":                     "holdfast-test",
		"gce.image":                       debian + "12",
		"gce.network":                     "default",
		"gce.user":                        "ops",
		"gce.machine_type":                "n2-standard-2",
		"gce.service_account":             Accounts[0],
		"gce.ssh_ranges":                  []any{"10.0.0.0/8"},
		"gce.firewall_by_service_account": true,
		"stores":                          []any{nest(map[string]any{"disk.size_gb": 10})},
	})
	return c
}

// clone returns a copy in which all values are known.
func (c Config) clone() Config {
	c.Nodes = maps.Clone(c.Nodes)
	c.Values = maps.Clone(c.Values)
	c.Dependents = maps.Clone(c.Dependents)
	c.PoolNodes = maps.Clone(c.PoolNodes)
	c.Unknown = nil
	return c
}

// Names returns the sorted names of the nodes that have one of the roles, or of all nodes if none is given.
func (c Config) Names(roles ...Role) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.Nodes)), func(name string) bool {
		return len(roles) > 0 && !slices.Contains(roles, c.Nodes[name].Role)
	})
}

// Arguments returns the body of the resource. hide converts a value that the plan must not know. own has the attributes
// that only the world can supply, by their paths: the name, and the addresses and IDs of another provider's machines.
func (c Config) Arguments(hide func(any) any, own map[string]any) map[string]any {
	flat := maps.Clone(c.Values)
	for name, n := range c.Nodes {
		prefix := "nodes." + name + "."
		if c.Shape == GCE {
			flat[prefix+"zone"] = Zone
		} else {
			flat[prefix+"address"] = n.Machine.Address()
		}
		switch n.Role {
		case NonVoter:
			flat[prefix+"voter"] = false
		case Client:
			flat[prefix+"server"] = false
		case Voter, Pooled:
		}
	}
	for _, path := range c.Unknown {
		flat[path] = hide(flat[path])
	}
	maps.Copy(flat, own)
	return nest(flat)
}

// nest converts paths to nested objects.
func nest(flat map[string]any) map[string]any {
	root := map[string]any{}
	for path, value := range flat {
		keys := strings.Split(path, ".")
		object := root
		for _, key := range keys[:len(keys)-1] {
			child, ok := object[key].(map[string]any)
			if !ok {
				child = map[string]any{}
				object[key] = child
			}
			object = child
		}
		object[keys[len(keys)-1]] = value
	}
	return root
}
