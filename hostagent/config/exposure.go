// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

// An Exposure is a listener without TLS that other machines can reach.
type Exposure struct {
	// Listener is its protocol and host.
	Listener string
	// Risk is what those machines can do.
	Risk string
}

// mayExpose reports whether a listener without TLS may use an address beyond loopback that comes from key.
func (f *File) mayExpose(key string) bool {
	if f.AllowPlaintext != nil {
		return *f.AllowPlaintext
	}
	// With Holdfast's defaults, client_addr of such a node applies only to HTTPS. Another name of the program must not
	// extend it to plain text.
	if key == "client_addr" && (f.secured() || f.httpsOnly()) && !f.explicitlyOpen() {
		return false
	}
	return f.AcceptExposure
}

// explicitlyOpen reports whether the file rules out default deny, which may otherwise be a cluster setting or be set only on
// the servers. certs_dir marks a file that was written for Holdfast, and so rules out nothing.
func (f *File) explicitlyOpen() bool {
	disabled := f.ACL.Enabled != nil && !*f.ACL.Enabled
	return f.CertsDir == "" && (disabled || f.ACL.DefaultPolicy == "allow")
}

// expose records a listener that mayExpose has permitted.
func (f *File) expose(c *Config, e Exposure) {
	warning := e.Listener + " has no TLS: " + e.Risk
	if f.allowsPlaintext() {
		c.Warnings = append(c.Warnings, "allow_plaintext: "+warning)
		return
	}
	c.Warnings = append(c.Warnings, warning)
	c.Exposed = append(c.Exposed, e)
	c.Listeners.Plaintext = true
}

// acceptsOpenServerPort reports whether ACLs may be combined with a server port that bypasses them. With script checks
// through the API, that port would let anyone run commands.
func (f *File) acceptsOpenServerPort() bool { return f.AcceptExposure && !f.EnableScriptChecks }

// servesEveryone reports whether plain HTTP gives other machines full access, so that the server port would bypass nothing.
func (f *File) servesEveryone() bool {
	restricted := f.enablesACLs() || len(f.HTTPConfig.AllowWriteHTTPFrom) > 0 || len(f.HTTPConfig.BlockEndpoints) > 0
	if restricted || f.Ports.HTTP < 0 {
		return false
	}
	l := f.namedHosts("addresses.http", f.Addresses.HTTP)
	return unspecified(l.public()) && f.mayExpose(l.key)
}
