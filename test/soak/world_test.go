// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build long

package soak

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/sdk/freeport"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

const (
	clusterID = "5f1d3c52-0000-4000-8000-00000000050a"
	rootToken = "root"
)

// A world is three servers with side disks and backups, and a client node, all with TLS and default deny.
type world struct {
	*cluster.Cluster
	t    *testing.T
	dir  string // has the files of these nodes
	ca   *pki.CA
	http *http.Client

	server, client string // base URLs
	dns            string // of the client node
	serial         int    // the last number that was used in a name
	lastPort       int    // of the network in memory
}

func newWorld(t *testing.T) *world {
	ca, err := pki.NewCA(clusterID, time.Now(), pki.CALifetime)
	must(t, err)
	w := &world{t: t, dir: t.TempDir(), ca: ca, lastPort: 20000}
	backups := w.mkdir("backups")
	w.Cluster = cluster.New(t, cluster.Options{ID: clusterID, Dir: w.dir, Side: true, Configure: func(cfg *node.Config) {
		w.secure(cfg, true)
		cfg.Restrictions.ACL.InitialManagementToken = rootToken
		cfg.Logger = nil
		cfg.Timing = node.Timing{SnapshotThreshold: 1024, TrailingLogs: 512} // a round has about 3,000 entries
		cfg.RaftLogStore.WAL.SegmentSizeMB = 1
		if !virtual.Active(t) {
			cfg.Timing.HeartbeatTimeout = 5 * time.Second // keeps a leader in place on a busy machine
		}
		cfg.Gossip = &node.Gossip{}
		cfg.Backup = options.Backup{Destination: "file://" + backups, Interval: "5m", RetainCount: 3}
	}})
	w.http = &http.Client{Transport: &http.Transport{
		MaxIdleConnsPerHost: 256,
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return w.Config("a").Network.Dial(ctx, address)
		},
	}}
	t.Cleanup(w.http.CloseIdleConnections)
	w.server = "http://" + w.Node("a").HTTPAddr()
	w.dns = fmt.Sprint("127.0.0.1:", w.port())
	web := w.startClient("web", w.mkdir("web"), w.dns)
	t.Cleanup(func() { must(t, web.Shutdown(context.WithoutCancel(t.Context()))) })
	w.client = "http://" + web.HTTPAddr()
	w.put(w.server+"/v1/operator/settings", `{"settings": {"kv.history.max_size_mb": "1"}}`) // a bound that the first round reaches
	return w
}

func (w *world) mkdir(name string) string {
	dir := filepath.Join(w.dir, name)
	must(w.t, os.Mkdir(dir, 0o700))
	return dir
}

func (w *world) port() int {
	if !virtual.Active(w.t) {
		return freeport.GetOne(w.t)
	}
	w.lastPort++
	return w.lastPort
}

func (w *world) secure(cfg *node.Config, server bool) {
	const lifetime = 30 * 24 * time.Hour
	id := pki.Identity{Cluster: clusterID, Role: pki.Node, Name: cfg.Node}
	hosts := []string{"127.0.0.1"}
	key, err := pki.NewKey()
	must(w.t, err)
	cert, err := w.ca.SignClientNode(key.Public(), cfg.Node, hosts, time.Now(), lifetime)
	if server {
		cert, err = w.ca.Sign(key.Public(), id, hosts, time.Now(), lifetime)
	}
	must(w.t, err)
	dir := pki.Dir(filepath.Join(w.t.TempDir(), "certs"))
	must(w.t, dir.Make())
	must(w.t, pki.WriteCerts(dir.CA(), w.ca.Cert))
	must(w.t, pki.WriteCerts(dir.Node().Cert, cert))
	must(w.t, pki.WriteKey(dir.Node().Key, key))
	cfg.Security, err = pki.Open(dir.Node(), id, pki.Options{})
	must(w.t, err)
	cfg.HTTPSAddress = "127.0.0.1:0"
	cfg.Restrictions.ACL = node.ACLConfig{Enabled: true, Deny: true, DNSToken: rootToken}
}

// startClient returns a client node once it is in the catalog. dir and dns may be empty.
func (w *world) startClient(name, dir, dns string) *node.Client {
	a := w.Config("a")
	cfg := node.Config{
		Node: name, NodeID: "node-" + name, BindAddress: "127.0.0.1", ServerPort: w.port(), HTTPAddress: "127.0.0.1:0", Version: "test",
		Network: a.Network, ListenHTTP: a.ListenHTTP, ListenDNS: a.ListenHTTP, DNSAddress: dns,
		Gossip: &node.Gossip{Join: []string{a.Servers[0].Address}, AdvertiseReconnectTimeout: longestTTL / 2},
	}
	w.secure(&cfg, false)
	client, err := node.StartClient(cfg, dir)
	must(w.t, err)
	w.retry(func() error {
		r, err := w.send(w.t.Context(), http.MethodGet, w.server+"/v1/health/node/"+name, rootToken, "")
		if err == nil && !strings.Contains(r.body, "passing") {
			err = fmt.Errorf("node %s has the checks %s", name, r.body)
		}
		return err
	})
	return client
}

// name returns one that was never used.
func (w *world) name(kind string) string {
	w.serial++
	return fmt.Sprintf("%s-%08d", kind, w.serial) // longer names in later rounds would need more memory
}

// retry outlasts an election, which a busy machine can cause in real time.
func (w *world) retry(try func() error) {
	must(w.t, wait.Retry(200*time.Millisecond, time.Minute, try))
}

type response struct{ body, index string }

// send returns an error unless the request succeeds, or reads a missing key.
func (w *world) send(ctx context.Context, method, url, token, body string) (response, error) {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	req.Header.Set("X-Consul-Token", token)
	resp, err := w.http.Do(req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	r := response{string(text), resp.Header.Get("X-Consul-Index")}
	if resp.StatusCode != http.StatusOK && (resp.StatusCode != http.StatusNotFound || r.index == "") {
		err = fmt.Errorf("%s %s: %s: %.300s", method, url, resp.Status, text)
	}
	return r, err
}

func (w *world) do(method, url, token, body string) (r response) {
	w.retry(func() (err error) {
		r, err = w.send(w.t.Context(), method, url, token, body)
		return err
	})
	return r
}

func (w *world) get(url string) response { return w.do(http.MethodGet, url, rootToken, "") }

func (w *world) put(url, body string) response { return w.do(http.MethodPut, url, rootToken, body) }

// transact sends a server one transaction with operations in JSON.
func (w *world) transact(ops []string) { w.put(w.server+"/v1/txn", "["+strings.Join(ops, ",")+"]") }

// apply writes without HTTP, which is several times cheaper.
func (w *world) apply(op kv.Op, ops []kv.TxnOp) {
	result, err := w.Node("a").Apply(w.t.Context(), "default", kv.Command{Op: op, Value: kv.AppendTxn(nil, ops)})
	must(w.t, err)
	must(w.t, result.Refused())
}
