// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
)

// consulAgent checks the block against the node and its machine. applyOptions has validated and copied it.
func (f *File) consulAgent(c *Config) error {
	a := c.ConsulAgent
	switch {
	case a == options.ConsulAgent{}:
		return nil
	case c.Client == nil:
		return &problem.Cause{What: "the configuration is refused", Field: "consul_agent",
			Why: "consul_agent is set, but only a client node can take the place of Consul's agent", Next: "Set server = false, or remove consul_agent."}
	case f.DataDir == "":
		return refuse("data_dir", "", "it is required with consul_agent", "Specify a new directory, in which the node records what it has adopted.")
	case filepath.Clean(f.DataDir) == a.DataDir:
		return refuse("data_dir", f.DataDir, "the same as consul_agent.data_dir", "Give the node a new directory, such as /var/lib/holdfast.")
	}
	if a.HTTPSAddress == "" {
		c.ignore("consul_agent.https_address is not set", "consul_agent.ca_file", "consul_agent.cert_file", "consul_agent.key_file")
	}
	if !a.Running() {
		c.ignore("consul_agent has no address", "consul_agent.token_file")
		return nil
	}
	c.spareAgentFiles()
	own := c.OwnListeners()
	ports := agentapi.Ports{Server: c.Ports.Server, HTTP: portOf(own.HTTP), HTTPS: portOf(own.HTTPS), DNS: portOf(own.DNS)}
	if e := agentapi.CheckConsulPorts(a, ports); e != nil {
		return f.withConfigKeys(e)
	}
	for _, l := range [][2]string{{"http_address", a.HTTPAddress}, {"https_address", a.HTTPSAddress}, {"dns_address", a.DNSAddress}} {
		if l[1] != "" && !isOwnAddress(netip.MustParseAddrPort(l[1]).Addr()) {
			return refuse("consul_agent."+l[0], l[1], "not an address of this machine", "Specify the agent on this machine. Each agent needs a node of its own.")
		}
	}
	if _, err := redirect.NewPlan(a, own); err != nil {
		c.Warnings = append(c.Warnings, "holdfast redirect will fail: "+err.Error())
	}
	return nil
}

// spareAgentFiles ignores the paths that a copy of the agent's configuration shares with the agent. The node would overwrite,
// rotate and delete those files. A path that names Holdfast was chosen for the node.
func (c *Config) spareAgentFiles() {
	for key, path := range map[string]*string{"pid_file": &c.PIDFile, "log_file": &c.LogFile} {
		if *path != "" && !strings.Contains(strings.ToLower(*path), "holdfast") {
			*path = ""
			c.ignore(`the file may belong to the agent in consul_agent: give the node a path that contains "holdfast"`, key)
		}
	}
}

// AgentRoutes returns the addresses that are redirected from a Consul agent to the node, if any.
func (c *Config) AgentRoutes() []redirect.Route {
	if !c.ConsulAgent.Running() {
		return nil
	}
	plan, _ := redirect.NewPlan(c.ConsulAgent, c.OwnListeners()) // nothing can be redirected then, which consulAgent has reported
	return plan.Routes
}

// CheckAgentAddresses returns an error if next removes consul_agent, and does not listen on the agent's addresses. The node that
// runs with c keeps serving them, so their clients would fail only at its next start.
func (c *Config) CheckAgentAddresses(next *Config) error {
	if next.ConsulAgent.Running() {
		return nil
	}
	for _, r := range c.AgentRoutes() {
		if !next.OwnListeners().Receive(r) {
			return fmt.Errorf("after a restart, this node would not serve %s at %s, as Consul's agent did: set ports.%s = %d, and add %s to client_addr",
				r.Protocol.Name(), r.Agent, r.Protocol, r.Agent.Port(), r.Agent.Addr())
		}
	}
	return nil
}

// OwnListeners returns the TCP and UDP addresses on which the node serves clients.
func (c *Config) OwnListeners() redirect.Listeners {
	var https string
	if c.TLS != nil {
		https = c.TLS.HTTPSAddress
	}
	return redirect.Listeners{
		HTTP:  parseListeners(c.HTTPAddress, c.Listeners.HTTP),
		HTTPS: parseListeners(https, c.Listeners.HTTPS),
		DNS:   parseListeners(c.DNSAddress, c.Listeners.DNS),
	}
}

// parseListeners omits Unix sockets, and an empty first address.
func parseListeners(first string, more []string) (all []netip.AddrPort) {
	for _, text := range slices.Concat([]string{first}, more) {
		host, port, _ := net.SplitHostPort(text)
		if host == "localhost" {
			host = "127.0.0.1"
		}
		if address, err := netip.ParseAddrPort(net.JoinHostPort(host, port)); err == nil {
			all = append(all, address)
		}
	}
	return all
}

// portOf returns the port that the listeners of a protocol share, or zero.
func portOf(listeners []netip.AddrPort) int {
	if len(listeners) == 0 {
		return 0
	}
	return int(listeners[0].Port())
}

// isOwnAddress reports whether the machine has an address. It binds the address, because a sandbox may forbid listing them.
func isOwnAddress(ip netip.Addr) bool {
	if ip.IsLoopback() || ip.IsUnspecified() {
		return true
	}
	conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	return err == nil && conn.Close() == nil
}
