// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

type role int

const (
	serverRole role = iota
	clientNodeRole
	apiClientRole
	foreignServerRole // a server of another datacenter
)

// An issuer returns the certificates of a node or client.
type issuer func(r role, name string) *pki.Certs

func openCerts(t *testing.T, d pki.Dir) *pki.Certs {
	certs, err := pki.Open(d.Node(), pki.Identity{}, pki.Options{})
	if err != nil {
		t.Fatal(err)
	}
	return certs
}

func ownCA(t *testing.T) issuer {
	const lifetime = 24 * time.Hour // longer than the long form of any test
	a := newAuthority(t)
	return func(r role, name string) *pki.Certs {
		key, err := pki.NewKey()
		a.fatal(err)
		ca, id, hosts := a.ca, pki.Identity{Cluster: clusterID, Role: pki.Node, Name: name}, []string{"127.0.0.1"}
		switch r {
		case apiClientRole:
			id.Role, hosts = pki.Client, nil
		case foreignServerRole:
			id.Cluster = "5f1d3c52-0000-4000-8000-0000000000bb"
			ca, err = pki.NewCA(id.Cluster, time.Now(), time.Hour)
			a.fatal(err)
		}
		cert, err := ca.Sign(key.Public(), id, hosts, time.Now(), lifetime)
		if r == clientNodeRole {
			cert, err = ca.SignClientNode(key.Public(), name, hosts, time.Now(), lifetime)
		}
		a.fatal(err)
		d := a.dir(fmt.Sprint(name, r))
		a.fatal(pki.WriteCerts(d.CA(), ca.Cert))
		a.fatal(pki.WriteCerts(d.Node().Cert, cert))
		a.fatal(pki.WriteKey(d.Node().Key, key))
		return openCerts(t, d)
	}
}

// externalCA issues certificates without node names, as consul tls does, from an intermediate.
func externalCA(t *testing.T) issuer {
	ca := testca.New(t, "root").Intermediate("issuing", 20*time.Hour)
	return func(r role, _ string) *pki.Certs {
		dir := filepath.Join(t.TempDir(), "certs")
		ca.Issue([]string{"server.dc1.consul", "client.dc1.consul", "cli.dc1.consul", "server.dc2.consul"}[r]).Write(dir)
		return openCerts(t, pki.Dir(dir))
	}
}

func withEachCA(t *testing.T, test func(*testing.T, issuer)) {
	t.Parallel()
	for name, ca := range map[string]func(*testing.T) issuer{"own CA": ownCA, "external CA": externalCA} {
		t.Run(name, func(t *testing.T) { virtual.Test(t, func(t *testing.T) { test(t, ca(t)) }) })
	}
}

func secured(issue issuer) func(*node.Config) {
	return func(cfg *node.Config) {
		gossiping(cfg)
		if cfg.Node != "" { // not when only the gossip settings are read
			cfg.Security, cfg.HTTPSAddress = issue(serverRole, cfg.Node), "127.0.0.1:0"
		}
	}
}

// A credential is a certificate or backup that a party in the security model holds. The test uses it against server a.
type credential struct {
	c      *Cluster
	name   string
	certs  *pki.Certs       // may be nil
	pair   *tls.Certificate // in place of certs; may be nil
	backup []byte           // uncompressed; may be nil
}

// The wire values of the remaining connection kinds on the server port.
const (
	kindRaft, kindHTTP, kindGossip, kindAPI, kindDiscovery, kindAppend, kindTimeline, kindDiagnostics = 1, 4, 5, 6, 7, 8, 13, 14
)

func (p credential) dial(address string) net.Conn {
	cfg := &tls.Config{InsecureSkipVerify: true} // the server's checks are tested
	if p.certs != nil {
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return new(p.certs.Current().Certificate()), nil
		}
	}
	if p.pair != nil {
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return p.pair, nil }
	}
	return tls.Client(p.c.connect(address), cfg)
}

// open returns a connection to the server port, or nil if it is refused.
func (p credential) open(kind byte, from string) net.Conn {
	partition := "default"
	if kind == kindGossip || kind == kindAPI || kind == kindDiscovery || kind == kindTimeline || kind == kindDiagnostics {
		partition = ""
	}
	var body []byte
	for _, s := range []string{clusterID, partition, from, "a"} {
		body = append(append(body, byte(len(s))), s...)
	}
	conn, response := p.dial(p.c.address("a")), make([]byte, 3)
	_, _ = conn.Write(append(binary.LittleEndian.AppendUint16(append([]byte("HFRP\x01"), kind), uint16(len(body))), body...)) // a write error also fails the read below
	if _, err := io.ReadFull(conn, response); err != nil {
		return nil
	}
	if response[0] != 0 {
		// Other refusals count as access: the lineage is checked after the certificate, and is not a secret.
		if why, _ := io.ReadAll(conn); bytes.HasPrefix(why, []byte("the caller was rejected")) {
			return nil
		}
	}
	return conn
}

func (p credential) opens(kinds ...byte) bool {
	return slices.ContainsFunc(kinds, func(kind byte) bool { return p.open(kind, p.name) != nil })
}

