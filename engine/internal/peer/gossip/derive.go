// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"crypto/hmac"
	"crypto/sha256"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// A client node sends its first datagram to another with a grant that it makes itself. Its ID is random, and its key is
//
//	HMAC-SHA-256(fleet key, ID ‖ the receiver's salt)
//
// The salt is random for each process, so a recorded datagram is useless at another node and after a restart. A receiver that lacks
// the fleet key sends no receipt, and the sender then opens a connection.
//
// Such a datagram proves only that a member has sent it. That suffices, because gossip is relayed: no packet is ever attributed to
// its sender, and claims are confirmed over TLS (confirm.go).
const (
	derivedVersion = 2
	// saltTag holds the salt of a node that accepts derived grants.
	saltTag = "gossip_salt"
	// derivedTimeout is the time for a receipt, for lack of a measured round trip. More distant nodes use a handshake.
	derivedTimeout = 2 * receiptTime
)

type fleetSecret [fleetKeyBytes]byte

// A fleetKey is a client node's copy of one server's key. It is guarded by the mutex of datagrams.
type fleetKey struct {
	secret fleetSecret
	usable bool
	// incoming never loses a channel, because its datagrams could then be repeated.
	incoming map[grantID]*channel
}

func (k *fleetKey) isUsable() bool { return k.usable }

func (k *fleetKey) equals(other *fleetKey) bool { return k.secret == other.secret }

func (k *fleetKey) derive(id grantID, salt string) grant {
	mac := hmac.New(sha256.New, k.secret[:])
	mac.Write(id[:])
	mac.Write([]byte(salt))
	return grant(mac.Sum(id[:]))
}

// saltOf returns the salt that a member claims, or the empty string.
func (p *Pool) saltOf(node string) string {
	members := p.Members()
	i, found := slices.BinarySearchFunc(members, node, func(m Member, name string) int { return strings.Compare(m.Name, name) })
	if !found {
		return ""
	}
	return members[i].Tags[saltTag]
}

// setFleetKeys replaces the keys. Senders prefer the one that they have had longest, which most receivers have too.
//
// A key that is gone loses its channels, so it must not return, as it would with a server that was pruned during a partition.
func (d *datagrams) setFleetKeys(keys []*fleetKey) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.mu.dropped, func(_ fleetSecret, at time.Time) bool { return time.Since(at) > fleetKeyLifetime })
	d.mu.fleetKeys = slices.DeleteFunc(d.mu.fleetKeys, func(held *fleetKey) bool {
		i := slices.IndexFunc(keys, held.equals)
		if i >= 0 {
			held.usable = keys[i].usable
			return false
		}
		d.mu.dropped[held.secret] = time.Now()
		*held = fleetKey{} // outgoing channels still refer to it
		return true
	})
	for _, key := range keys {
		_, dropped := d.mu.dropped[key.secret]
		if !dropped && !slices.ContainsFunc(d.mu.fleetKeys, key.equals) {
			d.mu.fleetKeys = append(d.mu.fleetKeys, key)
		}
	}
}

// outgoingLocked returns a trusted channel to the current process of a node, or nil. It derives none before the first receipt of
// any node, so that no packet is delayed where UDP is blocked.
func (d *datagrams) outgoingLocked(node string, address netip.AddrPort) *channel {
	way := direction{node, true}
	salt := d.saltOf(node)
	c := d.mu.byPeer[way]
	if c != nil && (c.to != address || !c.trusted()) {
		c = nil
	}
	i := slices.IndexFunc(d.mu.fleetKeys, (*fleetKey).isUsable)
	derivable := i >= 0 && salt != "" && d.mu.hasReceipt && address.IsValid()
	if !derivable || (c != nil && c.salt == salt) {
		return c
	}
	key := d.mu.fleetKeys[i]
	random := newGrant()
	random[0] = derivedVersion
	c = &channel{direction: way, grant: key.derive(random.id(), salt), trusted: key.isUsable, to: address, salt: salt, timeout: derivedTimeout}
	if !d.addLocked(c) {
		return nil
	}
	return c
}

// channelOfLocked returns the channel of a datagram, or nil. The first authentic datagram of a derived grant creates it.
func (d *datagrams) channelOfLocked(id grantID, datagram []byte) *channel {
	if c := d.mu.byID[id]; c != nil || id[0] != derivedVersion {
		return c
	}
	for _, key := range d.mu.fleetKeys {
		if c := key.incoming[id]; c != nil {
			return c
		}
	}
	for _, key := range d.mu.fleetKeys {
		if !key.usable || len(key.incoming) >= maxChannels {
			continue
		}
		g := key.derive(id, d.salt)
		if _, authentic := g.open(datagram); !authentic {
			continue
		}
		if key.incoming == nil {
			key.incoming = map[grantID]*channel{}
		}
		key.incoming[id] = &channel{grant: g, trusted: key.isUsable}
		return key.incoming[id]
	}
	return nil
}
