// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sim

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/judge"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/schedule"
)

const (
	// appService is the service that each node has in its configuration.
	appService = "app"
	// recoveryToken is the secret with which a script on a machine joins its node.
	recoveryToken = "5f1d3c52-0000-4000-8000-00000000000e"
	// scriptInterval is the pause between two runs of that script.
	scriptInterval = 2 * time.Second
)

// discovers reports whether the nodes are configured as for Consul.
func (w *world) discovers() bool { return w.config.Discovery != "" }

func addressesOf(servers []*machine) (all []string) {
	for _, s := range servers {
		all = append(all, s.address())
	}
	return all
}

// configureDiscoveryLocked changes a configuration to what `consul agent` derives from a file without a list of servers.
func (s *machine) configureDiscoveryLocked(cfg *node.Config) {
	w := s.w
	cfg.Definitions.Services = []json.RawMessage{json.RawMessage(`{"name": "` + appService + `", "port": 80}`)}
	cfg.NoACLs = !w.config.ACLs
	if w.config.ACLs {
		cfg.Restrictions.ACL = node.ACLConfig{
			Enabled: true, Deny: true, InitialManagementToken: managementToken, RecoveryToken: recoveryToken,
			RegistrationToken: managementToken, DNSToken: managementToken,
		}
	}
	cfg.Gossip = &node.Gossip{Key: w.gossipKey(false)}
	switch {
	case s.mu.scripted:
		cfg.Gossip.AwaitJoin = s.isClient()
	case w.config.Discovery == schedule.ByTag:
		cfg.Gossip.Lookup = func(context.Context) []string { return addressesOf(w.members()) }
	case w.config.Discovery == schedule.ByTemplate:
		for _, first := range w.all[:w.config.Servers] {
			cfg.Gossip.Join = append(cfg.Gossip.Join, first.firstIP+":8300")
		}
	case s.isClient():
		cfg.Gossip.Join = addressesOf(w.members()[:1])
	default:
		cfg.Gossip.Join = addressesOf(w.members())
	}
	if s.isClient() {
		cfg.ClusterID = ""
		return
	}
	cfg.Servers = serverList([]*machine{s})
	cfg.FindServers, cfg.BootstrapExpect = true, minServers
}

// errStoppedWhilePending is the result of a start that was asked to stop before the server had found its cluster.
var errStoppedWhilePending = errors.New("stopped without a cluster")

// discover starts a server as package daemon does: in the cluster of its store, or else in the one that it finds. Its
// search ends with life, or when it is asked to stop.
func discover(life context.Context, asked <-chan bool, cfg node.Config) (program, error) {
	dir := cfg.Stores[0].Path
	id, err := store.Read(dir)
	if err != nil {
		return nil, err
	}
	if id.ClusterID == "" {
		return awaitCluster(life, asked, cfg)
	}
	saved, err := node.SavedServers(dir)
	if err != nil {
		return nil, err
	}
	others := slices.DeleteFunc(saved.Servers, func(o node.Server) bool { return o.Name == cfg.Node })
	cfg.ClusterID, cfg.Joins, cfg.Servers = id.ClusterID, saved.Joins, append(others, cfg.Servers...)
	return node.Start(life, cfg)
}

func awaitCluster(life context.Context, asked <-chan bool, cfg node.Config) (program, error) {
	pending, err := node.Listen(cfg, cfg.BootstrapExpect)
	if err != nil {
		return nil, err
	}
	select {
	case <-pending.Found():
		return pending.Start(life, cfg.NodeID)
	case <-pending.Done():
		err = pending.Wait()
	case <-asked:
		err = errStoppedWhilePending
	case <-life.Done():
		err = errStoppedWhilePending
	}
	return nil, errors.Join(err, shutDown(pending))
}

// joinByScript removes retry_join from the node's file, and installs the script. Both take effect at the next start.
func (s *machine) joinByScript() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.scripted = true
}

// runScript runs `consul join` whenever `consul info` shows no peers or no servers, until the process has ended.
func (s *machine) runScript(p *process) {
	token := ""
	if s.w.config.ACLs {
		token = recoveryToken
	}
	local := s.w.connect(s.name, token)
	defer local.Close()
	judge.Every(scriptInterval, p.life.Done(), func() {
		ctx, cancel := context.WithTimeout(p.life, judge.RequestTime)
		defer cancel()
		stats, err := local.Stats(ctx)
		if err == nil && (stats["raft"]["num_peers"] == "0" || stats["consul"]["known_servers"] == "0") {
			s.joinServers(p, local)
		}
	})
}

func (s *machine) joinServers(p *process, local *api.Client) {
	for _, server := range without(s.w.members(), s) {
		ctx, cancel := context.WithTimeout(p.life, judge.RequestTime)
		s.w.Note("%s: the script joins %s: %v", s.name, server.name, local.Join(ctx, server.address()))
		cancel()
	}
}
