// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func validate(d Defaults, texts ...string) Report {
	return Input{Defaults: d, Fragments: texts}.Validate(func(s *Source) (*Config, error) { return s.File.Config() })
}

func TestVerdicts(t *testing.T) {
	const server = `server = true bootstrap = true data_dir = "/d" node_name = "a" bind_addr = "127.0.0.1"`
	for _, tc := range []struct {
		text, key string
		want      Verdict
	}{
		{`node = "b"`, "node", Obeyed},
		{`ui_config { enabled = true }`, "ui_config.enabled", Ignored},
		{`ui_config { enabled = false }`, "ui_config.enabled", Ignored},
		{`primary_datacenter = "dc1"`, "primary_datacenter", Ignored},
		{`primary_datacenter = "dc2"`, "primary_datacenter", Ignored},
		{`telemetry { statsd_address = "x" }`, "telemetry.statsd_address", Ignored},
		{`stores { path = "/d" pth = "x" }`, "stores.pth", Ignored},
		{`ports { https = 8501 }`, "ports.https", Ignored},
		{`recursors = ["127.0.0.2"] ports { dns = -1 }`, "recursors", Ignored},
		{`retry_interval = "soon"`, "retry_interval", Ignored},
		{`server = false bootstrap = false raft_trailing_logs = 5`, "raft_trailing_logs", Ignored},
		{`acl { enabled = false default_policy = "deny" }`, "acl.default_policy", Ignored},
		{`acl_datacenter = "dc1" acl_master_token = "x"`, "acl_master_token", Obeyed},
		{`encrypt_verify_incoming = false`, "encrypt_verify_incoming", Ignored},
		{`encrypt = "MDEyMzQ1Njc4OWFiY2RlZg==" encrypt_verify_outgoing = false`, "encrypt_verify_outgoing", Ignored},
		{`tls { defaults { verify_incoming = true } }`, "tls.defaults.verify_incoming", Refused},
		{`tls { https { verify_incoming = true } }`, "tls.https.verify_incoming", Refused},
		{`{"ACL": {"Enabled": true, "Other": 1}}`, "ACL.Other", Refused},
		{`acl_default_policy = "deny"`, "acl_default_policy", Refused},
		{`certs_dir = "/c" tls_min_version = "TLSv1_2"`, "tls_min_version", Ignored},
		{`certs_dir = "/c" tls { https { tls_min_version = "TLSv1_3" } }`, "tls.https.tls_min_version", Obeyed},
		{`certs_dir = "/c" ports { https = 8501 } tls_min_version = "tls12"`, "tls_min_version", Obeyed},
		{`certs_dir = "/c" ports { https = 8501 } tls_min_version = "tls10"`, "tls_min_version", Ignored},
		{`certs_dir = "/c" ports { https = 8501 } tls { internal_rpc { tls_min_version = "TLSv1_2" } }`, "tls.internal_rpc.tls_min_version", Ignored},
		{`certs_dir = "/c" ports { https = 8501 } tls_min_version = "tls12" tls { https { tls_min_version = "TLSv1_3" } }`, "tls_min_version", Ignored},
		{`certs_dir = "/c" ports { https = 8501 } tls_min_version = "tls12" tls_cipher_suites = "TLS_RSA_WITH_RC4_128_SHA"`, "tls_min_version", Ignored},
		{`certs_dir = "/c" ports { https = 8501 } tls_cipher_suites = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"`, "tls_cipher_suites", Ignored},
		{`cert_file = "/c" key_file = "/k" ports { https = 8501 }`, "cert_file", Obeyed},
		{`cert_file = "/c" key_file = "/k"`, "cert_file", Ignored},
		{`enable_agent_tls_for_checks = true`, "enable_agent_tls_for_checks", Ignored},
		{`server = false bootstrap = false ca_file = "/c" auto_encrypt { tls = true } acl { tokens { agent = "t" } }`, "acl.tokens.agent", Obeyed},
		{`bootstrap_expect = 1`, "bootstrap_expect", Obeyed},
		{`bootstrap_expect = 3`, "bootstrap_expect", Refused},
		{`recursors = ["{{ GetAllInterfaces | include \"flags\" \"loopback\" | join \"address\" \" \" }}"]`, "recursors", Obeyed},
		{`limits { kv_max_value_size = 1048576 }`, "limits.kv_max_value_size", Obeyed},
		{`limits { kv_max_value_size = 1048577 }`, "limits.kv_max_value_size", Ignored},
		{`http_config { response_headers { Content-Length = "1" } }`, "http_config.response_headers", Ignored},
		{`telemetry { prometheus_retention_time = "1h" }`, "telemetry.prometheus_retention_time", Ignored},
		{`telemetry { metrics_prefix = "1/a" }`, "telemetry.metrics_prefix", Ignored},
		{`telemetry { prefix_filter = ["consul.raft"] }`, "telemetry.prefix_filter", Ignored},
		{`encrypt_env = "A_VARIABLE_THAT_IS_NOT_SET"`, "encrypt_env", Refused},
		{`tls_min_version = "TLSv1_3"`, "tls_min_version", Ignored},
		{`auto_encrypt { allow_tls = true }`, "auto_encrypt.allow_tls", Ignored},
		{`certs_dir = "/c" auto_encrypt { dns_san = ["a"] }`, "auto_encrypt.dns_san", Ignored},
		{`acl { enabled = true token_ttl = "1m" }`, "acl.token_ttl", Ignored},
		{`acl { enabled = true down_policy = "deny" }`, "acl.down_policy", Ignored},
		{`server = false bootstrap = false limits { server_checks = "ttl" }`, "limits.server_checks", Ignored},
		{`limits { request_limits { read_rate = 5 } }`, "limits.request_limits.read_rate", Ignored},
		{`stores { path = "/s" }`, "data_dir", Ignored},
		{`locality { zone = "z" rack = "r" }`, "locality.rack", Ignored},
		{`limits { rpc_rate = 5 kv_max_value_size = 5 }`, "limits.rpc_rate", Ignored},
		{`log_level = "loud"`, "log_level", Refused},
		{`ports = 3`, "ports", Refused},
		{`datacenter = "a b"`, "datacenter", Refused},
	} {
		r := validate(ConsulDefaults, server, tc.text)
		var got Key
		for _, k := range r.Keys {
			if k.Name == tc.key {
				got = k
			}
		}
		if got.Verdict != tc.want || (got.Reason == "") != (tc.want == Obeyed) || r.Valid != (tc.want != Refused) || r.Error != nil {
			t.Errorf("%s: %+v, valid %t, error %v; want %s", tc.text, got, r.Valid, r.Error, tc.want)
		}
	}
}

