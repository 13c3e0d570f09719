// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package telemetry

import (
	"cmp"
	"context"
	"strings"
)

// consulPrefix is the default prefix in Consul.
const consulPrefix = "consul"

// Names selects the metrics that a handler serves, and their names. The zero value serves all, under their own names. It does
// not apply to the metrics of the Go runtime and the process in Prometheus's format.
type Names struct {
	// Prefix and a dot precede every name.
	Prefix string
	// Rules start with + or -, and include or exclude the names that start with their remainder. The longest one applies, and
	// exclusion wins a tie. Without a Prefix, they apply as if it were consul, so that Consul's rules select the same metrics.
	Rules []string
	// ExcludeOthers excludes the names that no rule matches.
	ExcludeOthers bool
	// OmitHostname omits the host name from the runtime gauges of the JSON format, and from all gauges that are pushed.
	OmitHostname bool
	// Computed, unless it is nil, adds gauges that are too expensive to keep current, or whose series come and go. It is called
	// whenever the metrics are served or pushed. Once its context is done, it must return what it has.
	Computed func(context.Context) []Reading
}

// of returns the name under which a metric is served, and whether it is.
func (n *Names) of(name string) (string, bool) {
	if n.Prefix == "" && len(n.Rules) == 0 {
		return name, !n.ExcludeOthers
	}
	prefixed := cmp.Or(n.Prefix, consulPrefix) + "." + name
	if n.Prefix != "" {
		name = prefixed
	}
	return name, n.includes(prefixed)
}

func (n *Names) includes(name string) bool {
	included, longest := !n.ExcludeOthers, 0
	for _, rule := range n.Rules {
		if rule == "" || !strings.HasPrefix(name, rule[1:]) {
			continue
		}
		if len(rule) > longest || len(rule) == longest && rule[0] == '-' {
			included, longest = rule[0] == '+', len(rule)
		}
	}
	return included
}