// gets reports whether a request succeeds with a response that contains want: over HTTPS, or as the node's own request.
func (p credential) gets(want, token, method, path, body string) bool {
	return slices.ContainsFunc([]net.Conn{p.dial(p.c.Node("a").HTTPSAddr()), p.open(kindAPI, p.name)}, func(conn net.Conn) bool {
		if conn == nil {
			return false
		}
		fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\nHoldfast-Own: 1\r\nX-Consul-Token: %s\r\nContent-Length: %d\r\n\r\n%s", method, path, token, len(body), body)
		resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			return false
		}
		defer func() { _ = resp.Body.Close() }()
		text, _ := io.ReadAll(resp.Body)
		if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusForbidden && resp.StatusCode != http.StatusConflict {
			p.c.tb.Errorf("%s %s: %s: %s", method, path, resp.Status, text)
		}
		return resp.StatusCode == http.StatusOK && bytes.Contains(text, []byte(want))
	})
}

func (p credential) puts(path, body string) bool { return p.gets("", "", http.MethodPut, path, body) }

func (p credential) registers(node, service string) bool {
	return p.puts("/v1/catalog/register", fmt.Sprintf(`{"Node": %q, "Address": "127.0.0.1", "SkipNodeUpdate": true, "Service": {"ID": "new", "Service": %q}}`, node, service))
}

// permissionTable returns the cells of the table in the security model, with its header.
func permissionTable(t *testing.T) (rows [][]string) {
	page, err := os.ReadFile("../../docs/design/security.md")
	if err != nil {
		t.Fatal(err)
	}
	_, table, _ := strings.Cut(string(page), "| Action ")
	table, _, _ = strings.Cut(table, "\n\n")
	for line := range strings.SplitSeq("| Action "+table, "\n") {
		if !strings.HasPrefix(line, "|-") {
			rows = append(rows, strings.Split(strings.Trim(line, "| "), " | "))
		}
	}
	return rows
}

// TestSecurityModel tries every cell of the table in docs/design/security.md.
func TestSecurityModel(t *testing.T) {
	tier.Costly(t)
	withEachCA(t, func(t *testing.T, issue issuer) {
		const value = "only-for-team-a"
		check := func(err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
		}
		c := New(t, Options{ID: clusterID, Configure: secured(issue)})
		c.Put("a", "k", value)
		check(c.Node("a").Register(t.Context(), api.CatalogRegistration{Node: "other", Address: "127.0.0.9", Service: &api.NodeService{ID: "db", Service: "db"},
			Check: &api.HealthCheck{CheckID: "db", Name: "db", ServiceID: "db"}}))
		check(c.apiClientWithToken("", "a").SetSettings(t.Context(), map[string]*string{"acl.enabled": new("true"), "acl.default_policy": new("deny")}))
		var root api.ACLToken
		Eventually(t, "the first token", func() (err error) {
			root, err = c.apiClientWithToken("", "a").BootstrapACLs(t.Context(), "")
			return err
		})
		resp, err := c.http().Get("http://" + c.Node("a").HTTPAddr() + "/v1/snapshot?token=" + root.SecretID)
		check(err)
		defer func() { _ = resp.Body.Close() }()
		archive, err := gzip.NewReader(resp.Body)
		check(err)
		archive.Multistream(false)
		backup, err := io.ReadAll(archive)
		check(err)
		if bytes.Contains(backup, []byte(root.SecretID)) {
			t.Error("the backup contains a token's secret")
		}

		holder := func(r role, name string) credential { return credential{c: c, name: name, certs: issue(r, name)} }
		parties := map[string][]credential{
			"Server":           {holder(serverRole, "b")},
			"Client node":      {holder(clientNodeRole, "web")},
			"API client":       {holder(apiClientRole, "b")},
			"Other datacenter": {holder(apiClientRole, "west"), holder(foreignServerRole, "b")},
			"Backup reader":    {{c: c, name: "b", backup: backup}},
		}
		// List the client node as a server by mistake, so that only its certificate keeps it out.
		check(c.Node("a").SetServers(append(slices.Clone(c.servers), node.Server{Name: "listed", Address: "127.0.0.1:1"})))
		parties["Client node"] = append(parties["Client node"], holder(clientNodeRole, "listed"))

		actions := map[string]func(credential) bool{
			"Replicate, vote, or call the leader as a server": func(p credential) bool {
				return p.opens(kindRaft, kindAppend, kindForward, kindHTTP, kindTimeline)
			},
			"Fetch another node's diagnostics without a token": func(p credential) bool { return p.opens(kindDiagnostics) },
			"Bootstrap or join as a server":                    func(p credential) bool { return p.opens(kindDiscovery, kindHello) },
			"Use the name of a server":                         func(p credential) bool { return p.open(kindAPI, "b") != nil },
			"Take part in gossip":                              func(p credential) bool { return p.opens(kindGossip) },
			"Relay requests through the server port":           func(p credential) bool { return p.opens(kindAPI) },
			"Use the HTTPS API with a token": func(p credential) bool {
				return p.gets(value, root.SecretID, http.MethodGet, "/v1/kv/k?raw", "")
			},
			"Use the API for keys without a token": func(p credential) bool {
				return p.gets(value, "", http.MethodGet, "/v1/kv/k?raw", "") || p.puts("/v1/kv/new", "v")
			},
			"List services without a token":                                     func(p credential) bool { return p.gets("consul", "", http.MethodGet, "/v1/catalog/services", "") },
			"Use the API to register a service on its own node without a token": func(p credential) bool { return p.registers(p.name, "app") },
			"Deregister its own services without a token": func(p credential) bool {
				check(c.Node("a").Register(t.Context(), api.CatalogRegistration{Node: p.name, Address: "127.0.0.1", SkipNodeUpdate: true, Service: &api.NodeService{Service: "old"}}))
				return p.puts("/v1/catalog/deregister", fmt.Sprintf(`{"Node": %q, "ServiceID": "old"}`, p.name))
			},
			"Use the API to change another node's entries without a token": func(p credential) bool {
				return p.registers("other", "db") ||
					p.puts("/v1/catalog/deregister", `{"Node": "other", "CheckID": "db"}`) ||
					p.puts("/v1/catalog/deregister", `{"Node": "other", "ServiceID": "db"}`) ||
					p.puts("/v1/catalog/deregister", `{"Node": "other"}`) ||
					p.puts("/v1/txn", `[{"Service": {"Verb": "delete", "Node": "other", "Service": {"ID": "db"}}}]`)
			},
			"Use the API to register the `consul` service without a token": func(p credential) bool { return p.registers(p.name, "consul") },
			"Obtain all stored values without a token": func(p credential) bool {
				return bytes.Contains(p.backup, []byte(value)) || p.opens(kindRaft, kindForward) || p.gets("", "", http.MethodGet, "/v1/snapshot", "")
			},
		}
		table := permissionTable(t)
		if len(table) != 1+len(actions) || len(table[0]) != 1+len(parties) {
			t.Fatalf("the page has %d actions and %d parties, the test %d and %d", len(table)-1, len(table[0])-1, len(actions), len(parties))
		}
		for _, row := range table[1:] {
			for i, party := range table[0][1:] {
				if actions[row[0]] == nil || parties[party] == nil {
					t.Fatalf("the test lacks %q or %q", row[0], party)
				}
				if got := slices.ContainsFunc(parties[party], actions[row[0]]); got != (row[i+1] == "yes") {
					t.Errorf("%s: %s: %t, but the page says %s", party, row[0], got, row[i+1])
				}
			}
		}
	})
}

