// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build peers

package cluster

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
)

// Etcd returns etcd with its default configuration and its own client. The binary is etcdpeer.
func Etcd(binary string) (System, error) {
	return etcd{binary}, os.Setenv("ETCD_CLIENT_DEBUG", "error") // the client logs every failed request otherwise
}

type etcd struct{ binary string }

func (etcd) Name() string { return "etcd" }

func (etcd) usesSideDisk() bool { return false }

func (e etcd) command(s *server) ([]string, error) {
	var members []string
	for i := range Size {
		members = append(members, fmt.Sprintf("%s=https://%s:2380", Name(i), netns.Addr(i)))
	}
	base := "https://" + s.host.Addr.String()
	return []string{e.binary, "server", s.name, filepath.Join(s.data, "etcd"), base + ":2379", base + ":2380", strings.Join(members, ","), s.certs}, nil
}

func (etcd) connect(host *netns.Host, config *tls.Config) (Client, error) {
	dial := func(ctx context.Context, address string) (net.Conn, error) {
		return host.DialContext(ctx, "tcp", address)
	}
	c, err := clientv3.New(clientv3.Config{
		Endpoints: []string{fmt.Sprintf("https://%s:2379", host.Addr)}, TLS: config, DialOptions: []grpc.DialOption{grpc.WithContextDialer(dial)},
	})
	return etcdClient{c}, err
}

type etcdClient struct{ client *clientv3.Client }

func (c etcdClient) Put(ctx context.Context, key string, value []byte) error {
	_, err := c.client.Put(ctx, key, string(value))
	return err
}

func (c etcdClient) Get(ctx context.Context, key, consistency string) (err error) {
	if consistency == load.Stale {
		_, err = c.Local(ctx, key)
	} else {
		_, err = c.client.Get(ctx, key)
	}
	return err
}

func (c etcdClient) Local(ctx context.Context, key string) (string, error) {
	r, err := c.client.Get(ctx, key, clientv3.WithSerializable())
	if err != nil || len(r.Kvs) == 0 {
		return "", err
	}
	return string(r.Kvs[0].Value), nil
}

func (c etcdClient) Count(ctx context.Context, prefix string) (int, error) {
	r, err := c.client.Get(ctx, prefix, clientv3.WithPrefix(), clientv3.WithSerializable())
	if err != nil {
		return 0, err
	}
	return len(r.Kvs), nil
}

func (c etcdClient) Status(ctx context.Context) (Status, error) {
	// The client's own Status opens a new connection for each call.
	r, err := clientv3.NewMaintenanceFromMaintenanceClient(clientv3.RetryMaintenanceClient(c.client, c.client.ActiveConnection()), c.client).Status(ctx, "")
	if err != nil {
		return Status{}, err
	}
	return Status{ID: strconv.FormatUint(r.Header.MemberId, 10), Leader: r.Leader == r.Header.MemberId, Term: r.RaftTerm}, nil
}

func (c etcdClient) Transfer(ctx context.Context, to Status) error {
	id, err := strconv.ParseUint(to.ID, 10, 64)
	if err == nil {
		_, err = c.client.MoveLeader(ctx, id)
	}
	return err
}

func (c etcdClient) Close() { _ = c.client.Close() } // it reports its own cancellation
