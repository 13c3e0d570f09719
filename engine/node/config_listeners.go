// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"net"
	"net/netip"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
)

type (
	// Listeners configures additional listeners for each protocol, and can disable the node's main HTTP and HTTPS
	// listeners.
	Listeners = frontend.Listeners
	// SocketPermissions are the permissions of a node's Unix sockets.
	SocketPermissions = frontend.SocketPermissions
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
