// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

const (
	onLoopback = `data_dir = "/d"`
	withTLS    = `data_dir = "/d" certs_dir = "/c"`
	asClient   = `server = false node_name = "c" retry_join = ["10.0.0.2"] certs_dir = "/c"`
)

func TestAccess(t *testing.T) {
	for _, tc := range []struct {
		files []string
		want  Access
	}{
		{[]string{`acl { enabled = true }`}, Access{ACLs: true}},
		{[]string{`acl { enabled = false default_policy = "deny" tokens { default = "d" } }`}, Access{NoACLs: true}},
		{[]string{`acl = { enabled = true, default_policy = "deny", down_policy = "deny" }`}, Access{ACLs: true, Deny: true, DenyWhenDown: true}},
		{[]string{`{"ACL": {"Enabled": true, "Default_Policy": "deny"}}`}, Access{ACLs: true, Deny: true}},
		{[]string{`acl { enabled = true default_policy = "deny" }`, `acl { tokens { master = "m" default = "d" agent_master = "r" agent = "a" } }`},
			Access{ACLs: true, Deny: true, Tokens: ACLTokens{InitialManagement: "m", Default: "d", AgentRecovery: "r", Agent: "a"}}},
		{[]string{`acl_datacenter = "dc1" acl_default_policy = "deny" acl_master_token = "m"`}, Access{ACLs: true, Deny: true, Tokens: ACLTokens{InitialManagement: "m"}}},
		{[]string{`http_config { block_endpoints = ["/a", "/b"] }`, `{"http_config": {"block_endpoints": ["/c"], "allow_write_http_from": ["10.0.0.0/8"]}}`},
			Access{BlockedPaths: []string{"/a", "/b", "/c"}, WritesFrom: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}}},
	} {
		for _, base := range []string{onLoopback, asClient} {
			f, unknown := decode(t, append([]string{base}, tc.files...)...)
			c, err := f.Config()
			if err != nil || len(unknown) > 0 || len(c.Unenforced) > 0 {
				t.Fatalf("%s: %v, unknown keys %q, %+v", tc.files, err, unknown, c)
			}
			if diff := cmp.Diff(tc.want, c.Access, cmpopts.EquateComparable(netip.Prefix{})); diff != "" {
				t.Errorf("%s: %s", tc.files, diff)
			}
		}
	}
}

// TestUnenforcedKeys: such a key is reported on loopback, and prevents the start on any other address.
func TestUnenforcedKeys(t *testing.T) {
	for _, tc := range []struct{ base, text, key string }{
		{withTLS, `verify_outgoing = true verify_server_hostname = true verify_incoming_rpc = true tls_min_version = "tls12"`, ""},
		{withTLS, `tls { defaults { tls_min_version = "TLSv1_3" } internal_rpc { verify_incoming = true ca_file = "/c/ca.crt" } grpc { ca_file = "x" } }`, ""},
		{withTLS, `acl { enabled = true enable_token_persistence = true token_ttl = "0s" } http_config { response_headers { a = "b" } }`, ""},
		{onLoopback, `verify_outgoing = false verify_incoming = false`, ""},
		{onLoopback, `verify_incoming = true`, "verify_incoming"},
		{onLoopback, `tls { defaults { verify_outgoing = true } }`, "tls.defaults.verify_outgoing"},
		{onLoopback, `auto_encrypt { tls = true }`, "auto_encrypt.tls"},
		{withTLS, `encrypt = "SECRET"`, "encrypt"},
		{withTLS, `acl_default_policy = "deny"`, "acl"},
		{withTLS, `acl = true`, "acl"},
		{withTLS, `acl { enabled = "yes" }`, "acl.enabled"},
		{withTLS, `acl { enabled = true default_policy = "Deny" }`, "acl.default_policy"},
		{withTLS, `acl { enabled = true default_polcy = "deny" }`, "acl.default_polcy"},
		{withTLS, `acl { enabled = true tokens { other = "SECRET" } }`, "acl.tokens.other"},
		{withTLS, `acl { enabled = true enable_key_list_policy = "yes" }`, "acl.enable_key_list_policy"},
		{asClient, `acl { enabled = true token_ttl = "0s" }`, "acl.token_ttl"},
		{withTLS, `tls { https { ca_file = "other.pem" } }`, ""},
		{onLoopback, `tls { https { cert_file = "web.pem" } }`, "tls.https.cert_file"},
		{withTLS, `tls { defaults { tls_min_version = "TLSv1_4" } }`, "tls.defaults.tls_min_version"},
		{withTLS, `audit { enabled = true sink "s" { type = "file" } }`, "audit.enabled"},
		{withTLS, `serf_lan_allowed_cidrs = ["10.0.0.0/8"]`, "serf_lan_allowed_cidrs"},
		{withTLS, `ca_path = "/cas"`, "ca_path"},
		{withTLS, `verify_incomming = true`, "verify_incomming"},
		{withTLS, `block_endpoints = ["/v1/kv"]`, "block_endpoints"},
		{withTLS, `http_config { block_endpoints = ["v1/kv"] }`, "http_config.block_endpoints"},
		{withTLS, `http_config { allow_write_http_from = ["10.0.0.1"] }`, "http_config.allow_write_http_from"},
	} {
		f, _ := decode(t, tc.base, tc.text)
		c, err := f.Config()
		if err != nil {
			t.Fatalf("%s on loopback: %v", tc.text, err)
		}
		var keys []string
		for _, u := range c.Unenforced {
			keys = append(keys, u.Key)
		}
		if got := strings.Join(keys, " "); got != tc.key || strings.Contains(fmt.Sprint(c.Unenforced), "SECRET") {
			t.Errorf("%s on loopback: unenforced %+v, want %q", tc.text, c.Unenforced, tc.key)
		}
		if tc.base == onLoopback { // without certificates, no other address is possible
			continue
		}
		for _, address := range []string{`bind_addr = "10.0.0.1"`, `client_addr = "0.0.0.0"`} {
			f, _ := decode(t, tc.base, tc.text, address)
			_, err := f.Config()
			if (err != nil) != (tc.key != "") || refusedKey(err) != tc.key {
				t.Errorf("%s with %s: %v", tc.text, address, err)
			}
		}
	}
}

func TestTokensAreNotReported(t *testing.T) {
	report := func(secret string) string {
		f, _ := decode(t, onLoopback, fmt.Sprintf(`acl { enabled = true tokens { initial_management = %[1]q default = %[1]q dns = %[1]q agent_recovery = %[1]q agent = %[1]q } }`, secret))
		c, err := f.Config()
		if err != nil {
			t.Fatal(err)
		}
		return fmt.Sprint(f.Values(), c.Hash())
	}
	if a, b := report("one"), report("two"); a != b {
		t.Errorf("the report depends on the secrets:\n%s\n%s", a, b)
	}
}
