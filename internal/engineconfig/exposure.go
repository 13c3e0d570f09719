// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// An Exposure is a listener without TLS that other machines can reach.
type Exposure struct {
	// Listener is its protocol and host.
	Listener string
	// Risk is what those machines can do.
	Risk string
}

// Profile returns the profile that decides on the weaknesses of the file.
func (f *File) Profile() profile.Profile {
	if f.AcceptExposure {
		return profile.Consul
	}
	return profile.Holdfast
}

// admit reports whether the node runs despite a weakness, which is then among its warnings.
func (c *Config) admit(w profile.Weakness) bool {
	if !c.Review.Admit(w) {
		return false
	}
	c.Warnings = append(c.Warnings, w.String())
	return true
}

// mayExpose reports whether a listener without TLS may use an address beyond loopback.
func (f *File) mayExpose() bool {
	if f.AllowPlaintext != nil {
		return *f.AllowPlaintext
	}
	return f.Profile().Admits(profile.PlainListener)
}

// expose records a listener that mayExpose has permitted.
func (f *File) expose(c *Config, e Exposure) {
	w := profile.Weakness{
		Flaw: profile.PlainListener, What: e.Listener + " has no TLS", Why: e.Risk,
		Next: "Use TLS or a loopback address. If the network is trusted, set allow_plaintext = true to dismiss this notice",
	}
	if f.allowsPlaintext() {
		c.Warnings = append(c.Warnings, "allow_plaintext: "+w.String())
		return
	}
	c.admit(w)
	c.Exposed = append(c.Exposed, e)
	c.Listeners.Plaintext = true
}

// acceptAnyHost lets HTTP on loopback accept any Host header, as in Consul, because a proxy may pass on that of its client.
// Checking the header defends against DNS rebinding, by which a web page gains only what needs no token.
func (f *File) acceptAnyHost(c *Config) {
	if len(c.HTTPHosts) > 0 || c.HTTPAddress == "" || f.StrictChecks || !f.Profile().Admits(profile.AnyHost) {
		return
	}
	c.HTTPHosts = []string{"*"}
	if f.denies() && f.ACL.Tokens.Default == "" {
		return
	}
	c.admit(profile.Weakness{
		Flaw: profile.AnyHost, What: "HTTP accepts any host name",
		Why:  "a web page in a browser on this machine could use the API by DNS rebinding, because requests need no token",
		Next: `Set http_hosts to the names of your proxies, or to ["localhost"]`,
	})
}

// servesEveryone reports whether plain HTTP gives other machines full access, so that the server port would bypass nothing.
func (f *File) servesEveryone() bool {
	restricted := f.enablesACLs() || len(f.HTTPConfig.AllowWriteHTTPFrom) > 0 || len(f.HTTPConfig.BlockEndpoints) > 0
	if restricted || f.Ports.HTTP < 0 {
		return false
	}
	return unspecified(f.namedHosts("addresses.http", f.Addresses.HTTP).public()) && f.mayExpose()
}
