// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import "strings"

// Tolerance has the faults of certificates that Consul does not check for, and with which the engine may start.
type Tolerance struct {
	// ReadableKey is a key that other users can read.
	ReadableKey bool
	// NoRole is a certificate that names no server. No other node accepts it, so it suits only HTTPS on a single server.
	NoRole bool
}

// tolerance applies only to a file that was written for Consul, without default deny. The cluster's own CA sets its ID.
func (f *File) tolerance(c *Config) {
	open := f.explicitlyOpen() || f.omitsACLs()
	if !f.AcceptExposure || !open || f.Cluster.ID != "" {
		return
	}
	alone := c.Finds != nil && c.Finds.Expect == 1 && len(f.RetryJoin) == 0
	c.Tolerated = Tolerance{ReadableKey: true, NoRole: alone && c.servesHTTPS() && !f.verifiesNodes()}
}

// verifiesNodes reports whether a key calls for TLS between nodes. Without one, Consul uses its certificate only for HTTPS.
func (f *File) verifiesNodes() bool {
	for key, value := range f.OtherSecurityKeys {
		if strings.Contains(key, "verify_") && !(demand{value: value}).off() {
			return true
		}
	}
	return isTrue(f.VerifyIncoming)
}
