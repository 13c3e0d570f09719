// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig/hostaddr"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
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
			{text: `bind_addr = "127.0.0.1"`},
			{text: bind, exposed: "the server port at 10.0.0.1"},
			{text: bind + denyByDefault, exposed: "the server port at 10.0.0.1"},
			{text: `bind_addr = "127.0.0.1" client_addr = "0.0.0.0"` + denyByDefault, exposed: "HTTP at 0.0.0.0, DNS at 0.0.0.0"},
			{text: bind + `certs_dir = "/c" addresses { http = "0.0.0.0" }` + denyByDefault, exposed: "HTTP at 0.0.0.0"},
			{text: bind + ownFiles + `client_addr = "0.0.0.0" acl { enabled = true default_policy = "allow" }`, exposed: "HTTP at 0.0.0.0, DNS at 0.0.0.0"},
			{text: bind + `allow_plaintext = true` + denyByDefault},
			{text: bind + `allow_plaintext = false`, refused: "bind_addr"},
			{text: bind + `verify_incoming = true`, refused: "verify_incoming"},
			{text: bind + `verify_outgoing = true`, refused: "verify_outgoing"},
			{text: bind + `serf_lan_allowed_cidrs = ["10.0.0.0/8"]`, refused: "serf_lan_allowed_cidrs"},
			{text: bind + `enable_script_checks = true` + denyByDefault, exposed: "the server port at 10.0.0.1"},
			{text: bind + ownFiles + `client_addr = "0.0.0.0"` + denyByDefault, exposed: "HTTP at 0.0.0.0, DNS at 0.0.0.0"},
			{text: bind + `certs_dir = "/c" client_addr = "0.0.0.0" allow_plaintext = false`, refused: "client_addr"},
		} {
			c, err := acceptingFile(t, role, tc.text).Config()
			if err != nil || tc.refused != "" {
				if e, ok := errors.AsType[*problem.Cause](err); !ok || e.Field != tc.refused {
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

func flawsOf(c *Config) (all []profile.Flaw) {
	for _, w := range c.Review.Admitted {
		all = append(all, w.Flaw)
	}
	return all
}

// Whatever only the profile consul starts is reported, and that profile changes no restriction of the API.
func TestWhatOnlyTheProfileStartsIsReported(t *testing.T) {
	for _, node := range []string{`server = true bootstrap = true`, `server = false`} {
		for _, files := range []string{``, ownFiles, `certs_dir = "/c"`, `cert_file = "/crt"`, `tls { internal_rpc { cert_file = "/crt" key_file = "/key" } }`} {
			for _, acl := range []string{``, denyByDefault, `acl { default_policy = "deny" }`, `audit { enabled = true }`} {
				for _, more := range []string{``, `client_addr = "0.0.0.0"`, `verify_outgoing = true`, `verify_incoming = true ports { https = 8501 }`} {
					texts := []string{`bind_addr = "10.0.0.1" http_hosts = ["proxy"]`, node, files, acl, more}
					strict, refusal := configOf(ConsulDefaults, texts...)
					got, err := acceptingFile(t, texts...).Config()
					switch {
					case refusal == nil && (err != nil || len(strict.Review.Admitted) > 0 || !reflect.DeepEqual(strict.Access, got.Access)):
						t.Errorf("%q: the profiles differ (%v)", texts, err)
					case refusal == nil:
					case err == nil && len(got.Review.Admitted) == 0:
						t.Errorf("%q starts silently, in spite of: %v", texts, refusal)
					case err == nil && strings.HasPrefix(more, "verify_") && got.TLS == nil:
						t.Errorf("%q starts without TLS", texts)
					case err != nil && !strings.HasPrefix(more, "verify_"):
						t.Errorf("%q requires nothing, but: %v", texts, err)
					}
				}
			}
		}
	}
}

func TestHostHeader(t *testing.T) {
	for _, tc := range []struct {
		text, hosts            string
		strictChecks, reported bool
	}{
		{text: ``, hosts: "*", reported: true},
		{text: denyByDefault, hosts: "*"},
		{text: denyByDefault + `acl { tokens { default = "t" } }`, hosts: "*", reported: true},
		{text: `http_hosts = ["proxy"]`, hosts: "proxy"},
		{text: `ports { http = -1 }`},
		{strictChecks: true},
	} {
		f := acceptingFile(t, tc.text)
		f.StrictChecks = tc.strictChecks
		c, err := f.Config()
		if err != nil {
			t.Fatal(err)
		}
		if strings.Join(c.HTTPHosts, " ") != tc.hosts || slices.Contains(flawsOf(c), profile.AnyHost) != tc.reported {
			t.Errorf("%+v: the hosts are %q, and the weaknesses %v", tc, c.HTTPHosts, c.Review.Admitted)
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

func TestDefaultBindAddress(t *testing.T) {
	for _, tc := range []struct {
		text, private, want  string
		strictChecks, strict bool
	}{
		{private: "10.0.0.1", want: "0.0.0.0 10.0.0.1"},
		{private: "10.0.0.1", text: denyByDefault, want: "0.0.0.0 10.0.0.1"},
		{private: "10.0.0.1", text: `bind_addr = "127.0.0.1"`, want: "127.0.0.1"},
		{private: "10.0.0.1", text: `retry_join = ["127.0.0.2"]`},
		{private: "10.0.0.1", text: `allow_plaintext = false`},
		{private: "10.0.0.1", strictChecks: true},
		{private: "10.0.0.1", strict: true},
		{},
	} {
		f, c := acceptingFile(t, `server = true bootstrap = true`, tc.text), &Config{}
		f.StrictChecks, f.AcceptExposure = tc.strictChecks, !tc.strict
		err := f.defaultAddresses(c, func(string) (string, error) {
			if tc.private == "" {
				return "", errors.New("there are several")
			}
			return tc.private, nil
		})
		got := strings.TrimSpace(f.BindAddr + " " + f.AdvertiseAddr)
		if err != nil || got != tc.want || (got == "") != (len(c.Warnings) == 1) {
			t.Errorf("%+v: the addresses are %q, with the warnings %q and the error %v", tc, got, c.Warnings, err)
		}
	}
}

func TestScriptChecksBehindAnOpenServerPort(t *testing.T) {
	const (
		scripts = ` enable_script_checks = true `
		key     = ` encrypt = "pUqJrVyVRj5jsiYEkM/tFQ==" `
	)
	for text, want := range map[string]bool{
		scripts:                            true,
		scripts + `allow_plaintext = true`: true,
		scripts + key + `encrypt_verify_incoming = false`: true,
		scripts + key:                       false,
		scripts + ownFiles:                  false,
		scripts + `bind_addr = "127.0.0.1"`: false,
		`enable_local_script_checks = true`: false,
	} {
		c, err := acceptingFile(t, `bind_addr = "10.0.0.1"`+denyByDefault, text).Config()
		if err != nil {
			t.Fatal(err)
		}
		if slices.Contains(flawsOf(c), profile.OpenScripts) != want {
			t.Errorf("%s: the weaknesses are %v", text, c.Review.Admitted)
		}
	}
}
