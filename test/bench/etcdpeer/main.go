// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build peers

// Command etcdpeer provides etcd for the benchmark: an embedded server that behaves like etcd with the same flags, and
// a load generator that uses etcd's client. It is built only with -tags peers, because etcd takes minutes to compile.
//
//	etcdpeer server NAME DIRECTORY CLIENT-URL PEER-URL INITIAL-CLUSTER [CERTS-DIR]
//	etcdpeer load < cell
//
// With CERTS-DIR, which contains ca.crt, node.crt and node.key, peers and clients use mutual TLS.
package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "etcdpeer:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	switch {
	case len(args) == 6 && args[0] == "server":
		return server(ctx, args[1], args[2], args[3], args[4], args[5], "")
	case len(args) == 7 && args[0] == "server":
		return server(ctx, args[1], args[2], args[3], args[4], args[5], args[6])
	case len(args) == 1 && args[0] == "load":
		// By default etcd's client logs every retry, which produces thousands of lines while a disk hangs.
		if err := os.Setenv("ETCD_CLIENT_DEBUG", "error"); err != nil {
			return err
		}
		return load.Main(ctx, os.Stdin, os.Stdout, connect)
	}
	return errors.New("usage: etcdpeer server NAME DIRECTORY CLIENT-URL PEER-URL INITIAL-CLUSTER [CERTS-DIR] | etcdpeer load")
}

// server runs a node with etcd's defaults, except for a larger backend quota, because the benchmark never compacts.
func server(ctx context.Context, name, dir, client, peer, cluster, certs string) error {
	c, err := url.Parse(client)
	if err != nil {
		return err
	}
	p, err := url.Parse(peer)
	if err != nil {
		return err
	}
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir, cfg.InitialCluster = name, dir, cluster
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = []url.URL{*c}, []url.URL{*c}
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = []url.URL{*p}, []url.URL{*p}
	cfg.LogLevel = "error"
	cfg.QuotaBackendBytes = 8 << 30
	if certs != "" {
		cfg.PeerTLSInfo.TrustedCAFile, cfg.PeerTLSInfo.ClientCertAuth = filepath.Join(certs, "ca.crt"), true
		cfg.PeerTLSInfo.CertFile, cfg.PeerTLSInfo.KeyFile = filepath.Join(certs, "node.crt"), filepath.Join(certs, "node.key")
		cfg.ClientTLSInfo = cfg.PeerTLSInfo
	}
	e, err := embed.StartEtcd(cfg)
	if err != nil {
		return err
	}
	defer e.Close()
	select {
	case <-ctx.Done():
		return nil
	case err := <-e.Err():
		return err
	}
}

// kv is a load client for etcd.
type kv struct {
	client *clientv3.Client
	own    []*clientv3.Client // each uses only one node
}

func (s kv) Put(ctx context.Context, key string, value []byte) error {
	_, err := s.client.Put(ctx, key, string(value))
	return err
}

func (s kv) Get(ctx context.Context, key, consistency string) error {
	var options []clientv3.OpOption
	if consistency == load.Stale {
		options = append(options, clientv3.WithSerializable())
	}
	r, err := s.client.Get(ctx, key, options...)
	if err == nil && len(r.Kvs) == 0 {
		err = fmt.Errorf("no key %q", key)
	}
	return err
}

// List implements load.Lister.
func (s kv) List(ctx context.Context, endpoint int, prefix string) (map[string][]byte, error) {
	r, err := s.own[endpoint].Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithSerializable())
	if err != nil {
		return nil, err
	}
	all := make(map[string][]byte, len(r.Kvs))
	for _, pair := range r.Kvs {
		all[string(pair.Key)] = pair.Value
	}
	return all, nil
}

// connect creates the clients of a cell. Each etcd client balances over all endpoints with one HTTP/2 connection per
// endpoint, and is shared by many goroutines.
func connect(spec load.Spec) (func(int) load.Client, func(), error) {
	n := min(max(spec.Connections, 1), spec.Clients)
	var clients, own []*clientv3.Client
	closeAll := func() {
		for _, c := range slices.Concat(clients, own) {
			_ = c.Close() // the process is about to exit
		}
	}
	add := func(to *[]*clientv3.Client, endpoints []string) error {
		c, err := clientv3.New(clientv3.Config{Endpoints: endpoints, DialTimeout: 5 * time.Second})
		if err == nil {
			*to = append(*to, c)
		}
		return err
	}
	var err error
	for range n {
		err = errors.Join(err, add(&clients, spec.Endpoints))
	}
	if spec.Operation == load.Paced { // a paced load verifies the keys on every node
		for _, e := range spec.Endpoints {
			err = errors.Join(err, add(&own, []string{e}))
		}
	}
	if err != nil {
		closeAll()
		return nil, nil, err
	}
	return func(i int) load.Client { return kv{clients[i%n], own} }, closeAll, nil
}
