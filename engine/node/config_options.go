// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"cmp"
	"crypto/tls"
	"net/http"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

// restrictions returns Restrictions with those that Options adds.
func (c *Config) restrictions() authz.Restrictions {
	r, o := c.Restrictions, &c.Options
	r.MaxValueBytes, r.MaxTxnBytes = cmp.Or(r.MaxValueBytes, o.Limits.KVMaxValueSize), cmp.Or(r.MaxTxnBytes, o.Limits.TxnMaxReqLen)
	if r.ResponseHeaders == nil {
		r.ResponseHeaders = http.Header{}
		for name, value := range o.HTTPConfig.ResponseHeaders {
			r.ResponseHeaders.Set(name, value)
		}
	}
	return r
}

// metricNames converts Options.Telemetry.
func (c *Config) metricNames() telemetry.Names {
	t := &c.Options.Telemetry
	return telemetry.Names{
		Prefix: t.MetricsPrefix, Rules: t.PrefixFilter,
		ExcludeOthers: t.FilterDefault != nil && !*t.FilterDefault, OmitHostname: t.DisableHostname != nil && *t.DisableHostname,
	}
}

func (c *Config) metricReceivers() telemetry.Receivers {
	t := &c.Options.Telemetry
	return telemetry.Receivers{
		StatsD: t.StatsdAddress, Statsite: t.StatsiteAddress,
		DogStatsD: telemetry.DogStatsD{Address: t.DogstatsdAddr, Tags: strings.Join(t.DogstatsdTags, ",")},
	}
}

// checkTLS returns the source of the certificates for health checks, or nil if they do not use the node's.
func (c *Config) checkTLS() func() *tls.Config {
	security, enabled := c.Security, c.Options.AgentTLSForChecks
	if security == nil || enabled == nil || !*enabled {
		return nil
	}
	return func() *tls.Config { return security.Dial("") }
}