// Of two nodes that announce themselves as servers, only the one with a server's certificate is added to the cluster, or
// receives requests from client nodes.
func TestGossipGrantsNoRole(t *testing.T) {
	tier.Costly(t)
	withEachCA(t, func(t *testing.T, issue issuer) {
		c := New(t, Options{Servers: 1, ID: clusterID, Configure: func(cfg *node.Config) {
			secured(issue)(cfg)
			cfg.FindServers = true
			if cfg.Node == "web" {
				cfg.Security = issue(clientNodeRole, "web")
			}
		}})
		c.Put("a", "k", "v")
		ports := c.net.freePorts(t, 2)
		for i, name := range []string{"web", "b"} {
			self := node.Server{Name: name, Address: fmt.Sprint("127.0.0.1:", ports[i]), Voter: true}
			c.net.mu.Lock()
			c.net.names[self.Address] = name
			c.net.mu.Unlock()
			c.names, c.nodes[name] = append(c.names, name), &member{view: &view{net: c.net, node: name}}
			c.prepare(name, ports[i])
			c.Config(name).Servers = []node.Server{c.servers[0], self}
			c.Start(name)
		}
		c.awaitMembers("a", "a:alive b:alive web:alive")
		Eventually(t, "b to join", func() error {
			config, err := c.apiClientWithToken("", "a").RaftConfiguration(t.Context(), "")
			if err != nil || len(config.Servers) != 2 || config.Servers[1].Node != "b" {
				return fmt.Errorf("servers %+v: %w", config.Servers, err)
			}
			return nil
		})
		if known, err := node.SavedServers(c.Config("a").Stores[0].Path); err != nil || len(known.Servers) != 2 {
			t.Errorf("a lists the servers %+v: %v", known.Servers, err)
		}

		clientNode := func(name, seed string) *node.Client {
			return c.clientOn(&view{net: c.net, node: name}, name, "a", func(cfg *node.Config) {
				cfg.Security, cfg.HTTPSAddress, cfg.Gossip.Join = issue(clientNodeRole, name), "127.0.0.1:0", []string{seed}
			})
		}
		misled := clientNode("misled", fmt.Sprint("127.0.0.1:", ports[0]))
		c.awaitResponse(clientNode("app", c.address("a")), "/v1/kv/k?raw", "v")
		time.Sleep(10 * time.Second) // virtual time
		if _, members := c.request(misled, http.MethodGet, "/v1/agent/members", ""); strings.Contains(members, `"web"`) {
			t.Errorf("a client node mistook web for a server: %s", members)
		}
	})
}
