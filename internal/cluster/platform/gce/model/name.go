// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// A disk's role is the value of LabelDisk. It is also the device name, so the guest finds the disk at
// /dev/disk/by-id/google-<role>.
const (
	BootRole = "boot"
	SideRole = "side"
)

// DataRole returns the role of the data disk with index i, such as data-1 for 0.
func DataRole(i int) string { return fmt.Sprintf("data-%d", i+1) }

// storeNumber is the inverse of DataRole, counted from 1. It returns 0 for other roles.
func storeNumber(role string) int {
	digits, ok := strings.CutPrefix(role, "data-")
	if n, err := strconv.Atoi(digits); ok && err == nil {
		return n
	}
	return 0
}

const (
	MaxName = 63 // Google's limit on resource names
	// maxInstanceName is the longest instance name that leaves space for the suffixes of its disks.
	maxInstanceName = MaxName - len("-data-999")
)

// FitName shortens a name that exceeds the length most, to a prefix followed by a hash of the whole name.
func FitName(name string, most int) string {
	if len(name) <= most {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	tail := "-" + hex.EncodeToString(sum[:4])
	return strings.TrimRight(name[:most-len(tail)], "-") + tail
}

// InstanceName returns the name of a node's machine.
func InstanceName(cluster, node string) string { return FitName(cluster+"-"+node, maxInstanceName) }

// DiskName returns the name of a node's disk with the given role.
func DiskName(cluster, node, role string) string {
	if role == BootRole {
		return InstanceName(cluster, node)
	}
	return InstanceName(cluster, node) + "-" + role
}

// NetworkTag returns the network tag of a cluster's machines, which is also the prefix of its firewall rules' names.
func NetworkTag(cluster string) string { return FitName("holdfast-"+cluster, maxInstanceName) }

// LastSegment returns the final path element of a link.
func LastSegment(link string) string { return link[strings.LastIndexByte(link, '/')+1:] }