// No error hides an invalid key, in the verdicts or in the changes.
func TestChecksContinueAfterAnError(t *testing.T) {
	const invalid = `tls_min_version = "TLSv9" session_ttl_min = "soon" node_name = "a"`
	for _, tc := range []struct {
		text     string
		hasError bool // no key causes the first problem
	}{
		{`log_level = "info"`, true},
		{`data_dir = "relative"`, false},
		{`stores { path = "relative" }`, false},
		{`data_dir = "/d" backup { interval = "1h" }`, true},
		{`data_dir = "/d" backup { destination = "nowhere://" }`, false},
		{`data_dir = "/d" servers { name = "a" address = "no port" }`, true},
		{`data_dir = "/d" ca_file = "/ca" key_file = "/key"`, true},
		{`server = false`, true},
	} {
		in := Input{Fragments: []string{invalid + " " + tc.text}}
		build := func(s *Source) (*Config, error) { return s.File.Config() }
		r, changes := in.Validate(build), in.Changes(build, func(*Source, bool) []Change { return nil })
		if r.Valid || (r.Error != nil) != tc.hasError || len(changes) != 3 {
			t.Errorf("%s: valid %t, error %v, and the changes\n%s", tc.text, r.Valid, r.Error, FormatChanges(changes))
		}
		for key, want := range map[string]Verdict{"tls_min_version": Refused, "session_ttl_min": Refused, "node_name": Obeyed} {
			if got := verdictOf(r, key); got != want {
				t.Errorf("%s: %s is %q, want %q", tc.text, key, got, want)
			}
		}
	}
}

// Consul binds all addresses by default, so most of its files need allow_plaintext although no key is at fault.
func TestChecksContinueAfterTheDefaultAddress(t *testing.T) {
	const text = `data_dir = "/d" node_name = "a" advertise_addr = "10.0.0.1" retry_join = ["10.0.0.2"] session_ttl_min = "soon" `
	for _, role := range []string{`server = true bootstrap_expect = 3`, `server = false`} {
		r := validate(ConsulDefaults, text+role)
		if r.Valid || r.Error == nil || !errors.Is(r.Error, errPlaintext) {
			t.Errorf("%s: valid %t, error %v", role, r.Valid, r.Error)
		}
		for key, want := range map[string]Verdict{"session_ttl_min": Refused, "node_name": Obeyed, "allow_plaintext": ""} {
			if got := verdictOf(r, key); got != want {
				t.Errorf("%s: %s is %q, want %q", role, key, got, want)
			}
		}
	}
}

