// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
)

// consul runs agents with the settings that HashiCorp recommends for performance: the WAL and streaming if the version
// has them, and no limit on connections that the load could reach. The service mesh and update checks are disabled.
type consul struct{ program }

func (consul) name() string { return consulName }

// before reports whether the version is older than 1.minor.
func (c consul) before(minor int) bool {
	var own int
	_, err := fmt.Sscanf(c.banner, "Consul v1.%d.", &own)
	return err == nil && own < minor
}

func (c consul) createCA(ctx context.Context, dir string) error {
	for _, args := range [][]string{{"tls", "ca", "create"}, {"tls", "cert", "create", "-server"}, {"tls", "cert", "create", "-client"}} {
		if _, err := c.run(ctx, dir, args...); err != nil {
			return err
		}
	}
	return nil
}

// consulCertificates returns the files that createCA creates for "server" or "client".
func consulCertificates(b *testbed, role string) (ca, cert, key string) {
	base := filepath.Join(b.dir.Path, "dc1-"+role+"-consul-0")
	return filepath.Join(b.dir.Path, "consul-agent-ca.pem"), base + ".pem", base + "-key.pem"
}

func (c consul) configure(_ context.Context, b *testbed, n *node, config *nodeConfig) error {
	role, management := "client", "initial_management"
	if c.before(11) {
		management = "master"
	}
	if n.server {
		role, config.tokens[management] = "server", b.rootToken
	}
	ca, cert, key := consulCertificates(b, role)
	connections := b.size.Watchers + 1000
	maps.Copy(config.top, object{
		"ca_file": ca, "cert_file": cert, "key_file": key,
		"verify_incoming_rpc": true, "verify_outgoing": true, "verify_server_hostname": true,
		"disable_update_check": true, "primary_datacenter": "dc1", "connect": object{"enabled": false},
		"limits": object{"http_max_conns_per_client": connections, "rpc_max_conns_per_client": connections},
	})
	config.tokens["agent"], config.ports["serf_wan"] = b.rootToken, -1
	if !c.before(15) {
		config.top["raft_logstore"], config.top["peering"], config.ports["grpc_tls"] = object{"backend": "wal"}, object{"enabled": false}, -1
	}
	return nil
}

func (c consul) command(configFile string) []string {
	return []string{"env", "CHECKPOINT_DISABLE=1", c.path, "agent", "-config-file", configFile}
}

// raftStats is part of the response of /v1/agent/self.
type raftStats struct {
	Term    uint64 `json:"term,string"`
	Applied uint64 `json:"applied_index,string"`
}

func (consul) stats(ctx context.Context, server caller) (raftStats, error) {
	var self struct{ Stats struct{ Raft raftStats } }
	err := server.get(ctx, "/v1/agent/self", &self)
	return self.Stats.Raft, err
}

func (c consul) term(ctx context.Context, server caller) (uint64, error) {
	stats, err := c.stats(ctx, server)
	return stats.Term, err
}

// ready cannot rely on a stale read, because a server forwards those until it has heard from the leader.
func (c consul) ready(ctx context.Context, server caller, index uint64) error {
	stats, err := c.stats(ctx, server)
	if err == nil && stats.Applied < index {
		err = fmt.Errorf("the server has applied index %d of %d", stats.Applied, index)
	}
	return err
}
