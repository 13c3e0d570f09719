// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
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
	if c.TLS == nil && isTrue(f.VerifyIncoming) {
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
		if why, next := f.obstacle(c, key, f.OtherSecurityKeys[key]); why != "" {
			c.unenforced(key, why, next)
		}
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
	return &agentapi.Error{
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

func (f *File) enablesACLs() bool { return f.ACL.Enabled != nil && *f.ACL.Enabled }

func (f *File) denies() bool { return f.enablesACLs() && f.ACL.DefaultPolicy == "deny" }

func (f *File) acl(c *Config) {
	a := &f.ACL
	_, invalid := f.OtherSecurityKeys["acl.enabled"] // then that key alone is unenforced
	if a.Enabled == nil && !invalid && (a.DefaultPolicy == "deny" || a.Tokens != ACLTokens{}) {
		c.unenforced("acl", "it has a default policy or tokens, but does not enable ACLs", "Set acl.enabled to true or false")
	}
	if !f.enablesACLs() {
		c.ignore("acl.enabled is not true", "acl.default_policy", "acl.down_policy", "acl.tokens", "acl.enable_token_persistence", "acl.enable_key_list_policy")
		return
	}
	if c.TLS == nil && !loopback(c.BindAddress) {
		c.unenforced("acl", "the server port trusts every caller, because it has no TLS", addCertificates+"; or set bind_addr to a loopback address")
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
			c.unenforced("http_config.block_endpoints", "an entry does not start with a slash", `Use prefixes of paths, such as "/v1/snapshot"`)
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

// satisfiedKeys have no value that would make Consul stricter than the engine is.
var satisfiedKeys = []string{
	"acl.tokens.agent", "acl.tokens.config_file_service_registration", "acl.tokens.replication",
	"acl.enable_token_persistence", "acl.enable_token_replication", "acl.disabled_ttl", "acl_enforce_version_8",
	"encrypt_verify_incoming", "encrypt_verify_outgoing", // always verified
	"tls.grpc", // there is no such listener
	"auto_encrypt.allow_tls", "auto_encrypt.dns_san", "auto_encrypt.ip_san",
}

// autoConfigKeys are those of Consul's auto_config block, besides enabled.
var autoConfigKeys = []string{"auto_config.authorization", "auto_config.intro_token", "auto_config.server_addresses", "auto_config.dns_sans", "auto_config.ip_sans"}

// auditKeys are those of Consul's audit block.
var auditKeys = []string{"audit.enabled", "audit.sink", "audit.rpc_enabled"}

// ignoreSecurityKeys records the security keys that are satisfied without having an effect.
func (f *File) ignoreSecurityKeys(c *Config) {
	c.ignore("tokens are not replicated between datacenters", "acl.tokens.replication", "acl.enable_token_replication")
	c.ignore("nodes learn of ACL changes immediately", "acl.disabled_ttl")
	c.ignore("servers cache nothing, and client nodes cache tokens for 1s", "acl.token_ttl", "acl.policy_ttl", "acl.role_ttl")
	c.ignore("an issued certificate has only the node's name and address", "auto_encrypt.dns_san", "auto_encrypt.ip_san")
	c.ignore("servers do not send configuration to nodes that join", "auto_config.enabled")
	c.ignore("the engine has no gRPC listener", "tls.grpc")
	for key, value := range f.OtherSecurityKeys {
		name := key[strings.LastIndexByte(key, '.')+1:]
		switch on, err := strconv.ParseBool(value); {
		case strings.HasPrefix(name, "encrypt_verify_") && f.Encrypt == "":
			c.ignore("encrypt is not set", key)
		case err != nil || on:
		case strings.HasPrefix(name, "encrypt_verify_"), name == "acl_enforce_version_8":
			c.ignore("this check cannot be disabled", key)
		case strings.HasPrefix(name, "verify_") && c.TLS != nil:
			c.ignore("nodes with certificates always verify each other", key)
		}
	}
}

// tokenCacheTime is how long a client node uses a token without consulting a server.
const tokenCacheTime = time.Second

// obstacle returns why the engine does not do what a key of File.OtherSecurityKeys requires, and the remedy. why is empty if it does.
func (f *File) obstacle(c *Config, key, value string) (why, next string) {
	if inGroup(key, satisfiedKeys) {
		if !slices.Contains(satisfiedKeys, key) && !strings.HasPrefix(key, "tls.grpc.") { // it only starts like one
			c.misspelled(key)
		}
		return "", ""
	}
	name := key
	for _, block := range []string{tlsDefaults, tlsHTTPS, tlsRPC} {
		name = strings.TrimPrefix(name, block)
	}
	on, err := strconv.ParseBool(value)
	off := value == "" || err == nil && !on
	unless := func(satisfied bool, why, next string) (string, string) {
		if satisfied {
			return "", ""
		}
		return why, next
	}
	switch {
	case name == "verify_outgoing", name == "verify_server_hostname", name == "verify_incoming_rpc", key == "tls.internal_rpc.verify_incoming":
		return unless(off || c.TLS != nil, noCertificates, addCertificates) // nodes with certificates always verify each other
	case name == "tls_min_version", name == "tls_cipher_suites", name == "tls_prefer_server_cipher_suites":
		return "", "" // see tlsProtocol
	case name != key && (name == "ca_file" || name == "cert_file" || name == "key_file"):
		used := !strings.HasPrefix(key, tlsDefaults) && (c.TLS != nil || f.httpsOnly()) // those of tls.defaults are here only if misspelled
		return unless(value == "" || used, "the certificates are incomplete", "Set cert_file and key_file and, to verify clients, ca_file")
	case name == "ca_path":
		return unless(value == "", "directories of CA certificates are not supported", "Concatenate the certificates into ca_file, and remove ca_path")
	case key == "auto_encrypt.tls": // it is not a boolean
		return unless(off || c.TLS != nil, invalidValue, "Use true or false")
	case inGroup(key, autoConfigKeys):
		return "servers do not send configuration to nodes that join", "Remove the auto_config block, and use auto_encrypt"
	case key == "auto_config.enabled":
		return unless(off || c.TLS != nil, "servers do not send configuration to nodes that join", "Use auto_encrypt.tls, or configure certificates")
	case key == "acl.token_ttl", key == "acl.policy_ttl", key == "acl.role_ttl":
		ttl, err := time.ParseDuration(value)
		return unless(c.Client == nil || err == nil && ttl >= tokenCacheTime, "a client node caches tokens for 1s", "Use 1s or more")
	case key == "acl.enable_key_list_policy":
		return unless(value == "" || err == nil, invalidValue, "Use true or false")
	case key == "audit.enabled":
		return unless(off, "the audit log is configured differently", "Remove the key, and add a sink with channels = audit to log_config_file")
	case inGroup(key, []string{"audit"}):
		c.ignore("the audit log is configured in log_config_file", key)
		if !inGroup(key, auditKeys) {
			c.misspelled(key)
		}
		return "", ""
	case key == "serf_lan_allowed_cidrs":
		return "nodes are authenticated by certificates, not by address", "Restrict the server port with a firewall, and remove the key"
	case key == "acl.enabled":
		return invalidValue, "Use true or false"
	}
	return "the key is not supported", correctSpelling(key)
}
