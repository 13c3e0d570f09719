// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"maps"
	"net"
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

// ProofTag marks a node that proves the gossip key on the server port. The previous release admits callers without the key
// for as long as a member lacks this tag. Remove it after the next release.
const ProofTag = "key_proof"

// advertisedTimeouts applies ReconnectTag.
type advertisedTimeouts struct{}

// ReconnectTimeout implements serf.ReconnectTimeoutOverrider.
func (advertisedTimeouts) ReconnectTimeout(m *serf.Member, timeout time.Duration) time.Duration {
	if d, err := time.ParseDuration(m.Tags[ReconnectTag]); err == nil && d > 0 {
		return d
	}
	return timeout
}

// tags returns a new map with this node's tags.
func (p *Pool) tags() map[string]string {
	tags := map[string]string{}
	maps.Copy(tags, p.cfg.Tags)
	if host, _, _ := net.SplitHostPort(p.cfg.Address); net.ParseIP(host) == nil {
		tags[addressTag] = p.cfg.Address
	}
	if p.signs() {
		tags[signerTag] = p.signer.tag()
	}
	if p.issuer != nil {
		tags[fleetKeyTag] = p.issuer.name()
	}
	if p.salt != "" {
		tags[saltTag] = p.salt
	}
	return tags
}

// announceTags gossips a server's tags after a key has changed, which makes the other nodes ask for its statement.
func (p *Pool) announceTags() {
	tags := p.tags()
	if p.left.Load() || maps.Equal(tags, p.announced) || !p.announcing.CompareAndSwap(false, true) {
		return
	}
	p.announced = tags
	go func() { // not awaited: serf bounds the wait for the broadcast, which Close does not interrupt
		defer p.announcing.Store(false)
		if err := p.serf.Load().SetTags(tags); err != nil {
			p.log.Debug("the new tags are not broadcast yet", "error", err)
		}
	}()
}
