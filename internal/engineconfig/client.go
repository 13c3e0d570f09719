// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"net"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nodename"
)

// Client holds the settings of a client node, other than its addresses and certificates.
type Client struct {
	// Join is retry_join, which package autojoin resolves to server addresses.
	Join []string
	// AwaitJoin is set if the configuration names no server, so that the node waits for a request to join. Entries that are
	// ignored count as servers, because that request may need no token.
	AwaitJoin bool
	// Dir is where the node stores the list of known nodes. If it is empty, the list is not persisted.
	Dir string
	// Advertise is the host:port at which other nodes reach this node.
	Advertise string
	// RequestLimits are the rates of this node. A spec has them only for servers.
	RequestLimits options.RequestLimits
	// Stay keeps the node a member of the cluster on SIGTERM.
	Stay bool
}

// publicBind is the remedy for a bind address that other machines can reach, without certificates.
const publicBind = "Use an address in 127.0.0.0/8; or enable TLS with certs_dir, or ca_file, cert_file and key_file; or " + optIn

func (f *File) isClient() bool { return f.Server != nil && !*f.Server }

func (f *File) checkClientBootstrap(*Config) error {
	if f.likeConsul() && (f.Bootstrap || f.BootstrapExpect > 0) {
		return refuse("server", "false", "only a server can use bootstrap or bootstrap_expect", "Set server = true, or remove those keys.")
	}
	return nil
}

// clientSpec sets the spec and the identity of a client node.
func (f *File) clientSpec(c *Config) error {
	name, err := f.nodeName()
	if err != nil {
		return err
	}
	s := f.nodeSpec()
	s.Node = name
	c.Spec = s.WithDefaults()
	c.Client = &Client{Dir: f.DataDir, Stay: f.StaysOnTerminate}
	if err := nodename.Check(name); err != nil {
		return refuse("node_name", name, err.Error(), nodename.Rule)
	}
	if !f.secured() && !f.mayExpose() && !loopback(c.BindAddress) {
		return refusePlaintext("bind_addr", c.BindAddress, "not a loopback address, and TLS is not enabled", publicBind)
	}
	c.NodeID = cmp.Or(f.NodeID, c.defaultNodeID())
	c.DefaultName = f.NodeName == ""
	c.Client.Advertise = net.JoinHostPort(cmp.Or(f.AdvertiseAddr, c.BindAddress), strconv.Itoa(c.Ports.Server))
	return nil
}

// clientJoin sets the servers that a client node joins.
func (f *File) clientJoin(c *Config) (err error) {
	c.Client.Join, err = f.seeds(c)
	if err != nil {
		return err
	}
	for _, s := range f.Servers {
		c.Client.Join = append(c.Client.Join, s.Address)
	}
	c.Client.AwaitJoin = len(f.RetryJoin)+len(f.Servers) == 0
	if !c.Client.AwaitJoin {
		c.ignore("a client node with retry_join always rejoins", "rejoin_after_leave")
	}
	if c.Client.AwaitJoin && !f.likeConsul() { // with Consul's defaults, the node waits for `consul join`
		return refuse("retry_join", "", "required on a client node", "Specify one or more servers of the cluster, as host or as host:port with the server RPC port.")
	}
	return nil
}

// Leaves reports whether the node leaves its cluster on SIGINT (if interrupted is true) or SIGTERM. As in Consul,
// servers stay and client nodes leave by default.
func (c *Config) Leaves(interrupted bool) bool {
	switch {
	case c.Client == nil && interrupted:
		return c.ServerRules.LeaveOnInterrupt
	case c.Client == nil:
		return c.ServerRules.LeaveOnTerminate
	case interrupted:
		return !c.ServerRules.SkipLeaveOnInterrupt
	}
	return !c.Client.Stay
}
