// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"cmp"
	"net/netip"
	"slices"
	"time"
)

// LoadBalancer is the load_balancer block of Options. The zero value means that there is no load balancer.
type LoadBalancer struct {
	HealthPort int    `json:"health_port,omitempty" tfsdk:"health_port" required:"true" min:"1024" max:"65535" doc:"Port on which each server responds to 'GET /_status/ready' with 200 or 503, over plain HTTP and without a client certificate. It serves nothing else."`
	Address    string `json:"address,omitempty" tfsdk:"address" is:"unicast" doc:"IP address of the load balancer. It is added to the certificates of the servers, and HTTPS and 'health_port' also listen there, as a passthrough load balancer requires."`
	DNSName    string `json:"dns_name,omitempty" tfsdk:"dns_name" reload:"true" on:"agent" is:"hostname" doc:"DNS name of the load balancer, without a trailing dot. It is added to the certificates of the servers."`
	DrainTime  string `json:"drain_time,omitempty" tfsdk:"drain_time" reload:"true" on:"agent" default:"15s" is:"duration" max:"10m" doc:"How long a server fails its health checks and keeps serving before an apply stops it. It must exceed the check interval times the unhealthy threshold."`
	RejoinTime string `json:"rejoin_time,omitempty" tfsdk:"rejoin_time" reload:"true" on:"agent" default:"15s" is:"duration" max:"10m" doc:"How long the other servers must have passed their health checks before an apply drains one. It must exceed the check interval times the healthy threshold."`
}

// Enabled reports whether a load balancer is declared.
func (lb LoadBalancer) Enabled() bool { return lb != LoadBalancer{} }

// Hosts returns the address and name that clients may use for the load balancer.
func (lb LoadBalancer) Hosts() []string {
	return slices.DeleteFunc([]string{lb.Address, lb.DNSName}, func(h string) bool { return h == "" })
}

// Times returns DrainTime and RejoinTime of a valid block, or their defaults.
func (lb LoadBalancer) Times() (drain, rejoin time.Duration) {
	drain, _ = time.ParseDuration(cmp.Or(lb.DrainTime, Default("load_balancer.drain_time")))
	rejoin, _ = time.ParseDuration(cmp.Or(lb.RejoinTime, Default("load_balancer.rejoin_time")))
	return drain, rejoin
}

func isUnicast(v string) bool {
	ip, err := netip.ParseAddr(v)
	return err == nil && ip.Zone() == "" && !ip.Is4In6() && (ip.IsGlobalUnicast() || ip.IsLoopback())
}
