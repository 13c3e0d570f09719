// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"maps"
	"strconv"
	"strings"
)

// The labels of a cluster's disks and instances. identify.go decides about resources that have lost them.
const (
	labelCluster = "holdfast-cluster" // the cluster's ID
	labelName    = "holdfast-name"    // the cluster's name
	labelNode    = "holdfast-node"
	labelDisk    = "holdfast-disk" // disks only: the role
	// labelStores is the number of data disks that the node has been given. A missing disk within that number is lost,
	// and one beyond it has yet to be added.
	labelStores = "holdfast-stores"
	// labelData is "local-ssd" if the node's stores are on local SSDs.
	labelData = "holdfast-data-disk"
	// labelAddress records the node's internal address on a disk, such as 10-128-0-2, so that a recreated machine gets
	// it back.
	labelAddress = "holdfast-address"
	// labelState is "destroying" on disks once a destroy has started. On the first disk of a new node it is "unstarted"
	// until the node has a machine. Nothing is installed on the machine before that label is removed.
	labelState = "holdfast-state"
	// labelHold records the cluster's ownership on disks; see ownershipLabel.
	labelHold = "holdfast-hold"

	destroying = "destroying"
	unstarted  = "unstarted"
)

// These are the instance metadata keys that Holdfast manages.
const (
	metaKeys       = "ssh-keys"
	metaAttributes = "enable-guest-attributes"
	metaOSLogin    = "enable-oslogin"
	metaBlockKeys  = "block-project-ssh-keys"
	// metaImage is the configured image, which may be a family. The boot disk records only the resolved image, and a
	// newer image in the family must not replace the machine.
	metaImage = "holdfast-image"
)

func with(labels map[string]string, more ...string) map[string]string {
	out := map[string]string{}
	maps.Copy(out, labels)
	for i := 0; i < len(more); i += 2 {
		if more[i+1] != "" {
			out[more[i]] = more[i+1]
		}
	}
	return out
}

func orLabels(stored, labels map[string]string) map[string]string {
	if stored != nil {
		return stored
	}
	return labels
}

func addressLabel(address string) string { return strings.ReplaceAll(address, ".", "-") }
func addressOf(labels map[string]string) string {
	return strings.ReplaceAll(labels[labelAddress], "-", ".")
}

// storesOf returns the number of data disks recorded in the labels, or 0.
func storesOf(labels map[string]string) int {
	n, err := strconv.Atoi(labels[labelStores])
	if err != nil {
		return 0
	}
	return n
}

// isGoogleLabel reports whether a label is managed by Google's own services.
func isGoogleLabel(key string) bool { return strings.HasPrefix(key, "goog-") }

// sameLabels reports whether the labels are equal, ignoring Google's.
func sameLabels(want, have map[string]string) bool {
	n := 0
	for k, v := range have {
		if isGoogleLabel(k) {
			continue
		}
		if w, ok := want[k]; !ok || w != v {
			return false
		}
		n++
	}
	return n == len(want)
}

// withGoogleLabels returns want plus Google's labels from have.
func withGoogleLabels(want, have map[string]string) map[string]string {
	out := maps.Clone(want)
	for k, v := range have {
		if isGoogleLabel(k) {
			out[k] = v
		}
	}
	return out
}

// owner returns the first line of a resource's description, which names the owning cluster. Firewall rules need it
// because they have no labels.
func owner(id string) string { return labelCluster + ": " + id }

// ownerOf returns the cluster ID in a description, or the empty string.
func ownerOf(description string) string {
	line, _, _ := strings.Cut(description, "\n")
	id, _ := strings.CutPrefix(line, labelCluster+": ")
	if id == line {
		return ""
	}
	return id
}
