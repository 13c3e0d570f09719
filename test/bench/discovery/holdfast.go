// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
)

// holdfast runs engines with their default settings.
type holdfast struct{ program }

func (holdfast) name() string { return holdfastName }

func (h holdfast) ca(dir string) harness.CA {
	return harness.CA{Holdfast: harness.Holdfast{h.path}, Dir: filepath.Join(dir, "ca")}
}

func (h holdfast) createCA(ctx context.Context, dir string) error {
	return h.ca(dir).Create(ctx, "")
}

func (h holdfast) configure(ctx context.Context, b *testbed, n *node, config *nodeConfig) error {
	config.top["certs_dir"] = n.dir
	if n.server {
		config.tokens["initial_management"] = b.rootToken
	}
	return h.ca(b.dir.Path).IssueNode(ctx, harness.Node{Name: n.name, Host: n.ip, Client: !n.server}, n.dir)
}

func (h holdfast) command(configFile string) []string {
	return harness.Holdfast{h.path}.Engine("-config-file", configFile)
}

func (holdfast) term(ctx context.Context, server caller) (uint64, error) {
	var status api.NodeStores
	if err := server.get(ctx, "/_status/stores", &status); err != nil {
		return 0, err
	}
	own, err := harness.StatusOf(status)
	return own.Term, err
}

func (holdfast) ready(ctx context.Context, server caller, _ uint64) error {
	return server.get(ctx, "/_status/ready", nil)
}
