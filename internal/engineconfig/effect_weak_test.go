// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig_test

import (
	"crypto/tls"
	"fmt"
	"os"
	"strings"
	"syscall"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/datadir"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

// observeWeaknesses runs a cluster with TLS that only the profile consul accepts. Its servers have only host names, and one client
// node has no certificate.
func observeWeaknesses(l *lab) {
	const (
		base = `client_addr = "$IP" ports { dns = -1 serf_lan = -1 } verify_outgoing = true encrypt = "` + gossipKey + `"
			acl { enabled = true default_policy = "deny" tokens { initial_management = "root" } } `
		pair = ` cert_file = "$DIR/certs/node.crt" key_file = "$DIR/certs/node.key" `
	)
	a, b, c := l.newEngine(), l.newEngine(), l.newEngine()
	ca := testca.New(l, "ca")
	for _, e := range []*engine{a, b, c} {
		e.consul = true
		cert := ca.Issue("host.example.com")
		cert.Write(e.expand("$DIR/certs"))
		l.must(os.Mkdir(e.expand("$DIR/cas"), 0o700))
		e.write("cas/root.pem", string(cert.Root))
	}
	l.must(os.Chmod(a.expand("$DIR/certs/node.key"), 0o644))
	l.must(os.Mkdir(a.expand("$DIR/data"), 0o700))
	a.write("data/.gitkeep", "")
	join := fmt.Sprintf(` retry_join = ["%s:$SERVER"] retry_interval = "1s" `, a.ip)
	server := base + pair + join + `server = true bootstrap_expect = 2 `
	a.start(server + `node_name = "a" ca_path = "$DIR/cas" auto_reload_config = true`)
	b.start(server + `node_name = "b" ports { https = $HTTPS }
		tls { internal_rpc { ca_path = "$DIR/cas" } https { ca_path = "$DIR/cas" verify_incoming = true } }`)
	client := base + join + `node_name = "c" tls { defaults { ca_path = "$DIR/cas" } }`
	c.start(client)

	a.shows("ca_path", a.put("/v1/kv/k?token=root", "v"), "^200")
	b.shows("tls.internal_rpc.ca_path", b.get("/v1/kv/k?raw&token=root"), "^200 v")
	b.shows("tls.https.ca_path", b.send(request{url: "https://$IP:$HTTPS/v1/kv/k?raw&token=root", tls: &tls.Config{
		InsecureSkipVerify: true, Certificates: c.certificate("node"),
	}}), "^200 v")
	c.shows("tls.defaults.ca_path", c.get("/v1/kv/k?raw&token=root"), "^200 v")
	c.await(c.get("/v1/kv/k"), "^403")
	a.await(a.get("/v1/health/node/c?token=root"), `"Status":"passing"`)
	a.await(a.send(request{url: "/v1/kv/k?raw", token: "root", host: "consul.example.com"}), "^200 v")
	for _, weakness := range []string{"node.key is open to other users", "may act as a server", "client nodes need no certificate"} {
		a.await(a.log, weakness)
		a.await(a.get("/_status/cluster?token=root"), `"status":"healthy".*"kind":"weak_security".*`+weakness)
	}
	a.await(a.get("/_status/cluster?token=root"), `"status":"healthy".*"kind":"key_ignored".*auto_reload_config`)
	c.await(c.status, "this client node has no certificate")

	// A name that an engine uses must not pass for that of an unrelated file, which it would overwrite.
	for e, want := range map[*engine]string{a: "[.gitkeep]", c: "[]"} {
		if got := fmt.Sprint(datadir.Unrelated(e.expand("$DIR/data"))); got != want {
			l.Errorf("the unrelated files are %s, want %s", got, want)
		}
	}

	stranger := l.newEngine()
	stranger.consul = true
	ca.Issue("host.example.com").Write(stranger.expand("$DIR/certs"))
	stranger.start(strings.Replace(base, gossipKey, "ZmVkY2JhOTg3NjU0MzIxMA==", 1) + join + `node_name = "stranger" ca_file = "$DIR/certs/ca.crt"`)
	stranger.await(stranger.log, "no common gossip key")
	a.await(a.log, "a connection was refused.*no common gossip key")

	c.stop(syscall.SIGKILL)
	c.start(client)
	c.await(c.get("/v1/kv/k?raw&token=root"), "^200 v")
}
