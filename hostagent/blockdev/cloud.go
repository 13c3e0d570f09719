// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blockdev

import (
	"path"
	"slices"
)

// inheritEphemeral marks the partitions of ephemeral disks, and the devices that are built on them.
func inheritEphemeral(devices []Device) {
	kinds := map[string]string{}
	for changed := true; changed; {
		changed = false
		for i := range devices {
			d := &devices[i]
			for _, parent := range d.Parents {
				if d.Ephemeral == "" {
					d.Ephemeral = kinds[parent]
				}
			}
			if kinds[d.KName] != d.Ephemeral {
				kinds[d.KName], changed = d.Ephemeral, true
			}
		}
	}
}

// HasLink reports whether the given absolute path is a link to the device.
func (d *Device) HasLink(link string) bool { return slices.Contains(d.Links, path.Clean(link)) }
