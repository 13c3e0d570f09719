// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && root && programs && long

package move

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
	"github.com/holdfastdb/terraform-provider-holdfast/test/terraform"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

// The secrets of the fleet.
const (
	gossipKey  = "pUqJrVyVRj5jsiYEkM/tFQYfWyJIv4s3XkvDwy7Cu5s="
	rootToken  = "7b0e5c1a-52d4-4c0b-9f3e-6a1d2c8e4f70"
	dnsToken   = "1c9d3e52-7a41-4b8f-8d06-2f5e9a7c3b14"
	appToken   = "5e2a8f17-c3b9-4d60-a1e4-8b7d0f6c2935"
	nomadToken = "3d1f7a60-9b2c-4e85-a4d7-5c0e8b6f2a19"
)

const (
	dnsRules = `
node_prefix "" { policy = "read" }
service_prefix "" { policy = "read" }`
	appRules = `
agent_prefix "" { policy = "read" }
key_prefix "" { policy = "write" }
node_prefix "" { policy = "read" }
service_prefix "" { policy = "write" }
session_prefix "" { policy = "write" }`
)

// A fleet is a Consul cluster with TLS, a gossip key and default deny, and the machines for Holdfast's servers.
type fleet struct {
	t       testing.TB
	network *netns.Network
	ca      *testca.Cert
	// consuls and holdfasts are the servers, and clients the machines with applications.
	consuls, holdfasts, clients []*machine
	// operator runs holdfast migrate.
	operator *machine
	journal  *journal
}

const servers = 3

// newFleet starts Consul's servers. The caller may add files to the clients' /etc/consul.d before it calls startAgents.
func newFleet(t testing.TB, clients int) *fleet {
	t.Helper()
	path := filepath.Dir(terraform.Built(t)) + ":" + os.Getenv("PATH")
	network, err := netns.New(2*servers + 1 + clients)
	must(t, err)
	t.Cleanup(network.Close)
	f := &fleet{t: t, network: network, ca: testca.New(t, "Consul Agent CA"), journal: &journal{t: t}}
	logs, hosts := t.ArtifactDir(), network.Hosts
	t.Cleanup(func() { f.reportErrors(logs) })
	t.Cleanup(f.journal.report)
	add := func(role string, n int) (all []*machine) {
		for i, host := range hosts[:n] {
			all = append(all, newMachine(t, host, fmt.Sprint(role, i+1), logs, path))
		}
		hosts = hosts[n:]
		return all
	}
	f.consuls = add("consul", servers)
	f.holdfasts = add("holdfast", servers)
	f.operator = add("operator", 1)[0]
	f.clients = add("client", clients)

	for _, m := range f.consuls {
		f.configureServer(m)
		m.write("/etc/consul.d/dns.hcl", fmt.Sprintf("ports { dns = 8600 }\nacl { tokens { dns = %q } }\n", dnsToken))
		m.startConsul()
	}
	f.createToken("dns", dnsToken, dnsRules)
	f.createToken("app", appToken, appRules)
	for _, m := range f.clients {
		f.configureClient(m)
	}
	f.addTraits()
	return f
}

// reportErrors shows the last errors of each log after a failure. With -artifacts, go test keeps the whole logs.
func (f *fleet) reportErrors(dir string) {
	t := f.t
	if !t.Failed() {
		return
	}
	t.Log("In the last stage:", f.journal.take())
	logs, _ := filepath.Glob(filepath.Join(dir, "*.log")) // the pattern is valid
	for _, name := range logs {
		text, _ := os.ReadFile(name) // an unreadable log has no lines
		lines := slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool {
			return !strings.Contains(strings.ToLower(line), "error") || strings.Contains(line, "rate limit")
		})
		for _, line := range lines[max(0, len(lines)-2):] {
			t.Logf("%s: %.300s", filepath.Base(name), line)
		}
	}
}

const commonConfig = `
datacenter           = "dc1"
data_dir             = "/opt/consul"
retry_join           = %s
bind_addr            = %q
encrypt              = %q
disable_update_check = true
tls {
  defaults {
    ca_file         = "/etc/consul-tls/ca.crt"
    cert_file       = "/etc/consul-tls/node.crt"
    key_file        = "/etc/consul-tls/node.key"
    verify_incoming = true
    verify_outgoing = true
  }
  internal_rpc { verify_server_hostname = true }
  https { verify_incoming = false }
}
`

