// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

import "strings"

// Ownership records which Terraform state manages a cluster. It is stored on the platform, so that all states see the same
// record. A cluster that 0.1.0 created has no record until one is set, and until then only its own state knows
// whether it is protected.
type Ownership struct {
	// OwnerID identifies the state that created or last adopted the cluster. It is a random value that the state stores
	// too, in order to detect an adoption by another state. It is not a secret.
	OwnerID string `json:"word"`
	// Protected prevents every state from destroying the cluster.
	Protected bool `json:"protected"`
	// Unfinished is set until the apply that creates the cluster completes. The next apply resumes an unfinished
	// creation.
	Unfinished bool `json:"unfinished,omitempty"`
	// Revision increases with every change. Records can differ if a machine was unreachable during a write, and the
	// highest revision wins. A new cluster starts at 0. Releases up to 0.2.0 stored 1 for it.
	Revision int `json:"revision"`
}

// Unopened reports whether h is the first record of a new cluster. An apply raises the revision in all records before
// any server accepts clients, so a single record at revision 0 proves that no apply has opened the cluster. An operator
// can open it without raising the revision, as 0.2.0 did, so callers must also query the servers. h may be nil.
func (h *Ownership) Unopened() bool {
	return h != nil && h.Unfinished && h.OwnerID != "" && h.Revision == 0
}

// Newer returns the record with the higher revision, or h if they are equal. Either may be nil.
func (h *Ownership) Newer(o *Ownership) *Ownership {
	if h == nil || o != nil && o.Revision > h.Revision {
		return o
	}
	return h
}

// rebuildSuffix is appended to the owner ID of a state that is recreating its cluster after a total loss.
const rebuildSuffix = "_r"

// RebuildOwnership returns the record that the given owner stores while it recreates its cluster. The record identifies any
// part of the new cluster as belonging to an interrupted rebuild. It is not protected, because the cluster has no data yet.
// The parameter was is the previous record, and may be nil.
func RebuildOwnership(ownerID string, was *Ownership) Ownership {
	h := Ownership{OwnerID: ownerID + rebuildSuffix, Unfinished: true, Revision: 1}
	if was != nil {
		h.Revision = was.Revision + 1
	}
	return h
}

// Rebuilding reports whether the given owner started to recreate the cluster and has not finished. h may be nil.
func (h *Ownership) Rebuilding(ownerID string) bool {
	return h != nil && h.OwnerID == ownerID+rebuildSuffix
}

// IsRebuild is like Rebuilding for any owner.
func (h *Ownership) IsRebuild() bool { return h != nil && strings.HasSuffix(h.OwnerID, rebuildSuffix) }

// Foreign reports whether a state other than the given owner manages the cluster. h may be nil. An unfinished record
// without an owner ID stands for leftovers that have no record, such as firewall rules, and belongs to no state.
func (h *Ownership) Foreign(ownerID string) bool {
	return h != nil && h.OwnerID != ownerID && !h.Rebuilding(ownerID) && (h.OwnerID != "" || !h.Unfinished)
}
