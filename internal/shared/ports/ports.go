// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package ports lists the ports on which a node can listen. The overload benchmark generates its loads from this list, and
// a test of the configuration fails for a port that is missing here.
package ports

// A Protocol is what a port serves.
type Protocol string

// The protocols.
const (
	HTTP  Protocol = "http"
	HTTPS Protocol = "https"
	DNS   Protocol = "dns"
	// Peer is the protocol between nodes. It uses TLS if the node has certificates.
	Peer Protocol = "peer"
	// Health is plain HTTP with the single route GET /_status/ready.
	Health Protocol = "health"
	// WAN is HTTP between the servers of datacenters, with the limits of HTTP and HTTPS. Only consul agent serves it.
	WAN Protocol = "wan"
)

// A Listener is one socket on which servers and client nodes accept traffic.
type Listener struct {
	Name string
	// Key is the configuration key of the port.
	Key string
	// Network is "tcp" or "udp".
	Network  string
	Protocol Protocol
}

// Listeners returns all listeners. Further addresses and Unix sockets repeat one of these.
func Listeners() []Listener {
	return []Listener{
		{"http", "ports.http", "tcp", HTTP},
		{"https", "ports.https", "tcp", HTTPS},
		{"server", "ports.server", "tcp", Peer},
		{"gossip", "ports.serf_lan", "tcp", Peer},
		{"dns-tcp", "ports.dns", "tcp", DNS},
		{"dns-udp", "ports.dns", "udp", DNS},
		{"health", "load_balancer.health_port", "tcp", Health},
		{"wan", "ports.serf_wan", "tcp", WAN},
	}
}
