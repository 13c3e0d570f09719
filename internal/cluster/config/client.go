// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"fmt"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Client reports whether the node is a client node (server = false).
func (n Node) Client() bool { return n.Server != nil && !*n.Server }

// serverOnly maps each server-only node attribute to the reason why a client cannot have it.
var serverOnly = map[string]string{
	"voter": "a client never votes", "raft_logstore": "a client has no raft log", "stores": "a client holds no data", "side_disk": "a client has no log that could fail over",
	"data_disk_type": "a client has no data disk", "replace_store": "a client has no store", "locality": "only servers report a locality",
}

// ServerOnlyAttributes returns the names of the server-only node attributes, sorted.
func ServerOnlyAttributes() []string { return slices.Sorted(maps.Keys(serverOnly)) }

// ServerOnlyError returns the error for a server-only attribute that is set on a client node.
func ServerOnlyError(node, attribute string) problem.Error {
	at := "nodes." + node + "." + attribute
	return problem.Error{Field: at, What: "This attribute applies only to servers", Why: fmt.Sprintf("%s is set, but nodes.%s.server is false: %s", at, node, serverOnly[attribute]),
		Next: "Remove it, or make the node a server."}
}
