// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/nodedir"
)

// SocketName is the default name of the API socket.
const SocketName = nodedir.SocketName

// storesRecord is the content of stores.json. Stores are in the spec's order, because a store's position determines its
// partition.
type storesRecord struct {
	Format int           `json:"format"`
	Stores []storeRecord `json:"stores"`
	// Sides are the side directories that the stores' logs may be armed on, see
	// sides.go.
	Sides []string `json:"sides,omitempty"`
	// SideMounts maps each side directory on a managed disk to its mount point.
	SideMounts map[string]string `json:"side_mounts,omitempty"`
}

type storeRecord struct {
	Path string `json:"path"`
	ID   string `json:"id"`
}

func (r *storesRecord) id(path string) string {
	for _, s := range r.Stores {
		if s.Path == path {
			return s.ID
		}
	}
	return ""
}

func (r *storesRecord) ids() map[string]string {
	ids := map[string]string{}
	for _, s := range r.Stores {
		ids[s.Path] = s.ID
	}
	return ids
}
