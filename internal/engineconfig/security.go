// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// Access is how the configuration restricts the engine's clients.
type Access struct {
	// ACLs are enabled, and Deny makes deny their default policy. DenyWhenDown forbids cached tokens while no server responds.
	ACLs, Deny, DenyWhenDown bool
	Tokens                   ACLTokens `json:"-"` // the hash of a configuration is public
	// PersistTokens keeps the agent tokens that are set through the API across restarts.
	PersistTokens bool `json:"-"`
	// DeclaredDNSToken is the cluster's dns_token. It comes from the host agent, and not from a key.
	DeclaredDNSToken string `json:"-"`
	// ExpectACLs is set by a host agent, and by an acl block that omits enabled. NoACLs is acl.enabled = false.
	ExpectACLs, NoACLs bool `json:"-"`
	// KeyListPolicy makes listing keys require the list permission.
	KeyListPolicy bool `json:",omitzero"`
	// BlockedPaths are prefixes of paths of the HTTP API.
	BlockedPaths []string
	// WritesFrom are the networks that may send requests other than reads. If it is empty, all may.
	WritesFrom []netip.Prefix
	// EnableDebug serves profiles even if ACLs are disabled.
	EnableDebug bool `json:",omitzero"`
	// DisableCache ignores ?cached, and keeps a client node from serving HTTP requests from its views.
	DisableCache bool `json:",omitzero"`
}

// An Unenforced is a security key that the engine cannot obey. Its texts contain no value, which may be a secret.
type Unenforced struct {
	Key, Why, Next string
}

// security fills in Access and Unenforced. It refuses a configuration with an unenforced key if other machines can reach the engine.
func (f *File) security(c *Config) error {
	f.acl(c)
	f.httpConfig(c)
	if err := f.autoEncrypt(c); err != nil {
		return err
	}
	c.Access.EnableDebug = f.EnableDebug != nil && *f.EnableDebug
	if c.TLS == nil && isTrue(f.VerifyIncoming) && !f.doesWithoutTLS() {
		c.unenforced("verify_incoming", noCertificates, addCertificates)
	}
	if c.TLS == nil && !f.httpsOnly() && isTrue(f.VerifyIncomingHTTPS) {
		c.unenforced("verify_incoming_https", noCertificates, addCertificates)
	}
	if c.TLS == nil {
		c.ignore(noCertificates, "enable_agent_tls_for_checks")
	}
	f.tlsProtocol(c)
	f.ignoreSecurityKeys(c)
	f.misspelledKeys(c)
	for _, key := range slices.Sorted(maps.Keys(f.OtherSecurityKeys)) {
		f.enforce(c, key)
	}
	address := c.publicAddress()
	if len(c.Unenforced) == 0 || address == "" {
		return nil
	}
	var why, next []string
	for _, u := range c.Unenforced {
		why = append(why, u.Key+" cannot be enforced: "+u.Why)
		if !slices.Contains(next, u.Next) {
			next = append(next, u.Next)
		}
	}
	return &problem.Cause{
		What: "the configuration is refused", Why: strings.Join(why, "; ") + "; and other machines can reach this engine at " + address,
		Next: strings.Join(next, ". ") + ".", Field: c.Unenforced[0].Key, Err: &unenforcedError{c.Unenforced[0]},
	}
}

// An unenforcedError is wrapped by the error for unenforced keys, and has the first one.
type unenforcedError struct{ Unenforced }

// Error implements error.
func (e *unenforcedError) Error() string { return e.Key + " cannot be enforced: " + e.Why }

func isTrue(b *bool) bool { return b != nil && *b }

func (c *Config) unenforced(key, why, next string) {
	c.Unenforced = append(c.Unenforced, Unenforced{key, why, next})
}

// idle is unenforced for a key that has no effect in Consul either.
func (c *Config) idle(key, why, next string) {
	if !c.admit(profile.Weakness{Flaw: profile.IdleRestriction, What: "the security setting " + key + " is not enforced", Why: why, Next: next}) {
		c.unenforced(key, why, next)
	}
}

func (f *File) enablesACLs() bool { return f.ACL.Enabled != nil && *f.ACL.Enabled }

func (f *File) denies() bool { return f.enablesACLs() && f.ACL.DefaultPolicy == "deny" }

