// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"cmp"
	"math"
	"strings"
	"time"
)

// Options are Consul's dns_config, recursors and alt_domain. The zero value has Consul's defaults.
type Options struct {
	// AltDomain is served in addition to the domain.
	AltDomain string
	// Recursors receive the queries for other domains, as host or host:port.
	Recursors []string
	// RecursorTimeout bounds a query to one recursor; 2 s by default.
	RecursorTimeout time.Duration
	// RandomRecursors tries the recursors in random order.
	RandomRecursors bool

	Freshness Freshness
	// DisableCache makes a client node query a server for each lookup, instead of holding views.
	DisableCache bool
	// CacheMaxAge, if set, keeps a client node from serving a view that has not been confirmed for that long.
	CacheMaxAge time.Duration

	NodeTTL time.Duration
	// ServiceTTL is keyed by service name. A key that ends in "*" matches a prefix, and the longest match applies.
	ServiceTTL map[string]time.Duration
	// OnlyPassing also omits instances with a check in the warning state.
	OnlyPassing bool

	// UDPAnswerLimit is the number of answers to a client that accepts only 512 bytes; 3 by default.
	UDPAnswerLimit int
	// EnableTruncate sets the TC bit when UDPAnswerLimit omits answers.
	EnableTruncate bool
	// ARecordLimit bounds the A and AAAA answers for a service; 0 means no limit.
	ARecordLimit       int
	DisableCompression bool
	// OmitNodeMeta keeps node metadata out of the additional section.
	OmitNodeMeta bool

	SOA SOA
}

// Freshness is how recent the catalog must be. The zero value accepts any replica that has caught up since its start.
type Freshness struct {
	// Leader requires the leader's state.
	Leader bool
	// MaxStale, if set, requires the leader's state once the replica has not heard from the leader for that long.
	MaxStale time.Duration
}

// Exceeded reports whether a replica is too stale, given the time since its last contact with the leader.
func (f Freshness) Exceeded(lastContact time.Duration) bool {
	return f.MaxStale > 0 && lastContact > f.MaxStale
}

// SOA holds the times of the SOA record. MinTTL is how long a resolver may cache a negative response.
type SOA struct{ Refresh, Retry, Expire, MinTTL time.Duration }

func (o Options) withDefaults() Options {
	o.RecursorTimeout = cmp.Or(o.RecursorTimeout, 2*time.Second)
	o.UDPAnswerLimit = cmp.Or(o.UDPAnswerLimit, 3)
	o.SOA.Refresh, o.SOA.Retry, o.SOA.Expire = cmp.Or(o.SOA.Refresh, time.Hour), cmp.Or(o.SOA.Retry, 10*time.Minute), cmp.Or(o.SOA.Expire, 24*time.Hour)
	return o
}

// serviceTTL returns the TTL for a service name in lowercase.
func (o *Options) serviceTTL(service string) (ttl time.Duration) {
	longest := -1
	for key, d := range o.ServiceTTL {
		prefix, wildcard := strings.CutSuffix(strings.ToLower(key), "*")
		switch {
		case !wildcard && prefix == service:
			return d
		case wildcard && strings.HasPrefix(service, prefix) && len(prefix) > longest:
			longest, ttl = len(prefix), d
		}
	}
	return ttl
}

// seconds converts a duration to the range of a TTL (RFC 2181, section 8).
func seconds(d time.Duration) uint32 { return uint32(min(max(d/time.Second, 0), math.MaxInt32)) }
