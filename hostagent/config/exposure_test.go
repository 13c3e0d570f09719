// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/hostaddr"
)

const ownFiles = ` ca_file = "/ca" cert_file = "/crt" key_file = "/key" `

const denyByDefault = ` acl { enabled = true default_policy = "deny" } `

func acceptingFile(t *testing.T, texts ...string) *File {
	t.Helper()
	s, err := Input{Defaults: ConsulDefaults, AcceptExposure: true, Fragments: append(texts, `data_dir = "/d" node_name = "a"`)}.Load()
	if err != nil {
		t.Fatal(err)
	}
	return s.File
}

func TestExposure(t *testing.T) {
	const bind = `bind_addr = "10.0.0.1" `
	for _, role := range []string{`server = true bootstrap = true`, `server = false`} {
		for _, tc := range []struct{ text, exposed, refused string }{
			{text: ``},
			{text: bind, exposed: "the server port at 10.0.0.1"},
			{text: bind + denyByDefault, exposed: "the server port at 10.0.0.1"},
			{text: `client_addr = "0.0.0.0"` + denyByDefault, exposed: "HTTP at 0.0.0.0, DNS at 0.0.0.0"},
			{text: bind + `certs_dir = "/c" addresses { http = "0.0.0.0" }` + denyByDefault, exposed: "HTTP at 0.0.0.0"},
			{text: bind + ownFiles + `client_addr = "0.0.0.0" acl { enabled = false }`, exposed: "HTTP at 0.0.0.0, DNS at 0.0.0.0"},
			{text: bind + ownFiles + `client_addr = "0.0.0.0" acl { enabled = true default_policy = "allow" }`, exposed: "HTTP at 0.0.0.0, DNS at 0.0.0.0"},
			{text: bind + `allow_plaintext = true` + denyByDefault},
			{text: bind + `allow_plaintext = false`, refused: "bind_addr"},
			{text: bind + `verify_incoming = true`, refused: "verify_incoming"},
			{text: bind + `verify_outgoing = true`, refused: "verify_outgoing"},
			{text: bind + `serf_lan_allowed_cidrs = ["10.0.0.0/8"]`, refused: "serf_lan_allowed_cidrs"},
			{text: bind + `enable_script_checks = true` + denyByDefault, refused: "acl"},
			{text: bind + `certs_dir = "/c" client_addr = "0.0.0.0"`, refused: "client_addr"},
		} {
			c, err := acceptingFile(t, role, tc.text).Config()
			if err != nil || tc.refused != "" {
				if e, ok := errors.AsType[*agentapi.Error](err); !ok || e.Field != tc.refused {
					t.Errorf("%s %s: error %v, want a refusal of %q", role, tc.text, err, tc.refused)
				}
				continue
			}
			var exposed []string
			for _, e := range c.Exposed {
				exposed = append(exposed, e.Listener)
			}
			if got := strings.Join(exposed, ", "); got != tc.exposed {
				t.Errorf("%s %s exposes %q, want %q", role, tc.text, got, tc.exposed)
			}
		}
	}
}

func TestServerPortFollowsUnrestrictedHTTP(t *testing.T) {
	for text, want := range map[string]bool{
		``:                                  true,
		denyByDefault:                       false,
		`ports { http = -1 }`:               false,
		`addresses { http = "172.17.0.1" }`: false,
		`http_config { allow_write_http_from = ["127.0.0.0/8"] }`: false,
		`http_config { block_endpoints = ["/v1/kv"] }`:            false,
	} {
		if got := acceptingFile(t, `client_addr = "0.0.0.0"`, text).needsNetwork(); got != want {
			t.Errorf("%s: the server port is open: %t", text, got)
		}
	}
}

// A node with TLS whose cluster may deny by default is refused or configured exactly as it is without AcceptExposure.
func TestSecuredNodeIsNoLessStrict(t *testing.T) {
	const (
		joins  = `bind_addr = "10.0.0.1" retry_join = ["10.0.0.2"] `
		server = joins + `verify_incoming = true server = true bootstrap_expect = 3 `
		client = joins + `verify_incoming = true server = false `
	)
	for _, node := range []string{
		server + `certs_dir = "/c"`, server + ownFiles, client + `certs_dir = "/c"`, client + ownFiles,
		joins + `ca_file = "/ca" auto_encrypt { tls = true }`,
		`bind_addr = "127.0.0.1" ports { https = 8501 } tls { https { cert_file = "/crt" key_file = "/key" } }`,
	} {
		for _, acl := range []string{denyByDefault, `acl { enabled = true }`, ``} {
			for _, more := range []string{
				``, `ports { https = 8501 }`, `client_addr = "0.0.0.0"`, `client_addr = "10.0.0.1" ports { http = -1 }`,
				`client_addr = "0.0.0.0" ports { http = -1 dns = -1 https = 8501 }`, `ca_path = "/cas"`,
			} {
				texts := []string{node, acl, more}
				want, refusal := configOf(ConsulDefaults, texts...)
				got, err := acceptingFile(t, texts...).Config()
				if (err == nil) != (refusal == nil) {
					t.Fatalf("%q: error %v, want %v", texts, err, refusal)
				}
				if diff := cmp.Diff(want, got); diff != "" {
					t.Errorf("%q: %s", texts, diff)
				}
			}
		}
	}
}

func TestDefaultRouteMovesNoListener(t *testing.T) {
	for _, tc := range []struct {
		key, bind string
		follows   bool
	}{
		{"bind_addr", "", false},
		{"client_addr", "0.0.0.0", false},
		{"addresses.http", "0.0.0.0", false},
		{"advertise_addr", "172.17.0.1", false},
		{"advertise_addr", "0.0.0.0", true},
	} {
		f := File{BindAddr: tc.bind}
		follows := false
		_, err := f.expandAddress(tc.key, "{{ GetPrivateIP }}", func() (hostaddr.Host, error) {
			follows = true
			return hostaddr.Host{}, nil
		})
		if err != nil || follows != tc.follows {
			t.Errorf("%+v: got %t, %v", tc, follows, err)
		}
	}
}
