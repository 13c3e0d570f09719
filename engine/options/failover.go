// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"fmt"
	"slices"
)

// The modes of wal_failover, which determine what a log does while its disk hangs.
const (
	SideDisk    = "side-disk"    // write to the node's side disk
	AmongStores = "among-stores" // write to the disk of the node's next store
	Disabled    = "disabled"     // wait
)

// FailoverModes are the modes of wal_failover.
var FailoverModes = []string{SideDisk, AmongStores, Disabled}

// CheckFailover returns an error unless the wal_failover mode is valid for a node with the given number of stores, with
// or without a side disk.
func CheckFailover(mode string, stores int, sideDisk bool) *Error {
	const field = "wal_failover.mode"
	switch {
	case !slices.Contains(FailoverModes, mode):
		return oneOf(field, mode, FailoverModes)
	case mode == SideDisk && !sideDisk:
		return refuse(field, mode, "no side disk is configured", "Configure a side disk, or set the mode to disabled.")
	case mode == SideDisk && stores > 1:
		return refuse(field, mode, fmt.Sprintf("the node has %d stores, but a side disk requires exactly one", stores),
			"Use among-stores: each store's log fails over to the next store.")
	case mode == AmongStores && stores < 2:
		return refuse(field, mode, "the node has only one store", "Add a store, or use a side disk.")
	}
	return nil
}
