// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"context"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Nodes fill these tables without a client. The names are those of kv.Snapshot.Checksums, and any other table counts as
// written, also one that a later release adds.
var ownTables = []string{
	"metadata", "request_results", "history", // a change of a key also leaves the key or a tombstone
	"catalog_indexes", "idle_timers",
	"nodes", "services", "checks", "sessions", "settings", "acl", // Written examines these further
}

// Origins tells what the nodes have written themselves, and write again in any cluster that they join.
type Origins struct {
	// Registers reports whether a node of the catalog keeps its own entries current.
	Registers func(node string) bool
	// Configured reports whether all settings and ACL objects come from the server's configuration.
	Configured func(kv.Catalog) bool
}

// Written returns something that a client has written to a partition, even if it was deleted later, or the empty string if
// abandoning the partition loses nothing. Nothing may be applied to the state meanwhile.
func Written(ctx context.Context, state *kv.StateMachine, own Origins) (string, error) {
	if state.Keys() > 0 { // which spares a cluster with data the checksums
		return "keys", nil
	}
	tables, _, err := state.Snapshot().Checksums(ctx)
	if err != nil {
		return "", err
	}
	for _, name := range slices.Sorted(maps.Keys(tables)) {
		if !slices.Contains(ownTables, name) {
			return name, nil
		}
	}
	// A change of permissions also raises the index of the sessions.
	if len(state.Sessions("")) > 0 || state.SessionsChanged() > state.Keyspace().PermissionsIndex() {
		return "sessions", nil
	}
	catalog := state.Catalog()
	if !own.Configured(catalog) {
		return "settings or ACLs", nil
	}
	for _, node := range catalog.Nodes() {
		if !own.Registers(node.Node) {
			return "the external node " + node.Node, nil
		}
	}
	return "", nil
}
