// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"net"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/wan"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Shared is the part of a node's configuration that node.Config and Options both embed, so that it is passed as one value.
// Package node fills in the defaults that the comments name.
type Shared struct {
	// Common is passed on to the handlers of the HTTP API.
	wiring.Common

	// ClusterID identifies the cluster, Node and NodeID this node. The name is for display; the IDs must match the stores'
	// identity files.
	ClusterID, Node, NodeID string
	// Version is reported unchanged in /_status/stores.
	Version string
	// Servers are all servers of the cluster, including this one. The list must be identical on each of them, because a
	// server with an empty log bootstraps from it.
	Servers []contract.Server

	// HTTPAddress is the host:port of the plain HTTP API. The default is node.Config.HTTPPort on its BindAddress, or on
	// 127.0.0.1 if that is not a loopback address.
	HTTPAddress string
	// HTTPHosts are host names that clients may use for HTTPAddress, in addition to IP addresses, localhost and the
	// loopback names of /etc/hosts. "*" allows any.
	HTTPHosts []string
	// DisableHTTPFastPath makes net/http serve every request, including short ones.
	DisableHTTPFastPath bool
	// HTTPSAddress is the host:port of the HTTP API over TLS; port 8501 on BindAddress by default. It requires Security.
	HTTPSAddress string
	// DNSAddress is the loopback host:port on which the node serves DNS from the catalog; empty disables DNS. Domain is the
	// DNS domain; consul by default.
	DNSAddress, Domain string
	DNS                dnsserver.Options
	// Listeners add listeners to these or disable them, and can allow other addresses than loopback without TLS.
	Listeners Listeners
	// AdvertiseAddress is the host:port at which other servers reach ServerPort; BindAddress and ServerPort by default.
	AdvertiseAddress string
	// LoadBalancer adds a health port, and listeners at the address of a passthrough load balancer.
	LoadBalancer LoadBalancer
	// Gossip configures the node's membership in the gossip pool; nil disables gossip.
	Gossip *Gossip
	// WAN, if set, makes a server find further datacenters, and serve their requests.
	WAN *wan.Config

	// Limits restrict memory, data, connections and request rates.
	Limits admission.Limits
	// RetryWindow is how long a request waits for a leader and is retried across elections; 7 s by default, like Consul's
	// rpc_hold_timeout.
	RetryWindow time.Duration
	// ConfigProblems are reported unchanged in /_status/stores.
	ConfigProblems []api.Problem
	// HostProblems returns further problems for /_status/stores. It must not block, and may be nil.
	HostProblems func() []api.Problem

	// Logger receives the node's log; nil discards it.
	Logger hclog.Logger
	// Network listens and dials; TCP by default.
	Network peernet.Network
	// ListenHTTP opens a listener of the HTTP API on host:port; TCP by default.
	ListenHTTP func(address string) (net.Listener, error)
	// ListenDNS, if set, opens a stream listener for DNS on host:port, in place of the UDP and TCP sockets.
	ListenDNS func(address string) (net.Listener, error)
	// Security, if set, adds TLS to Network and opens HTTPSAddress.
	Security peernet.Security
	// TimeOfDay is the clock that servers compare, and the source of the times that enter the log, such as those of
	// the history of keys; time.Now by default.
	TimeOfDay func() time.Time
}

// Options configure a Frontend.
type Options struct {
	Shared

	// ServerAddress is the host:port that the server port binds.
	ServerAddress string
	// StateDir is the directory that StartGossip will get.
	StateDir string
	// Relays means that the node relays requests to servers.
	Relays bool
}

// metricNames converts Options.Telemetry.
func (s *Shared) metricNames() telemetry.Names {
	t := &s.Options.Telemetry
	return telemetry.Names{
		Prefix: t.MetricsPrefix, Rules: t.PrefixFilter,
		ExcludeOthers: t.FilterDefault != nil && !*t.FilterDefault, OmitHostname: t.DisableHostname != nil && *t.DisableHostname,
	}
}

func (s *Shared) metricReceivers() telemetry.Receivers {
	t := &s.Options.Telemetry
	return telemetry.Receivers{
		StatsD: t.StatsdAddress, Statsite: t.StatsiteAddress,
		DogStatsD: telemetry.DogStatsD{Address: t.DogstatsdAddr, Tags: strings.Join(t.DogstatsdTags, ",")},
	}
}
