// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import "github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"

// limits validates the limits block and stores it in the spec.
func (f *File) limits(c *Config) error {
	o := agentapi.Options{Limits: f.Limits}
	rates := &o.Limits.RequestLimits
	for _, n := range []*int{&o.Limits.HTTPMaxConnsPerClient, &rates.ReadRate, &rates.WriteRate} {
		*n = max(*n, 0) // in Consul, -1 means unlimited
	}
	if c.Client != nil {
		o = o.ForClient()
	}
	if problems := o.Problems(); len(problems) > 0 {
		return f.withConfigKeys(problems[0])
	}
	if rates.Mode == "" && *rates != (agentapi.RequestLimits{}) {
		c.Warnings = append(c.Warnings, `limits.request_limits has no effect without mode = "enforcing" or "permissive"`)
	}
	if c.Client == nil && rates.Mode != agentapi.EnforcingMode && rates.Mode != agentapi.PermissiveMode {
		for _, rate := range []string{"read_rate", "write_rate", "client_read_rate", "client_write_rate"} {
			c.ignore(`its mode is neither "enforcing" nor "permissive"`, "limits.request_limits."+rate)
		}
	}
	c.Limits = o.Limits
	return nil
}
