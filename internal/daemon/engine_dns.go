// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
)

// dnsOptions converts dns_config, recursors and alt_domain for the engine.
func dnsOptions(c *config.Config) node.DNSOptions {
	duration := func(text string) time.Duration {
		d, _ := time.ParseDuration(text) // validated; 0 if it is not set
		return d
	}
	is := func(b *bool, value bool) bool { return b != nil && *b == value }
	seconds := func(n int) time.Duration { return time.Duration(n) * time.Second }
	d := &c.DNSConfig
	o := node.DNSOptions{
		AltDomain: c.AltDomain, Recursors: c.Recursors, RecursorTimeout: duration(d.RecursorTimeout), RandomRecursors: d.RecursorStrategy == "random",
		NodeTTL: duration(d.NodeTTL), ServiceTTL: map[string]time.Duration{}, OnlyPassing: is(d.OnlyPassing, true),
		UDPAnswerLimit: d.UDPAnswerLimit, EnableTruncate: is(d.EnableTruncate, true), ARecordLimit: d.ARecordLimit,
		DisableCompression: is(d.DisableCompression, true), OmitNodeMeta: is(d.NodeMetaTXT, false),
	}
	o.Freshness.Leader, o.Freshness.MaxStale = is(d.AllowStale, false), duration(d.MaxStale)
	o.SOA.Refresh, o.SOA.Retry, o.SOA.Expire, o.SOA.MinTTL = seconds(d.SOA.Refresh), seconds(d.SOA.Retry), seconds(d.SOA.Expire), seconds(d.SOA.MinTTL)
	for service, ttl := range d.ServiceTTL {
		o.ServiceTTL[service] = duration(ttl)
	}
	return o
}
