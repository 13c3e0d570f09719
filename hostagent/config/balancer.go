// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"net"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// LoadBalancer is the block load_balancer.
type LoadBalancer struct {
	Address    string `json:"address,omitempty"`
	HealthPort int    `json:"health_port,omitempty"`
}

// loadBalancer validates the block and copies it to c, whose listeners are set.
func (f *File) loadBalancer(c *Config) error {
	lb := agentapi.LoadBalancer{Address: f.LoadBalancer.Address, HealthPort: f.LoadBalancer.HealthPort}
	if problems := (agentapi.Options{LoadBalancer: lb}).Problems(); len(problems) > 0 {
		return f.withConfigKeys(problems[0])
	}
	ports := c.Ports
	ports.DNS = f.Ports.DNS
	if c.TLS != nil {
		_, port, _ := net.SplitHostPort(c.TLS.HTTPSAddress) // validated
		ports.HTTPS, _ = strconv.Atoi(port)
	}
	if e := lb.Check(ports, c.TLS != nil); e != nil {
		return f.withConfigKeys(e)
	}
	c.LoadBalancer = lb
	return nil
}