func (f *File) acl(c *Config) {
	a := &f.ACL
	_, invalid := f.OtherSecurityKeys["acl.enabled"] // then that key alone is unenforced
	if a.Enabled == nil && !invalid && (a.DefaultPolicy == "deny" || a.Tokens != ACLTokens{}) {
		c.idle("acl", "it has a default policy or tokens, but does not enable ACLs", "Set acl.enabled to true or false")
		c.Access.ExpectACLs = true
	}
	c.Access.NoACLs = a.Enabled != nil && !*a.Enabled
	if !f.enablesACLs() {
		c.ignore("acl.enabled is not true", "acl.default_policy", "acl.down_policy", "acl.tokens", "acl.enable_token_persistence", "acl.enable_key_list_policy")
		return
	}
	if c.TLS == nil && !loopback(c.BindAddress) && !f.Profile().Admits(profile.PlainListener) {
		c.unenforced("acl", "the server port trusts every caller, because it has no TLS", addCertificates+"; or set bind_addr to a loopback address")
	}
	if c.TLS == nil && !loopback(c.BindAddress) && !f.requiresGossipKey() && f.EnableScriptChecks {
		c.admit(profile.Weakness{ // the other profile has just refused the port
			Flaw: profile.OpenScripts, What: "anyone who reaches the server port can run commands on this machine",
			Why:  "enable_script_checks relies on ACLs, and that port bypasses them because it requires neither TLS nor a gossip key",
			Next: "Use enable_local_script_checks instead, or give all nodes certificates or encrypt",
		})
	}
	c.Access.ACLs, c.Access.Deny, c.Access.DenyWhenDown, c.Access.Tokens = true, a.DefaultPolicy == "deny", a.DownPolicy == "deny", a.Tokens
	c.Access.Tokens.Agent, c.Access.Tokens.Registration = f.OtherSecurityKeys["acl.tokens.agent"], f.OtherSecurityKeys["acl.tokens.config_file_service_registration"]
	c.Access.PersistTokens, _ = strconv.ParseBool(f.OtherSecurityKeys["acl.enable_token_persistence"]) // false if it is omitted
	c.Access.KeyListPolicy, _ = strconv.ParseBool(f.OtherSecurityKeys["acl.enable_key_list_policy"])
	if !slices.Contains([]string{"", "allow", "deny"}, a.DefaultPolicy) {
		c.unenforced("acl.default_policy", invalidValue, `Use "allow" or "deny"`)
	}
	switch a.DownPolicy {
	case "", "deny", "extend-cache", "async-cache":
	case "allow":
		c.Warnings = append(c.Warnings, `acl.down_policy = "allow" is treated as "extend-cache": unknown tokens are refused while no server responds`)
		c.ignore(`"allow" is treated as "extend-cache"`, "acl.down_policy")
	default:
		c.unenforced("acl.down_policy", invalidValue, `Use "extend-cache" or "deny"`)
	}
}

func (f *File) httpConfig(c *Config) {
	c.Access.DisableCache = f.HTTPConfig.UseCache != nil && !*f.HTTPConfig.UseCache
	for name, value := range f.Options.HTTPConfig.ResponseHeaders {
		if strings.EqualFold(name, "Access-Control-Allow-Origin") && value == "*" && !f.denies() {
			c.Warnings = append(c.Warnings, "http_config.response_headers: without default-deny ACLs, any web page can use the API through a browser that reaches this node")
		}
	}
	for _, prefix := range f.HTTPConfig.BlockEndpoints {
		if !strings.HasPrefix(prefix, "/") {
			c.idle("http_config.block_endpoints", "an entry does not start with a slash", `Use prefixes of paths, such as "/v1/snapshot"`)
			continue
		}
		c.Access.BlockedPaths = append(c.Access.BlockedPaths, prefix)
	}
	for _, text := range f.HTTPConfig.AllowWriteHTTPFrom {
		network, err := netip.ParsePrefix(text)
		if err != nil {
			c.unenforced("http_config.allow_write_http_from", "an entry is not a network", `Use CIDR notation, such as "10.0.0.0/8"`)
			continue
		}
		c.Access.WritesFrom = append(c.Access.WritesFrom, network)
	}
}

const (
	invalidValue    = "its value is invalid"
	noCertificates  = "the engine has no certificates"
	addCertificates = "Set certs_dir, or ca_file, cert_file and key_file"
)

// ignoreSecurityKeys records the switches that have no effect with the value that they have.
func (f *File) ignoreSecurityKeys(c *Config) {
	for key, value := range f.OtherSecurityKeys {
		name := key[strings.LastIndexByte(key, '.')+1:]
		switch on, err := strconv.ParseBool(value); {
		case strings.HasPrefix(name, "encrypt_verify_") && f.Encrypt == "":
			c.ignore("encrypt is not set", key)
		case err != nil || on:
		case name == "acl_enforce_version_8":
			c.ignore("this check cannot be disabled", key)
		case c.TLS != nil && c.TLS.Rules.Peers != (profile.Peers{}) && name != "verify_outgoing":
		case strings.HasPrefix(name, "verify_") && c.TLS != nil:
			c.ignore("nodes with certificates always verify each other", key)
		}
	}
}
