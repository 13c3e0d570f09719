// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import "github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"

// dnsOptions validates dns_config, recursors and alt_domain, and sets them in c.
func (f *File) dnsOptions(c *Config) error {
	if problems := (agentapi.Options{DNSConfig: f.DNSConfig, Recursors: f.Recursors, AltDomain: f.AltDomain}).Problems(); len(problems) > 0 {
		return f.withConfigKeys(problems[0])
	}
	c.DNSConfig, c.Recursors, c.AltDomain = f.DNSConfig, f.Recursors, f.AltDomain
	return nil
}