func TestCloudCredentialsAreNotReported(t *testing.T) {
	for _, entry := range []string{
		"provider=aws tag_key=a secret_access_key=SECRET", "api_token=SECRET provider=digitalocean", "provider = azure secret_access_key = SECRET",
		"provder=aws secret_access_key=SECRET", "provider=aws,secret_access_key=SECRET", "secret_access_key=SECRET,provider=aws",
		"provder=aws,secret_access_key=SECRET", "SECRET provider=aws", "provider=gce token:SECRET==", "provider=gce label=SECRET", "api_token=SECRET!",
		"provider=aws secret_access_key=SECRET region={{ region }}", "{{ region }} api_token=SECRET", "api_token=SECRET", "api_token SECRET", "token:SECRET",
		"SECRET==", "provider=gce SECRET==",
	} {
		text := `data_dir = "/d" node_name = "a" bind_addr = "127.0.0.1" retry_join = ["` + entry + `"]`
		r := validate(ConsulDefaults, text)
		if out := fmt.Sprint(changesOf(text)); verdictOf(r, "retry_join") != Refused || strings.Contains(out, "SECRET") ||
			slices.ContainsFunc(r.Keys, func(k Key) bool { return strings.Contains(k.Reason, "SECRET") }) {
			t.Errorf("%s: %+v, %s", entry, r.Keys, out)
		}
	}
}

func TestCloudCredentialsInAListOfServersAreNotReported(t *testing.T) {
	for _, list := range []string{`"a=127.0.0.1", "provder=aws secret_access_key=SECRET"`, `"127.0.0.1", "api_token=SECRET"`, `"a=127.0.0.1", "api_token=SECRET"`} {
		r := validate(HoldfastDefaults, `data_dir = "/d" retry_join = [`+list+`]`)
		out, err := json.Marshal(r)
		if err != nil || verdictOf(r, "retry_join") != Refused || strings.Contains(string(out), "SECRET") {
			t.Errorf("%s: %s, %v", list, out, err)
		}
	}
}

// A key whose check cannot run is not reported as obeyed.
func TestUncheckedKeys(t *testing.T) {
	r := Input{Fragments: []string{`data_dir = "/d"`}}.Validate(func(*Source) (*Config, error) { return nil, errors.ErrUnsupported })
	if got := verdictOf(r, "data_dir"); got != Unchecked || r.Valid {
		t.Errorf("data_dir is %q, and valid is %t", got, r.Valid)
	}
}

func TestImplausibleValuesAreRefused(t *testing.T) {
	for key, text := range map[string]string{
		"advertise_addr": `advertise_addr = "10.0.0.1 10.0.0.2"`, "retry_join": `retry_join = ["10.0.0.1, 10.0.0.2"]`, "domain": `domain = "a b"`,
		"datacenter": `datacenter = "a b"`, "cluster.id": `cluster { id = "1" }`, "http_hosts": `http_hosts = ["http://a"]`, "log_level": `log_level = "loud"`,
		"ports.server": `ports { server = -1 }`, "ports.http": `ports { http = 85000 }`, "bootstrap_expect": `bootstrap_expect = -1`,
	} {
		for _, base := range []string{onLoopback, asClient} {
			if r := validate(HoldfastDefaults, base, text); r.Valid || !slices.ContainsFunc(r.Keys, func(k Key) bool { return k.Name == key && k.Verdict == Refused }) {
				t.Errorf("%s with %s: %+v", base, text, r)
			}
		}
	}
}

func verdictOf(r Report, key string) Verdict {
	if i := slices.IndexFunc(r.Keys, func(k Key) bool { return k.Name == key }); i >= 0 {
		return r.Keys[i].Verdict
	}
	return ""
}

