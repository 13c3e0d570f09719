// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

func TestPeersFollowTheVerifyKeys(t *testing.T) {
	var (
		clients   = profile.Peers{UnnamedClients: true}
		servers   = profile.Peers{UnnamedClients: true, UnnamedServers: true}
		anonymous = profile.Peers{UnnamedClients: true, Anonymous: true}
		all       = profile.Peers{UnnamedClients: true, UnnamedServers: true, Anonymous: true}
	)
	for _, tc := range []struct {
		text           string
		strictChecks   bool
		named, unnamed profile.Peers
	}{
		{text: ``, named: anonymous, unnamed: all},
		{text: ``, strictChecks: true, unnamed: all},
		{text: `verify_server_hostname = false`, named: all, unnamed: all},
		{text: `verify_server_hostname = true`, named: anonymous, unnamed: anonymous},
		{text: `verify_incoming = true`, named: clients, unnamed: servers},
		{text: `verify_incoming_rpc = true verify_server_hostname = true`, named: clients, unnamed: clients},
		{text: `verify_incoming_https = true`, named: anonymous, unnamed: all},
		{text: `verify_incoming = false tls { defaults { verify_incoming = true verify_server_hostname = true } }`, named: clients, unnamed: clients},
		{text: `verify_incoming = true tls { internal_rpc { verify_incoming = false } }`, named: anonymous, unnamed: all},
		{text: `verify_incoming_rpc = true tls { internal_rpc { verify_incoming = false } }`, named: clients, unnamed: servers},
		{text: `verify_incoming_rpc = "yes" verify_server_hostname = "yes"`, named: clients, unnamed: clients},
		{text: `tls { defaults { verify_server_hostname = true } internal_rpc { verify_server_hostname = false } }`, named: all, unnamed: all},
	} {
		f := acceptingFile(t, ownFiles, tc.text)
		f.StrictChecks = tc.strictChecks
		c, err := f.Config()
		if err != nil {
			t.Fatalf("%s: %v", tc.text, err)
		}
		if r := c.TLS.Rules; r.Peers != tc.named || r.IfUnnamed != tc.unnamed {
			t.Errorf("%s: %+v", tc.text, r)
		}
	}
	c, err := configOf(ConsulDefaults, ownFiles, `verify_server_hostname = false encrypt = "pUqJrVyVRj5jsiYEkM/tFQ=="`)
	if err != nil || c.TLS.Rules != (profile.TLSRules{}) {
		t.Errorf("the profile holdfast tolerates something: %+v, %v", c, err)
	}
}

func TestFilesOfTheServerPort(t *testing.T) {
	const (
		server = `server = true bootstrap = true `
		pair   = ` cert_file = "/crt" key_file = "/key" `
	)
	for _, tc := range []struct {
		text        string
		node, https Certificates
		refused     bool
	}{
		{text: `ca_file = "/ca" verify_outgoing = true ports { https = 8501 }`, node: Certificates{CA: "/ca"}},
		{text: `ca_file = "/ca" verify_incoming = true`, refused: true},
		{text: `ca_file = "/ca" auto_config { enabled = true }`, refused: true},
		{text: server + `ca_file = "/ca"`},
		{text: server + `ca_file = "/ca" verify_outgoing = true`, refused: true},
		{text: server + `ca_path = "/cas"` + pair, node: Certificates{"/cas", "/crt", "/key"}},
		{text: server + ownFiles + `tls { internal_rpc { ca_path = "/cas" } }`, node: Certificates{"/ca", "/crt", "/key"}},
		{text: server + ownFiles + `tls { defaults { ca_file = "/new" } }`, node: Certificates{"/new", "/crt", "/key"}},
		{
			text: server + pair + `ports { https = 8501 } tls { internal_rpc { ca_file = "/ca" } https { ca_path = "/apps" verify_incoming = true } }`,
			node: Certificates{"/ca", "/crt", "/key"}, https: Certificates{"/apps", "/crt", "/key"},
		},
		{
			text:  server + `ports { https = 8501 } tls { defaults { ca_file = "/ca" verify_incoming = true } internal_rpc { verify_incoming = false } https {` + pair + `} }`,
			https: Certificates{"/ca", "/crt", "/key"},
		},
	} {
		c, err := acceptingFile(t, `bind_addr = "10.0.0.1"`, tc.text).Config()
		if (err != nil) != tc.refused {
			t.Errorf("%s: %v", tc.text, err)
		}
		if err != nil {
			continue
		}
		var node Certificates
		if c.TLS != nil {
			node = Certificates{c.TLS.CA, c.TLS.Cert, c.TLS.Key}
		}
		if https := c.Listeners.HTTPSOptions.Own; node != tc.node || https != tc.https || node.Cert+https.Cert == "" && c.servesHTTPS() {
			t.Errorf("%s: the server port has %v, and HTTPS %v", tc.text, node, https)
		}
	}
}

func TestRulesThatDependOnOtherKeys(t *testing.T) {
	const (
		server  = ownFiles + `server = true bootstrap = true `
		strict  = ` verify_incoming = true verify_server_hostname = true `
		key     = ` encrypt = "pUqJrVyVRj5jsiYEkM/tFQ==" `
		enrolls = `ca_file = "/ca" auto_encrypt { tls = true } `
	)
	for _, tc := range []struct {
		text          string
		named, learns bool
	}{
		{text: server + strict + denyByDefault, named: true},
		{text: server + strict + denyByDefault + key},
		{text: server + strict + denyByDefault + key + `encrypt_verify_incoming = false`, named: true},
		{text: server + strict},
		{text: server + denyByDefault + `verify_incoming = true`},
		{text: server + denyByDefault + `verify_server_hostname = true`},
		{text: ownFiles + strict + denyByDefault},
		{text: enrolls, learns: true},
		{text: enrolls + `verify_server_hostname = false`},
	} {
		if r := acceptingFile(t, tc.text).tlsRules(); r.NamedClients != tc.named || r.LearnsServerCheck != tc.learns {
			t.Errorf("%s: %+v", tc.text, r)
		}
	}
}
