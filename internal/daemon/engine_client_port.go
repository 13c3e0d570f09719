// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
)

// A firewall for Consul admits only ports.serf_lan on the machine of a client node, so a new one with Consul's defaults listens
// there. As in Consul, that holds even if ports.server is set, because servers and client nodes may share a file.
//
// Earlier releases used ports.server. A node that has run under one keeps it: its firewall may admit no other port, and it
// would lose its sessions if it returned at another address.

// gossipPortFile is an empty file in the data directory of a client node that listens on ports.serf_lan.
const gossipPortFile = "use-serf-lan"

// newNodeFile is an empty file in the data directory of a client node that no earlier release has run. Unlike gossipPortFile,
// operators never create it.
const newNodeFile = "consul-defaults"

var firstStartFiles = []string{gossipPortFile, newNodeFile}

// hasRunAsClient reports whether Holdfast has used a directory. It ignores other files, because Consul may have left them.
func hasRunAsClient(dir string) bool {
	own := []string{spellingFile, nameFile, "members.json", "acl-mode.json"}
	return slices.ContainsFunc(own, func(name string) bool { return hasFile(dir, name) })
}

func hasFile(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return err == nil
}

// mayUseGossipPort reports whether the node's directory decides its port. A node without one may have been upgraded, and its
// configuration was not written for Consul, which requires a directory.
func mayUseGossipPort(c *config.Config) bool {
	return c.Client != nil && c.Client.Dir != "" && c.Defaults != config.HoldfastDefaults
}

// clientPort chooses the port at which a client node accepts other nodes.
type clientPort struct {
	// once keeps a reload from reading the data disk, which may hang.
	once          sync.Once
	gossip, fresh bool
}

func (p *clientPort) read(dir string) {
	p.once.Do(func() {
		unused := !hasRunAsClient(dir)
		p.gossip = unused || hasFile(dir, gossipPortFile)
		p.fresh = unused || hasFile(dir, newNodeFile)
	})
}

// isNew reports whether the node with this directory has never run under an earlier release.
func (p *clientPort) isNew(dir string) bool {
	p.read(dir)
	return p.fresh
}

// choose moves a new client node to ports.serf_lan, unless that is disabled.
func (p *clientPort) choose(c *config.Config) {
	if !mayUseGossipPort(c) {
		return
	}
	p.read(c.Client.Dir)
	if !p.gossip || c.Listeners.Gossip == "" {
		return
	}
	host, _, _ := net.SplitHostPort(c.Client.Advertise) // validated
	_, port, _ := net.SplitHostPort(c.Listeners.Gossip) // likewise
	c.Client.Advertise = net.JoinHostPort(host, port)
	c.Ignored["ports.server"] = "this client node listens only on ports.serf_lan, unless that is -1"
}

// recordClientPort creates firstStartFiles in a new directory. It must return before the node writes anything else there.
func recordClientPort(c *config.Config, log hclog.Logger) {
	if !mayUseGossipPort(c) || hasRunAsClient(c.Client.Dir) {
		return
	}
	for _, name := range firstStartFiles {
		file := filepath.Join(c.Client.Dir, name)
		err := vfs.OS{}.MkdirAll(c.Client.Dir)
		if err == nil {
			err = vfs.WriteFileAtomic(vfs.OS{}, file, nil)
		}
		if err != nil {
			log.Warn("could not record that the node is new: create this empty file, or the next start may use the port and checks of 0.5.0", "file", file, "error", err)
		}
	}
}
