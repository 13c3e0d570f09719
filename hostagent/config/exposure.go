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
	return f.AcceptExposure && (!f.mayBeForHTTPS(key) || f.omitsACLs())
}

// mayBeForHTTPS reports whether an address from key may be meant only for HTTPS, as it is with Holdfast's defaults. In a cluster
// with default deny, another name of the program must not extend it to plain text.
func (f *File) mayBeForHTTPS(key string) bool {
	return key == "client_addr" && (f.secured() || f.httpsOnly()) && !f.explicitlyOpen()
}

// omitsACLs reports whether the file looks like that of a Consul cluster without ACLs. Only the running node can confirm that.
func (f *File) omitsACLs() bool {
	return f.CertsDir == "" && f.ACL.Enabled == nil && f.ACL.DefaultPolicy == ""
}

// presumesNoACLs reports whether mayExpose has permitted a listener only because of omitsACLs.
func (f *File) presumesNoACLs(key string) bool { return !f.allowsPlaintext() && f.mayBeForHTTPS(key) }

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
	return unspecified(l.public()) && f.mayExpose(l.key) && !f.presumesNoACLs(l.key)
}
