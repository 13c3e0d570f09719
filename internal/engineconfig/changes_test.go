// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func changesOf(texts ...string) []Change {
	return Input{Defaults: ConsulDefaults, Fragments: texts}.Changes(
		func(s *Source) (*Config, error) { return s.File.Config() }, func(*Source, bool) []Change { return nil })
}

func TestChanges(t *testing.T) {
	const (
		client = `node_name = "a" data_dir = "/d" bind_addr = "10.0.0.1" retry_join = ["10.0.0.2"] `
		server = client + `server = true bootstrap_expect = 3 `
		key    = `encrypt = "c2l4dGVlbiBieXRlIGtleQ==" `
		manual = "" // the change is an operator's
	)
	for _, tc := range []struct {
		text string
		want []string // the first word of each addition
	}{
		{server + `certs_dir = "/c"`, nil},
		{server + `client_addr = "0.0.0.0"`, []string{"allow_plaintext"}},
		{server + `acl { enabled = true }`, []string{"certs_dir"}},
		{server + `acl { enabled = true } addresses { http = "0.0.0.0" }`, []string{"allow_plaintext", "certs_dir"}},
		{client + `certs_dir = "/c" acl { tokens { default = "SECRET" } }`, []string{"acl"}},
		{client + key + `ca_file = "/ca.pem" verify_outgoing = true`, []string{"auto_encrypt"}},
		{client + `ca_file = "/ca.pem" client_addr = "0.0.0.0"`, []string{"auto_encrypt", "allow_plaintext", manual}},
		{`server = true bootstrap = true node_name = "a"`, []string{"data_dir"}},
		{server + `retry_join = ["provider=unknown"] limits { rpc_rat = 1 } serf_lan_allowed_cidrs = ["10.0.0.0/8"]`, []string{"allow_plaintext", manual, manual, manual}},
		{client + `bootstrap_expect = 3`, []string{manual, "allow_plaintext"}},
		{`ports {`, []string{manual}},
	} {
		changes := changesOf(tc.text)
		var got []string
		for _, c := range changes {
			first, _, _ := strings.Cut(c.Add, " ")
			got = append(got, first)
		}
		file := FormatChanges(changes)
		if diff := cmp.Diff(tc.want, got); diff != "" || strings.Contains(file, "SECRET") {
			t.Errorf("%s: %s\n%s", tc.text, diff, file)
		}
		if r := validate(ConsulDefaults, tc.text, file); r.Valid == slices.Contains(tc.want, manual) {
			t.Errorf("%s: valid is %t with\n%s", tc.text, r.Valid, file)
		}
	}
}

func TestChangesDoNotQuoteAStandIn(t *testing.T) {
	file := FormatChanges(changesOf(`node_name = "a" data_dir = "/d" server = true bootstrap = true bind_addr = "no such"`))
	if strings.Contains(file, "192.0.2.") || !strings.Contains(file, "allow_plaintext = true") {
		t.Errorf("the changes are\n%s", file)
	}
}
