// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"net"
	"net/netip"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/wan"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
)

type (
	// Listeners configures additional listeners for each protocol, and can disable the node's main HTTP and HTTPS
	// listeners.
	Listeners = frontend.Listeners
	// SocketPermissions are the permissions of a node's Unix sockets.
	SocketPermissions = frontend.SocketPermissions
	// WAN configures the port at which the servers of several datacenters find each other.
	WAN = wan.Config
)

// validatePlain checks the addresses of plain HTTP and DNS.
func (c *Config) validatePlain() error {
	type listener struct{ field, address string }
	var all []listener
	if !c.Listeners.NoHTTP {
		all = append(all, listener{"HTTPAddress", c.HTTPAddress})
	}
	for _, address := range c.Listeners.HTTP {
		if !strings.HasPrefix(address, frontend.UnixScheme) {
			all = append(all, listener{"Listeners.HTTP", address})
		}
	}
	if c.DNSAddress != "" {
		all = append(all, listener{"DNSAddress", c.DNSAddress})
	}
	for _, address := range c.Listeners.DNS {
		all = append(all, listener{"Listeners.DNS", address})
	}
	for _, l := range all {
		host, _, err := net.SplitHostPort(l.address)
		if err != nil {
			return refuse(l.field, l.address, "use host:port")
		}
		if err := requireLoopback(l.field, host); err != nil && !c.Listeners.Plaintext {
			return err
		}
	}
	return nil
}

// validateWAN refuses a WAN port that is less protected than the server port.
func (c *Config) validateWAN() error {
	w := c.WAN
	if w == nil {
		return nil
	}
	host, _, err := net.SplitHostPort(w.Address)
	switch {
	case err != nil:
		return refuse("WAN.Address", w.Address, "use host:port")
	case w.Lookup == nil:
		return refuse("WAN.Lookup", "", "specify how to find other servers")
	case w.Security == nil && c.Security != nil:
		return refuse("WAN.Security", "", "it is required with Security")
	case w.Security == nil && !c.Listeners.Plaintext:
		return requireLoopback("WAN.Address", host)
	}
	return nil
}

func (c *Config) validateLoadBalancer() error {
	lb := c.LoadBalancer
	ip, err := netip.ParseAddr(lb.Address)
	switch {
	case lb == LoadBalancer{}:
	case lb.HealthPort < 1 || lb.HealthPort > 65535:
		return refuse("LoadBalancer.HealthPort", lb.HealthPort, "use a port from 1 to 65535")
	case lb.Address == "":
	case err != nil || ip.IsUnspecified():
		return refuse("LoadBalancer.Address", lb.Address, "use the IP address of the load balancer")
	case c.Security == nil:
		return refuse("LoadBalancer.Address", lb.Address, "only HTTPS listens there, which requires Security")
	}
	return nil
}
