// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
)

// A firewall for Consul admits only ports.serf_lan on the machine of a client node, so a new one with Consul's defaults listens
// there. As in Consul, that holds even if ports.server is set, because servers and client nodes may share a file.
//
// Releases up to 0.5.0 used ports.server. A node that has run under one keeps it: its firewall may admit no other port, and it
// would lose its sessions if it returned at another address.

// gossipPortFile is an empty file in the data directory of a client node that listens on ports.serf_lan.
const gossipPortFile = "use-serf-lan"

// hasRunAsClient reports whether Holdfast has used a directory. With an error it returns true, because it may have. It ignores
// other files, because Consul may have left them. Releases up to 0.6.0 wrote config-checked.
func hasRunAsClient(dir string) (bool, error) {
	for _, name := range []string{"config-checked", nameFile, "members.json", "acl-mode.json"} {
		if found, err := findFile(dir, name); found || err != nil {
			return true, err
		}
	}
	return false, nil
}

// findFile reports whether a directory has a file. It returns an error if that cannot be determined.
func findFile(dir, name string) (bool, error) {
	_, err := os.Stat(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// mayUseGossipPort reports whether the node's directory decides its port. The configuration of a node without one was not
// written for Consul, which requires a directory.
func mayUseGossipPort(c *engineconfig.Config) bool {
	return c.Client != nil && c.Client.Dir != "" && c.Defaults != engineconfig.HoldfastDefaults
}

// clientPort chooses the port at which a client node accepts other nodes.
type clientPort struct {
	// once keeps a reload from reading the data disk, which may hang.
	once   sync.Once
	gossip bool
	// err is set if the directory could not be read. It prevents a start, but not a validation, which another user may run.
	err error
}

// choose moves a new client node to ports.serf_lan, unless that is disabled. Any other node in front of a Consul agent leaves that
// port alone: it would open it as soon as it is free, and so prevent the agent's next start.
func (p *clientPort) choose(c *engineconfig.Config) {
	switch only := p.isGossipPort(c); {
	case c.Listeners.Gossip == "":
	case only:
		host, _, _ := net.SplitHostPort(c.Client.Advertise) // validated
		_, port, _ := net.SplitHostPort(c.Listeners.Gossip) // likewise
		c.Client.Advertise = net.JoinHostPort(host, port)
		c.Ignored["ports.server"] = "this client node listens only on ports.serf_lan, unless that is -1"
	case c.ConsulAgent.Running():
		c.Listeners.Gossip = ""
		c.Ignored["ports.serf_lan"] = "the port belongs to the agent in consul_agent"
	}
}

// isGossipPort reports whether the node accepts other nodes only on ports.serf_lan.
func (p *clientPort) isGossipPort(c *engineconfig.Config) bool {
	if !mayUseGossipPort(c) {
		return false
	}
	p.once.Do(func() {
		recorded, recordErr := findFile(c.Client.Dir, gossipPortFile)
		used, usedErr := hasRunAsClient(c.Client.Dir)
		p.gossip = recorded || !used
		if err := cmp.Or(recordErr, usedErr); err != nil {
			p.err = fmt.Errorf("read which port this client node uses: %w", err)
		}
	})
	return p.gossip
}

// recordClientPort creates gossipPortFile and consulChecksFile in a new directory. It must return before the node writes anything else there.
func recordClientPort(c *engineconfig.Config, log hclog.Logger) {
	if !mayUseGossipPort(c) {
		return
	}
	if used, _ := hasRunAsClient(c.Client.Dir); used { // the start has refused a directory that cannot be read
		return
	}
	for _, name := range []string{gossipPortFile, consulChecksFile} {
		file := filepath.Join(c.Client.Dir, name)
		err := vfs.OS{}.MkdirAll(c.Client.Dir)
		if err == nil {
			err = vfs.WriteFileAtomic(vfs.OS{}, file, nil)
		}
		if err != nil {
			log.Warn("could not record that the node is new: create this empty file, or the next start may use ports.server and stricter checks", "file", file, "error", err)
		}
	}
}
