// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

// browse returns a view of the status code and the allowed origin for a write from a web page.
func (e *engine) browse(method, origin string) view {
	return func() string {
		req, err := http.NewRequestWithContext(e.Context(), method, e.expand("http://$IP:$HTTP/v1/kv/browser"), nil)
		e.must(err)
		req.Header = http.Header{"Origin": {origin}, "Sec-Fetch-Site": {"cross-site"}}
		resp, err := (&http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
		if err != nil {
			return err.Error()
		}
		defer func() { _ = resp.Body.Close() }()
		return fmt.Sprint(resp.StatusCode, " ", resp.Header.Get("Access-Control-Allow-Origin"))
	}
}

// observeConsul runs nodes with Consul's defaults and external CAs, and without ACLs.
func observeConsul(l *lab) {
	const (
		base   = `client_addr = "$IP" ports { https = $HTTPS dns = -1 serf_lan = -1 } `
		suite  = "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
		origin = "https://app.example"
	)
	s, c, web := l.newEngine(), l.newEngine(), l.newEngine()
	s.consul, c.consul, web.consul = true, true, true
	nodes, public := testca.New(l, "nodes"), testca.New(l, "public")
	nodes.Issue("server.dc1.consul").Write(s.expand("$DIR/certs"))
	site := public.Issue("kv.example")
	site.Write(s.expand("$DIR/web"))
	s.write("ca.key", string(nodes.Key))
	s.write("gossip", gossipKey+"\n")
	s.start(base + fmt.Sprintf(`server = true node_name = "s" bootstrap = true bootstrap_expect = 1 encrypt_file = "$DIR/gossip" tls_cipher_suites = %[1]q
		tls {
			defaults { verify_incoming = true tls_min_version = "TLSv1_2" tls_cipher_suites = %[1]q }
			internal_rpc { ca_file = "$DIR/certs/ca.crt" cert_file = "$DIR/certs/node.crt" key_file = "$DIR/certs/node.key" }
			https { ca_file = "$DIR/web/ca.crt" cert_file = "$DIR/web/node.crt" key_file = "$DIR/web/node.key" tls_cipher_suites = %[1]q }
		}
		auto_encrypt { allow_tls = true ca_key_file = "$DIR/ca.key" } enable_agent_tls_for_checks = true
		check { name = "peer" http = "https://%[2]s:$HTTPS/none" tls_server_name = "c.client.dc1.consul" passing_status_codes = [404] interval = "1s" }
		limits { kv_max_value_size = 600000 txn_max_req_len = 900000 }
		telemetry { prometheus_retention_time = "1h" disable_hostname = true prefix_filter = ["-consul.raft", "+consul.raft.apply"] }`, suite, c.ip))
	c.start(base + fmt.Sprintf(`node_name = "c" retry_join = ["%s:$SERVER"] ca_file = "%s/certs/ca.crt" verify_incoming = true encrypt = %q auto_encrypt { tls = true }
		http_config { response_headers { Access-Control-Allow-Origin = %q access-control-allow-methods = "GET, PUT" } } service { name = "own" }
		telemetry { metrics_prefix = "edge" filter_default = false prefix_filter = ["+edge.http"] }`, s.ip, s.dir, gossipKey, origin))
	web.start(base + fmt.Sprintf(`server = true node_name = "w" bootstrap = true tls_min_version = "tls12"
		cert_file = "%[1]s/web/node.crt" key_file = "%[1]s/web/node.key"`, s.dir))

	s.ready().shows("tls.internal_rpc.ca_file tls.internal_rpc.cert_file tls.internal_rpc.key_file auto_encrypt.ca_key_file", s.get("/v1/catalog/services"), `"own"`)
	s.shows("enable_agent_tls_for_checks", s.get("/v1/agent/checks"), `"Status":"passing".*404 Not Found.*"StatusChangedAt":"2`)
	c.await(c.get("/v1/health/node/s"), `"CheckID":"peer","Name":"peer","Status":"passing"[^{]*\{\}[^{]*"StatusChangedAt":"2`)

	pair, err := tls.X509KeyPair(site.Chain, site.Key)
	l.must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(public.Root)
	tls12 := func(e *engine, suite uint16, certificates ...tls.Certificate) view {
		return e.send(request{url: "https://$IP:$HTTPS/_status/ready", tls: &tls.Config{
			ServerName: "kv.example", RootCAs: roots, Certificates: certificates, MaxVersion: tls.VersionTLS12, CipherSuites: []uint16{suite},
		}})
	}
	const listed, other = tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256
	s.shows("tls.https.ca_file tls.https.cert_file tls.https.key_file", tls12(s, listed, pair), "^200")
	s.shows("tls_cipher_suites tls.defaults.tls_cipher_suites tls.https.tls_cipher_suites", tls12(s, other, pair), "handshake failure")
	s.await(tls12(s, listed), "remote error")
	s.await(tls12(s, listed, s.certificate("node")...), "remote error")
	s.await(s.handshake("$IP:$SERVER", &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}), "protocol version")
	web.await(tls12(web, other), "^200")
	c.await(c.handshake("$IP:$HTTPS", &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}), "protocol version")

	s.shows("limits.kv_max_value_size", c.put("/v1/kv/large", strings.Repeat("v", 600000)), "^200")
	s.await(s.put("/v1/kv/large", strings.Repeat("v", 600001)), "^413")
	txn := `[{"KV": {"Verb": "set", "Key": "large", "Value": "` + strings.Repeat("dnZ2", 200000) + `"}}]`
	s.shows("limits.txn_max_req_len", s.put("/v1/txn", txn), "^200")

	c.shows("http_config.response_headers", c.browse(http.MethodPut, origin), "^200 "+origin)
	c.await(c.browse(http.MethodOptions, origin), "^200 "+origin)
	c.await(c.browse(http.MethodDelete, origin), "^403")
	c.await(c.browse(http.MethodPut, "https://other.example"), "^403")
	s.await(s.browse(http.MethodPut, origin), "^403 $")

	const prometheus = "/v1/agent/metrics?format=prometheus"
	s.shows("telemetry.prefix_filter", lacks(s.get(prometheus), "\nraft_apply", "raft_commitTime"), "^true")
	s.shows("telemetry.disable_hostname", s.get("/v1/agent/metrics"), `"consul.runtime.alloc_bytes"`)
	c.shows("telemetry.metrics_prefix telemetry.filter_default", lacks(c.get(prometheus), "\nedge_http_request_seconds_bucket", "edge_budget"), "^true")

	register := func(node, service string) view {
		return c.put("/v1/catalog/register", fmt.Sprintf(`{"Node": %q, "Address": "192.0.2.1", "SkipNodeUpdate": true, "Service": {"Service": %q}}`, node, service))
	}
	c.await(register("s", "lost"), "^200")
	s.await(s.put("/v1/operator/settings", `{"settings": {"catalog.strict_registration": "true"}}`), "^200")
	c.await(register("c", "stray"), "^400.*/v1/agent/service/register")
	c.await(register("c", "own"), "^200")
	c.await(register("external", "stray"), "^200")
	c.await(c.put("/v1/agent/service/register", `{"Name": "later"}`), "^200")
	c.await(c.get("/v1/catalog/service/later"), `"Node":"c"`)
}

// A client node that starts before its servers have formed a cluster must wait for its certificate instead of exiting.
func TestEnrollmentWaitsForBootstrap(t *testing.T) {
	const base = `client_addr = "$IP" ports { dns = -1 serf_lan = -1 } encrypt = "` + gossipKey + `" `
	l := &lab{T: t, network: newNetwork(t), dir: t.TempDir()}
	s, c := l.newEngine(), l.newEngine()
	s.consul, c.consul = true, true
	nodes := testca.New(l, "nodes")
	nodes.Issue("server.dc1.consul").Write(s.expand("$DIR/certs"))
	s.write("ca.key", string(nodes.Key))
	s.start(base + `server = true node_name = "s" bootstrap_expect = 3 verify_incoming = true auto_encrypt { allow_tls = true ca_key_file = "$DIR/ca.key" }
		ca_file = "$DIR/certs/ca.crt" cert_file = "$DIR/certs/node.crt" key_file = "$DIR/certs/node.key"`)
	c.start(base + fmt.Sprintf(`node_name = "c" retry_join = ["%s:$SERVER"] ca_file = "%s/certs/ca.crt" auto_encrypt { tls = true }`, s.ip, s.dir))
	c.await(c.log, "waiting for a certificate.*has not joined a cluster yet")
}
