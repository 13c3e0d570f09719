// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"time"

	"github.com/hashicorp/serf/serf"
)

// Tags of client nodes.
const (
	// KeyTag identifies the public key of a node that renews its own certificate.
	KeyTag = "key"
	// ReconnectTag is how long the other members remember the node after it has failed or left, as in Consul.
	ReconnectTag = "rc_tm"
)

// advertisedTimeouts applies ReconnectTag.
type advertisedTimeouts struct{}

// ReconnectTimeout implements serf.ReconnectTimeoutOverrider.
func (advertisedTimeouts) ReconnectTimeout(m *serf.Member, timeout time.Duration) time.Duration {
	if d, err := time.ParseDuration(m.Tags[ReconnectTag]); err == nil && d > 0 {
		return d
	}
	return timeout
}
