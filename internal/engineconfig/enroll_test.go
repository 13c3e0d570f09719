// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"strings"
	"testing"
	"time"
)

func TestAutoEncrypt(t *testing.T) {
	const (
		client = "server = false\nnode_name = \"web\"\nretry_join = [\"127.0.0.2\"]\nca_file = \"/ca.crt\"\n"
		stored = client + "data_dir = \"/data\"\n"
		server = "data_dir = \"/data\"\ncerts_dir = \"/certs\"\n"
		tls    = "auto_encrypt { tls = true }\n"
		token  = "auto_encrypt { tls = true, token_file = \"/token\" }\n"
	)
	for _, tc := range []struct {
		text      string
		want      Enrollment
		reconnect time.Duration
		err       string
	}{
		{text: stored + token, want: Enrollment{Dir: "/data/tls", TokenFile: "/token"}, reconnect: 5 * time.Minute},
		{text: stored + tls + `acl { enabled = true, tokens { agent = "s" } }` + "\n" + `advertise_reconnect_timeout = "30s"`, want: Enrollment{Dir: "/data/tls", Token: "s"}, reconnect: 30 * time.Second},
		{
			text: stored + `auto_encrypt { tls = true, token_file = "/token", dns_san = ["a", "b"], ip_san = ["10.0.0.1"] }`,
			want: Enrollment{Dir: "/data/tls", TokenFile: "/token", Hosts: "a b 10.0.0.1"}, reconnect: 5 * time.Minute,
		},
		{text: stored + tls + `certs_dir = "/certs"`},
		{text: stored + tls, err: "needs a token"},
		{text: client + token, err: "Set data_dir"},
		{text: server + `advertise_reconnect_timeout = "30s"`},
		{text: server + `auto_encrypt { allow_tls = true }`, want: Enrollment{TTL: 72 * time.Hour}},
		{text: server + `auto_encrypt { allow_tls = true, cert_ttl = "2h" }`, want: Enrollment{TTL: 2 * time.Hour}},
		{text: server + `auto_encrypt { allow_tls = true, cert_ttl = "1m" }`, err: "Use at least 1h"},
	} {
		var f File
		if _, err := Decode(&f, []byte(tc.text)); err != nil {
			t.Fatal(err)
		}
		switch c, err := f.Config(); {
		case (err == nil) != (tc.err == ""), err != nil && !strings.Contains(err.Error(), tc.err):
			t.Errorf("%s\ngot %v, want %q", tc.text, err, tc.err)
		case err == nil && (c.TLS.Enrollment != tc.want || c.Gossip.AdvertiseReconnectTimeout != tc.reconnect):
			t.Errorf("%s\ngot %+v and %v", tc.text, c.TLS.Enrollment, c.Gossip.AdvertiseReconnectTimeout)
		}
	}
}
