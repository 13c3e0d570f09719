// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"encoding/json"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// storedSpec is the part of an agent's spec that identifies its node while the agent does not run.
type storedSpec struct {
	Cluster  agentapi.Cluster  `json:"cluster"`
	NodeMeta map[string]string `json:"node_meta"`
}

// readSpec returns the zero value if the node has no readable spec.
func (l *Local) readSpec(node string) storedSpec {
	var file struct {
		Spec storedSpec `json:"spec"`
	}
	b, err := os.ReadFile(filepath.Join(l.nodeDir(node), "spec.json"))
	if err != nil || json.Unmarshal(b, &file) != nil {
		return storedSpec{}
	}
	return file.Spec
}

// poolOf returns the pool that created a node, or to which it has moved.
func (l *Local) poolOf(rec *record, node string) string {
	if n := rec.Nodes[node]; !n.Client || n.Pool != "" {
		return n.Pool
	}
	stored := l.readSpec(node)
	return platform.MarkedPool(stored.NodeMeta, stored.Cluster.ID)
}
