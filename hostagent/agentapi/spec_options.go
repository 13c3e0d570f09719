// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"cmp"
	"net"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// This file has the rules that relate the engine's options to the rest of a spec.

func (s *Spec) checkOptions() *problem.Cause {
	if all := s.Problems(); len(all) > 0 {
		return all[0]
	}
	return cmp.Or(CheckDNSPort(s.Ports), CheckConsulPorts(s.ConsulAgent, s.Ports), s.checkBalancer(), options.CheckLocality("locality", s.Locality), options.CheckLocality("default_locality", s.DefaultLocality))
}

// CheckDNSPort returns an error for an invalid ports.dns. Zero disables DNS.
func CheckDNSPort(p Ports) *problem.Cause {
	switch {
	case p.DNS == 0:
	case p.DNS < 1024 || p.DNS > 65535:
		return bad("ports.dns", p.DNS, "not an unprivileged port", "Use a number from 1024 to 65535, such as 8600, and let a resolver on the machine forward the domain to it.")
	case p.DNS == p.Server, p.DNS == p.HTTP, p.DNS == p.HTTPS:
		return bad("ports.dns", p.DNS, "the port of another listener", "Give each listener its own port; Consul uses 8600 for DNS.")
	}
	return nil
}

// CheckBalancerPorts returns an error if a load balancer conflicts with the other listeners of a node. secured means
// that the node has TLS.
func CheckBalancerPorts(lb options.LoadBalancer, p Ports, secured bool) *problem.Cause {
	switch {
	case lb.HealthPort != 0 && slices.Contains([]int{p.Server, p.HTTP, p.HTTPS, p.DNS}, lb.HealthPort):
		return bad("load_balancer.health_port", lb.HealthPort, "the port of another listener", "Give each listener its own port, such as 8502.")
	case lb.Address != "" && !secured:
		return bad("load_balancer.address", lb.Address, "only HTTPS listens there, and there are no certificates", "Enable TLS, or omit the address.")
	}
	return nil
}

// checkBalancer runs CheckBalancerPorts, and also refuses a load balancer address that belongs to a server, because
// each backend routes the load balancer's address to itself.
func (s *Spec) checkBalancer() *problem.Cause {
	for _, server := range s.Servers {
		if host, _, _ := net.SplitHostPort(server.Address); host == s.LoadBalancer.Address && host != "" {
			return bad("load_balancer.address", host, "the address of node "+server.Name, "Reserve a separate address for the load balancer.")
		}
	}
	return CheckBalancerPorts(s.LoadBalancer, s.Ports, s.TLS != nil)
}

func (s *Spec) checkAutoEncrypt() *problem.Cause {
	if s.AutoEncrypt.Allowed() && (s.TLS == nil || s.TLS.ExternalCA != "") {
		return bad("auto_encrypt.allow_tls", "true", "servers can issue certificates only with the cluster's own CA", "Enable tls without an external CA, or omit auto_encrypt.")
	}
	return nil
}
