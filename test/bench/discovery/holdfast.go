// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// holdfast runs engines with their default settings.
type holdfast struct{ program }

func (holdfast) name() string { return holdfastName }

func (h holdfast) createCA(ctx context.Context, dir string) error {
	_, err := h.run(ctx, dir, "cert", "create-ca", "--certs-dir=ca")
	return err
}

func (h holdfast) configure(ctx context.Context, b *testbed, n *node, config *nodeConfig) error {
	config.top["certs_dir"] = n.dir
	if n.server {
		config.tokens["initial_management"] = b.rootToken
	}
	if _, err := h.run(ctx, b.dir.Path, "cert", "create-node", n.name, n.ip, "--certs-dir=ca", fmt.Sprint("--client-node=", !n.server)); err != nil {
		return err
	}
	ca := filepath.Join(b.dir.Path, "ca")
	return errors.Join(os.Link(ca+"/ca.crt", n.dir+"/ca.crt"), os.Rename(ca+"/node.crt", n.dir+"/node.crt"), os.Rename(ca+"/node.key", n.dir+"/node.key"))
}

func (h holdfast) command(configFile string) []string {
	return []string{h.path, "engine", "-config-file", configFile}
}

func (holdfast) term(ctx context.Context, server caller) (uint64, error) {
	var status api.NodeStores
	if err := server.get(ctx, "/_status/stores", &status); err != nil {
		return 0, err
	}
	if len(status.Stores) == 0 || len(status.Stores[0].Partitions) == 0 {
		return 0, errors.New("the server has no partition yet")
	}
	return status.Stores[0].Partitions[0].Term, nil
}

func (holdfast) ready(ctx context.Context, server caller, _ uint64) error {
	return server.get(ctx, "/_status/ready", nil)
}
