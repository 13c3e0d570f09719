// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"encoding/json"
	"errors"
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

// readSpec returns the zero value if the node's spec is missing or damaged.
func (l *Local) readSpec(node string) (storedSpec, error) {
	var file struct {
		Spec storedSpec `json:"spec"`
	}
	b, err := os.ReadFile(filepath.Join(l.nodeDir(node), "spec.json"))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return storedSpec{}, l.failed("read the spec of node "+node, err)
	}
	if json.Unmarshal(b, &file) != nil {
		return storedSpec{}, nil //nolint:nilerr // a missing or damaged spec has no value
	}
	return file.Spec, nil
}

// poolOf returns the pool that created a node, or to which it has moved.
func (l *Local) poolOf(rec *record, node string) (string, error) {
	if n := rec.Nodes[node]; !n.Client || n.Pool != "" {
		return n.Pool, nil
	}
	stored, err := l.readSpec(node)
	return platform.MarkedPool(stored.NodeMeta, stored.Cluster.ID), err
}

// checkPool returns an error unless a pool may manage a node.
func (l *Local) checkPool(rec *record, node, pool string) error {
	own, err := l.poolOf(rec, node)
	if err != nil {
		return err
	}
	return platform.CheckPool(node, own, pool)
}
