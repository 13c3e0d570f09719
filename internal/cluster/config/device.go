// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// store returns the node's own device for store i, or nil.
func (n Node) store(i int) *Device {
	if i < len(n.Stores) {
		return &n.Stores[i]
	}
	return nil
}

// device returns the device for this disk on one node. The node's settings override the cluster's.
func (o Disk) device(own *Device) platform.Device {
	match, wipe := o.Match, o.Wipe
	if own != nil {
		match, wipe = cmp.Or(own.Match, match), cmp.Or(own.Wipe, wipe)
	}
	var d platform.Device
	if match != nil {
		d.Match = match.spec()
	}
	if wipe != nil {
		d.Wipe = &agentapi.DiskContent{Type: wipe.Type, UUID: wipe.UUID}
	}
	return d
}

func (o Match) spec() agentapi.DiskMatch {
	return agentapi.DiskMatch{Name: deref(o.Name), Serial: deref(o.Serial), WWN: deref(o.WWN), ByID: deref(o.ByID), SizeBytes: deref(o.SizeBytes)}
}

// DeviceOf converts a disk's selection to a node's configuration. It returns nil if match and wipe are both empty.
func DeviceOf(match agentapi.DiskMatch, wipe *agentapi.DiskContent) *Device {
	var o Device
	if match != (agentapi.DiskMatch{}) {
		o.Match = &Match{Name: nilIfEqual(match.Name, ""), Serial: nilIfEqual(match.Serial, ""), WWN: nilIfEqual(match.WWN, ""), ByID: nilIfEqual(match.ByID, ""), SizeBytes: nilIfEqual(match.SizeBytes, 0)}
	}
	if wipe != nil {
		o.Wipe = &Wipe{Type: wipe.Type, UUID: wipe.UUID}
	}
	if o == (Device{}) {
		return nil
	}
	return &o
}
