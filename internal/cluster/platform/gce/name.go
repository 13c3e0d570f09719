// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"
)

// A disk's role is the value of labelDisk. It is also the device name, so the guest finds the disk at
// /dev/disk/by-id/google-<role>.
const (
	bootRole = "boot"
	sideRole = "side"
)

// dataRole returns the role of the data disk with index i, such as data-1 for 0.
func dataRole(i int) string { return fmt.Sprintf("data-%d", i+1) }

// storeNumber is the inverse of dataRole, counted from 1. It returns 0 for other roles.
func storeNumber(role string) int {
	digits, ok := strings.CutPrefix(role, "data-")
	if n, err := strconv.Atoi(digits); ok && err == nil {
		return n
	}
	return 0
}

const (
	maxName = 63 // Google's limit on resource names
	// maxInstanceName is the longest instance name that leaves space for the suffixes of its disks.
	maxInstanceName = maxName - len("-data-999")
)

// fit returns name, or if it is longer than most, a prefix of it followed by a hash of the whole name.
func fit(name string, most int) string {
	if len(name) <= most {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	tail := "-" + hex.EncodeToString(sum[:4])
	return strings.TrimRight(name[:most-len(tail)], "-") + tail
}

func instanceName(cluster, node string) string { return fit(cluster+"-"+node, maxInstanceName) }

func diskName(cluster, node, role string) string {
	if role == bootRole {
		return instanceName(cluster, node)
	}
	return instanceName(cluster, node) + "-" + role
}

// tagOf returns the network tag of a cluster's machines, which is also the prefix of its firewall rules' names.
func tagOf(cluster string) string { return fit("holdfast-"+cluster, maxInstanceName) }

// last returns the final path element of a link.
func last(link string) string { return link[strings.LastIndexByte(link, '/')+1:] }
