// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

import "strings"

// Hold is what a place has on record of who holds the cluster in it, so that it holds for every
// Terraform state alike. Clusters of the first release have none until one is set: then
// nobody but their state knows whether they are protected.
type Hold struct {
	// Word is a random one, that the state which made the cluster or took it over last knows, too. It
	// is no secret: it tells whether another state has taken the cluster over since.
	Word string `json:"word"`
	// Protected: the cluster is not destroyed, from whichever state.
	Protected bool `json:"protected"`
	// Unfinished: the apply that makes the cluster has not come to its end. The next one goes on with it.
	Unfinished bool `json:"unfinished,omitempty"`
	// Revision rises with every change. Of several records that differ, as a machine did not
	// answer when one was written, the highest one counts. A new cluster starts at 0, or at 1 up to release 0.2.0.
	Revision int `json:"revision"`
}

// Unopened reports whether the hold is the first one of a new cluster. An apply raises the revision in all records
// before any server accepts clients, so a single record at revision 0 proves that no apply has opened the cluster.
// An operator or release 0.2.0 opens it without raising the revision, so also ask the servers. h may be nil.
func (h *Hold) Unopened() bool { return h != nil && h.Unfinished && h.Word != "" && h.Revision == 0 }

// Newer is the one of two holds that counts; either may be nil.
func (h *Hold) Newer(o *Hold) *Hold {
	if h == nil || o != nil && o.Revision > h.Revision {
		return o
	}
	return h
}

// rebuildSuffix marks the word of a state that is creating its cluster again after a total loss.
const rebuildSuffix = "_r"

// RebuildHold returns the hold that the state with word records while it creates its cluster again. Any part of the
// new cluster identifies an interrupted rebuild by it. It is not protected, because the cluster has no data yet. was may be nil.
func RebuildHold(word string, was *Hold) Hold {
	h := Hold{Word: word + rebuildSuffix, Unfinished: true, Revision: 1}
	if was != nil {
		h.Revision = was.Revision + 1
	}
	return h
}

// Rebuilding reports whether the state with word started to create the cluster again and has not finished. h may be nil.
func (h *Hold) Rebuilding(word string) bool { return h != nil && h.Word == word+rebuildSuffix }

// IsRebuild is Rebuilding for any state.
func (h *Hold) IsRebuild() bool { return h != nil && strings.HasSuffix(h.Word, rebuildSuffix) }

// Foreign reports whether a state other than the one with word holds the cluster. h may be nil. An unfinished hold
// without a word stands for remains that have no record, such as firewall rules, and belongs to no state.
func (h *Hold) Foreign(word string) bool {
	return h != nil && h.Word != word && !h.Rebuilding(word) && (h.Word != "" || !h.Unfinished)
}
