// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blockdev

import "slices"

// Node is a device in the tree, with its partitions and holders as children.
type Node struct {
	Device *Device
	// Parent is the parent device at this position in the tree, or nil for a root.
	Parent   *Device
	Children []Node
}

// Tree arranges devices as lsblk prints them. The children of a device are its partitions and holders, in the order of
// devices. A device with several parents (a RAID array, a multipath map) appears under each of them. The roots are the
// devices without parents.
func Tree(devices []Device) []Node {
	position := make(map[string]int, len(devices))
	for i := range devices {
		position[devices[i].KName] = i
	}
	var roots []Node
	for i := range devices {
		if len(devices[i].Parents) == 0 {
			roots = append(roots, buildNode(devices, position, i, nil, nil))
		}
	}
	return roots
}

// buildNode builds the subtree of one device. above holds its ancestors, to break the cycles that sysfs can show while a
// device stack is being rebuilt.
func buildNode(devices []Device, position map[string]int, at int, parent *Device, above []int) Node {
	d := &devices[at]
	n := Node{Device: d, Parent: parent}
	above = append(slices.Clone(above), at)
	var below []int
	for _, name := range slices.Concat(d.Partitions, d.Holders) {
		if i, ok := position[name]; ok && !slices.Contains(above, i) {
			below = append(below, i)
		}
	}
	slices.Sort(below)
	for _, i := range slices.Compact(below) {
		n.Children = append(n.Children, buildNode(devices, position, i, d, above))
	}
	return n
}
