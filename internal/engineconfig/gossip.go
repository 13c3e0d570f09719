// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"time"
)

// Gossip configures how the engine takes part in its cluster's gossip. Zero values select the engine's defaults.
type Gossip struct {
	Key              []byte
	JoinEvery        time.Duration
	ReconnectTimeout time.Duration
	// AdvertiseReconnectTimeout is 0 on servers.
	AdvertiseReconnectTimeout time.Duration `json:",omitzero"`
	// AcceptUnencrypted and SendUnencrypted are the opposites of encrypt_verify_incoming and encrypt_verify_outgoing.
	AcceptUnencrypted, SendUnencrypted bool `json:",omitzero"`
	// SparesServerPort means that Key applies only to gossip, although the server port has no TLS.
	SparesServerPort bool `json:"-"`
}

// minReconnectTimeout is Consul's minimum reconnect_timeout. It ensures that a node that is down overnight is not forgotten.
const minReconnectTimeout = 8 * time.Hour

// disables reports whether a key of OtherSecurityKeys is false.
func (f *File) disables(key string) bool {
	on, err := strconv.ParseBool(f.OtherSecurityKeys[key])
	return err == nil && !on
}

// requiresGossipKey reports whether a peer may have to prove the gossip key.
func (f *File) requiresGossipKey() bool {
	return f.Encrypt != "" && !f.disables("encrypt_verify_incoming")
}

// gossip reads the keys. Invalid durations are ignored with a warning, because releases without gossip accepted them.
func (f *File) gossip(c *Config) {
	g := &c.Gossip
	if f.Encrypt != "" {
		key, err := base64.StdEncoding.DecodeString(f.Encrypt)
		if err != nil || len(key) != 16 && len(key) != 24 && len(key) != 32 {
			c.unenforced("encrypt", "it is not 16, 24 or 32 bytes in base64", "Generate a key with `holdfast keygen`, and set it on all nodes")
		} else {
			g.Key = key
			g.AcceptUnencrypted, g.SendUnencrypted = f.disables("encrypt_verify_incoming"), f.disables("encrypt_verify_outgoing")
			if g.SendUnencrypted && !g.AcceptUnencrypted { // nodes with this configuration would drop each other's gossip
				g.SendUnencrypted = false
				c.ignore("encrypt_verify_incoming is not false", "encrypt_verify_outgoing")
			}
			// A host agent always assigns a cluster ID. An apply changes the key by restarting one engine at a time, and has TLS
			// unless all nodes are on one machine.
			g.SparesServerPort = f.Cluster.ID != "" && loopback(c.BindAddress)
		}
	}
	for _, d := range []struct {
		key, text string
		least     time.Duration
		to        *time.Duration
	}{
		{"retry_interval", f.RetryInterval, time.Second, &g.JoinEvery}, {"reconnect_timeout", f.ReconnectTimeout, minReconnectTimeout, &g.ReconnectTimeout},
		{"advertise_reconnect_timeout", f.AdvertiseReconnectTimeout, time.Second, &g.AdvertiseReconnectTimeout},
	} {
		if d.text == "" {
			continue
		}
		if v, err := time.ParseDuration(d.text); err != nil || v < d.least {
			c.omit(d.key, fmt.Sprintf("%q is not a duration of %v or more", d.text, d.least))
		} else {
			*d.to = v
		}
	}
	if c.Client == nil && g.AdvertiseReconnectTimeout != 0 {
		g.AdvertiseReconnectTimeout = 0
		c.omit("advertise_reconnect_timeout", "it applies only to client nodes")
	}
}
