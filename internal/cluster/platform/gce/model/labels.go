// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// The labels of a cluster's disks and instances. identify.go decides about resources that have lost them.
const (
	LabelCluster = "holdfast-cluster" // the cluster's ID
	LabelName    = "holdfast-name"    // the cluster's name
	LabelNode    = "holdfast-node"
	LabelDisk    = "holdfast-disk" // disks only: the role
	// LabelPool names the pool of a client node that has one.
	LabelPool = "holdfast-pool"
	// LabelStores is the number of data disks that the node has been given. A missing disk within that number is lost,
	// and one beyond it has yet to be added.
	LabelStores = "holdfast-stores"
	// LabelData is "local-ssd" if the node's stores are on local SSDs.
	LabelData = "holdfast-data-disk"
	// LabelAddress records the node's internal address on a disk, such as 10-128-0-2, so that a recreated machine gets
	// it back.
	LabelAddress = "holdfast-address"
	// LabelState is "destroying" on disks once a destroy has started. On the first disk of a new node it is "unstarted"
	// until the node has a machine. Nothing is installed on the machine before that label is removed.
	LabelState = "holdfast-state"
	// LabelOwnership records the cluster's ownership on disks; see OwnershipLabel.
	LabelOwnership = "holdfast-hold"

	Destroying = "destroying"
	Unstarted  = "unstarted"
)

// These are the instance metadata keys that Holdfast manages.
const (
	MetaKeys       = "ssh-keys"
	MetaAttributes = "enable-guest-attributes"
	MetaOSLogin    = "enable-oslogin"
	MetaBlockKeys  = "block-project-ssh-keys"
	// MetaImage is the configured image, which may be a family. The boot disk records only the resolved image, and a
	// newer image in the family must not replace the machine.
	MetaImage = "holdfast-image"
	// MetaVia is the machines.Via that has been tested with the machine. Callers that know only the cluster's location follow it.
	MetaVia = "holdfast-ssh-via"
	// MetaRebooted holds a platform.RebootRecord.
	MetaRebooted = "holdfast-rebooted"
)

// With returns a copy of labels or metadata, plus the given pairs of key and value. It skips empty values.
func With(labels map[string]string, more ...string) map[string]string {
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

// AddressLabel encodes an IP address as the value of LabelAddress.
func AddressLabel(address string) string { return strings.ReplaceAll(address, ".", "-") }

func addressOf(labels map[string]string) string {
	return strings.ReplaceAll(labels[LabelAddress], "-", ".")
}

// storesOf returns the number of data disks recorded in the labels, or 0.
func storesOf(labels map[string]string) int {
	n, err := strconv.Atoi(labels[LabelStores])
	if err != nil {
		return 0
	}
	return n
}

// IsGoogleLabel reports whether a label is managed by Google's own services.
func IsGoogleLabel(key string) bool { return strings.HasPrefix(key, "goog-") }

// SameLabels reports whether the labels are equal, ignoring Google's.
func SameLabels(want, have map[string]string) bool {
	n := 0
	for k, v := range have {
		if IsGoogleLabel(k) {
			continue
		}
		if w, ok := want[k]; !ok || w != v {
			return false
		}
		n++
	}
	return n == len(want)
}

// WithGoogleLabels returns want plus Google's labels from have.
func WithGoogleLabels(want, have map[string]string) map[string]string {
	out := maps.Clone(want)
	for k, v := range have {
		if IsGoogleLabel(k) {
			out[k] = v
		}
	}
	return out
}

// OwnerLine returns the first line of a resource's description, which names the owning cluster. Firewall rules need it
// because they have no labels.
func OwnerLine(id string) string { return LabelCluster + ": " + id }

// OwnerOf returns the cluster ID in a description, or the empty string.
func OwnerOf(description string) string {
	line, _, _ := strings.Cut(description, "\n")
	id, _ := strings.CutPrefix(line, LabelCluster+": ")
	if id == line {
		return ""
	}
	return id
}

// OwnershipLabel encodes a cluster's ownership as <revision>-<owner ID>[-protected][-unfinished]. The label is stored on the
// data and side disks, because they outlive the machines.
func OwnershipLabel(h *platform.Ownership) string {
	if h == nil {
		return ""
	}
	s := fmt.Sprintf("%d-%s", h.Revision, h.OwnerID)
	if h.Protected {
		s += "-protected"
	}
	if h.Unfinished {
		s += "-unfinished"
	}
	return s
}

// ParseOwnership decodes an ownership label. It returns nil if the label is empty or malformed.
func ParseOwnership(label string) *platform.Ownership {
	parts := strings.Split(label, "-")
	revision, err := strconv.Atoi(parts[0])
	if err != nil || len(parts) < 2 {
		return nil
	}
	h := &platform.Ownership{Revision: revision, OwnerID: parts[1]}
	for _, p := range parts[2:] {
		h.Protected = h.Protected || p == "protected"
		h.Unfinished = h.Unfinished || p == "unfinished"
	}
	return h
}

// Ownership returns the newest ownership record on the disks. If only firewall rules and addresses remain, as after an
// interrupted apply or a total loss, the cluster counts as unfinished.
func (o Observed) Ownership() *platform.Ownership {
	if len(o.Disks)+len(o.Instances) == 0 && len(o.Firewalls)+len(o.Reserved) > 0 {
		return &platform.Ownership{Unfinished: true}
	}
	var h *platform.Ownership
	for _, d := range o.Disks {
		h = h.Newer(ParseOwnership(d.Labels[LabelOwnership]))
	}
	return h
}

// withOwnership copies an existing cluster's ownership label to the wanted disks that specify none. The label also shows which
// version created an added node, and thus whether its disks can ever have been attached to a machine.
func (o Observed) withOwnership(disks []Disk) []Disk {
	if len(o.Disks) == 0 {
		return disks
	}
	label, out := OwnershipLabel(o.Ownership()), slices.Clone(disks)
	for i, d := range out {
		if d.Labels[LabelOwnership] == "" {
			out[i].Labels = With(d.Labels, LabelOwnership, label)
		}
	}
	return out
}

// Owners returns the owner of each node that has a machine or a disk. A machine's pool overrides that of its boot disk.
func (o Observed) Owners() map[string]platform.Owner {
	all := map[string]platform.Owner{}
	for _, d := range o.Disks {
		all[d.Node()] = platform.Owner{Pool: d.Labels[LabelPool], HasStores: all[d.Node()].HasStores || d.Role() != BootRole}
	}
	for _, i := range o.Instances {
		byDisks := all[i.Node()]
		all[i.Node()] = platform.Owner{Pool: cmp.Or(i.Labels[LabelPool], byDisks.Pool), HasStores: byDisks.HasStores || storesOf(i.Labels) > 0}
	}
	return all
}