func TestMisspelledSecurityKeysAreRefused(t *testing.T) {
	for _, tc := range []struct{ text, key, meant string }{
		{`backup { destination = "file:///b" recipient = "age1" }`, "backup.recipient", "backup.recipients"},
		{`backup { destination = "file:///b" encryption = "on" }`, "backup.encryption", ""},
		{`limits { server_check = "ttl" }`, "limits.server_check", "limits.server_checks"},
		{`limits { rpc_rat = 1 }`, "limits.rpc_rat", "limits.rpc_rate"},
		{`limits { request_limits { moed = "enforcing" } }`, "limits.request_limits.moed", "limits.request_limits.mode"},
		{`limits { request_limit { mode = "enforcing" } }`, "limits.request_limit.mode", "limits.request_limits"},
		{`unix_sockets { mod = "0600" }`, "unix_sockets.mod", "unix_sockets.mode"},
		{`other_datacenters { name = "b" addresses = ["127.0.0.1:1"] cafile = "/c" }`, "other_datacenters.cafile", "other_datacenters.ca_file"},
		{`backups { destination = "file:///b" }`, "backups.destination", "backup"},
		{`{"Limits": {"server_checks": "ttl"}}`, "Limits.server_checks", "limits"},
		{`acls { enabled = true }`, "acls.enabled", "acl"},
		{`encript = "SECRET"`, "encript", "encrypt"},
		{`cert_dir = "/c"`, "cert_dir", "certs_dir"},
		{`verfy_incoming = true`, "verfy_incoming", "verify_incoming"},
		{`audit { enabld = true }`, "audit.enabld", "audit.enabled"},
		{`acl { enabled = true tokens { agent_recovry = "SECRET" } }`, "acl.tokens.agent_recovry", "acl.tokens.agent_recovery"},
		{`acl { enabled = true default_polcy = "deny" }`, "acl.default_polcy", "acl.default_policy"},
	} {
		for _, base := range []string{onLoopback, asClient} {
			r := validate(HoldfastDefaults, base, tc.text)
			i := slices.IndexFunc(r.Keys, func(k Key) bool { return k.Verdict == Refused })
			if r.Valid || i < 0 || r.Keys[i].Name != tc.key || strings.Contains(r.Keys[i].Next, "with "+tc.meant+",") != (tc.meant != "") {
				t.Errorf("%s with %s: %+v", base, tc.text, r)
			}
		}
	}
}

// These keys of Consul are in a protected block, or their names are close to the name of such a block.
func TestConsulKeysAreNotMisspellings(t *testing.T) {
	for _, text := range []string{
		`limits { http_max_conns_per_client = 9 https_handshake_timeout = "5s" kv_max_value_size = 9 txn_max_req_len = 9 }`,
		`limits { rpc_client_timeout = "5s" rpc_handshake_timeout = "5s" rpc_max_burst = 9 rpc_max_conns_per_client = 9 rpc_rate = 9 }`,
		`limits { request_limits { mode = "permissive" read_rate = 9 write_rate = 9 } }`,
		`unix_sockets { user = "0" group = "0" mode = "0600" }`,
		`audit { enabled = false rpc_enabled = false sink "main" { type = "file" } }`,
		`tls { grpc { use_auto_cert = true } }`,
		`ui = true xds { update_max_per_second = 9 } rpc { enable_streaming = true } cache { entry_fetch_rate = 9 }`,
	} {
		for _, base := range []string{onLoopback, asClient} {
			if r := validate(HoldfastDefaults, base, text); !r.Valid {
				t.Errorf("%s with %s: %+v", base, text, r)
			}
		}
	}
}

// Whatever a file contains, Validate returns, and it accepts only what the engine starts with.
func FuzzValidate(f *testing.F) {
	f.Add(aConsulServer)
	f.Add(`{"services": [{"name": "a"}, 1], "unix_sockets": {"mode": 1}, "ports": null, "acl": {"tokens": [{"x": 1}]}}`)
	f.Fuzz(func(t *testing.T, text string) {
		if strings.Contains(text, "{{") {
			t.Skip("an address template would inspect the network interfaces of this machine")
		}
		r := validate(ConsulDefaults, text)
		s, err := Input{Defaults: ConsulDefaults, Fragments: []string{text}}.Load()
		if err == nil {
			_, err = s.File.Config()
		}
		if r.Valid && err != nil {
			t.Errorf("valid, but %v", err)
		}
		if changes := changesOf(text); r.Valid != (len(changes) == 0) {
			t.Errorf("valid is %t, with the changes %+v", r.Valid, changes)
		}
	})
}
