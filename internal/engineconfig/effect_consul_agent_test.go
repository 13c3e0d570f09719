// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig_test

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

// observeConsulAgent puts nodes without a server in front of an agent that has no services.
func observeConsulAgent(l *lab) {
	var tokens sync.Map // with which the services were read
	reads := func(token string) view {
		return func() string {
			_, ok := tokens.Load(token)
			return fmt.Sprint(ok)
		}
	}
	agent := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/v1/agent/services" {
			tokens.Store(r.Header.Get("X-Consul-Token"), true)
		}
		if r.URL.Path == "/v1/kv/k" {
			_, _ = io.WriteString(w, "the agent")
			return
		}
		_, _ = io.WriteString(w, "{}")
	})
	plain := httptest.NewServer(agent)
	l.Cleanup(plain.Close)
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	l.must(err)
	l.Cleanup(func() { _ = conn.Close() })
	go func() {
		_ = dns.ActivateAndServe(nil, conn, dns.HandlerFunc(func(w dns.ResponseWriter, question *dns.Msg) {
			reply := new(dns.Msg).SetReply(question)
			reply.Answer = []dns.RR{&dns.A{Hdr: dns.RR_Header{Name: question.Question[0].Name, Rrtype: dns.TypeA, Class: dns.ClassINET}, A: net.IPv4(192, 0, 2, 7)}}
			_ = w.WriteMsg(reply)
		}))
	}()
	client := `server = false retry_join = ["` + l.newHost() + `"] consul_agent { data_dir = "$DIR/consul" } `

	c := l.newEngine()
	l.must(os.Mkdir(filepath.Join(c.dir, "consul"), 0o700))
	c.write("token", "for-reading")
	c.start(client + fmt.Sprintf(`ports { dns = $DNS } consul_agent { http_address = %q dns_address = %q token_file = "$DIR/token" }`, plain.Listener.Addr(), conn.LocalAddr()))
	c.shows("consul_agent.http_address", c.get("/v1/kv/k"), "^200 the agent")
	c.shows("consul_agent.dns_address", c.ask("web.service.consul. A"), "192.0.2.7")
	c.shows("consul_agent.token_file", reads("for-reading"), "^true")

	cert := testca.New(l, "Consul").Issue("agent")
	pair, err := tls.X509KeyPair(cert.Chain, cert.Key)
	l.must(err)
	secure := httptest.NewUnstartedServer(agent)
	secure.TLS = &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequireAndVerifyClientCert, ClientCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
	secure.TLS.ClientCAs.AppendCertsFromPEM(cert.Root)
	secure.StartTLS()
	l.Cleanup(secure.Close)
	c = l.newEngine()
	cert.Write(filepath.Join(c.dir, "consul"))
	c.write("token", "over-https")
	c.start(client + fmt.Sprintf(`consul_agent { https_address = %q token_file = "$DIR/token"
		ca_file = "$DIR/consul/ca.crt" cert_file = "$DIR/consul/node.crt" key_file = "$DIR/consul/node.key" }`, secure.Listener.Addr()))
	c.shows("consul_agent.https_address consul_agent.ca_file consul_agent.cert_file consul_agent.key_file", reads("over-https"), "^true")

	c = l.newEngine()
	c.start(client).awaitExit()
	c.shows("consul_agent.data_dir", c.log, "importing the state of the Consul agent.*$DIR/consul")
}