const serverConfig = `
server           = true
bootstrap_expect = 3
client_addr      = "0.0.0.0"
session_ttl_min  = "2s"
auto_encrypt { allow_tls = true }
ports { https = 8501, http = -1, dns = -1, serf_wan = -1 }
acl {
  enabled        = true
  default_policy = "deny"
  tokens { initial_management = %[1]q, agent = %[1]q }
}
`

const clientConfig = `
ports { https = 8501 }
acl {
  enabled                  = true
  default_policy           = "deny"
  enable_token_persistence = true
  tokens { agent = %q }
}
`

func (f *fleet) configure(m *machine, role, config string) {
	template := testca.Template(role + ".dc1.consul")
	template.DNSNames = append(template.DNSNames, "localhost")
	template.IPAddresses = append(template.IPAddresses, m.Addr.AsSlice())
	f.ca.Sign(template, nil).Write(m.path("/etc/consul-tls"))
	m.write("/etc/consul.d/consul.hcl", fmt.Sprintf(commonConfig, addressList(f.consuls), m.Addr, gossipKey)+config)
}

func (f *fleet) configureServer(m *machine) {
	f.configure(m, "server", fmt.Sprintf(serverConfig, rootToken))
}

func (f *fleet) configureClient(m *machine) {
	identity := fmt.Sprintf(`{"NodeIdentities": [{"NodeName": %q, "Datacenter": "dc1"}]}`, m.name)
	token := decode[struct{ SecretID string }](f.t, f.direct(f.consuls[0]).await(http.MethodPut, "/v1/acl/token", identity))
	f.configure(m, "client", fmt.Sprintf(clientConfig, token.SecretID))
}

// addressList returns the addresses as a list in HCL.
func addressList(machines []*machine) string {
	var all []string
	for _, m := range machines {
		all = append(all, fmt.Sprintf("%q", m.Addr))
	}
	return "[" + strings.Join(all, ", ") + "]"
}

func (m *machine) startConsul() {
	m.consul = m.start("consul", "consul agent -config-dir /etc/consul.d")
}

// startAgents starts the clients' agents. Their default token, which DNS needs, is in no configuration file.
func (f *fleet) startAgents() {
	f.t.Helper()
	for _, m := range f.clients {
		m.startConsul()
	}
	for _, m := range f.clients {
		admin := m.local(rootToken)
		admin.await(http.MethodPut, "/v1/agent/token/default", fmt.Sprintf(`{"Token": %q}`, dnsToken))
		eventually(f.t, func() error {
			checks, err := admin.call(f.t.Context(), http.MethodGet, "/v1/health/node/"+m.name, "")
			if err == nil && !strings.Contains(checks, "Agent alive") {
				return fmt.Errorf("%s has the checks %s", m.name, checks)
			}
			return err
		})
		admin.client.CloseIdleConnections()
	}
}

func (f *fleet) createToken(name, secret, rules string) {
	f.t.Helper()
	policy, err := json.Marshal(map[string]string{"Name": name, "Rules": rules})
	must(f.t, err)
	consul := f.direct(f.consuls[0])
	consul.await(http.MethodPut, "/v1/acl/policy", string(policy))
	consul.must(http.MethodPut, "/v1/acl/token", fmt.Sprintf(`{"SecretID": %q, "Policies": [{"Name": %q}]}`, secret, name))
}

func (f *fleet) tlsConfig() *tls.Config {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(f.ca.Root)
	return &tls.Config{RootCAs: roots}
}

// direct returns the API of a server with the management token. No fault of the network affects it, and it prevents no switch.
func (f *fleet) direct(server *machine) *endpoint {
	e := server.endpoint(fmt.Sprintf("https://%s:8501", server.Addr), f.tlsConfig()).with("X-Consul-Token", rootToken)
	e.unnoticed = slices.Contains(f.consuls, server)
	return e
}

// leader returns the leader of a cluster, once all its servers agree.
func (f *fleet) leader(cluster []*machine) (leader *machine) {
	f.t.Helper()
	eventually(f.t, func() error {
		var named []string
		for _, m := range cluster {
			address, err := get[string](f.t.Context(), f.direct(m), "/v1/status/leader")
			if err != nil {
				return err
			}
			named = append(named, address)
		}
		named = slices.Compact(named)
		i := slices.IndexFunc(cluster, func(m *machine) bool { return named[0] == m.Addr.String()+":8300" })
		if len(named) > 1 || i < 0 {
			return fmt.Errorf("the servers name the leaders %q", named)
		}
		leader = cluster[i]
		return nil
	})
	return leader
}
