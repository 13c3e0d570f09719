// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/netns"
)

// Holdfast is the System that runs engines with the default configuration. Its client is net/http with HTTP/1.1, as in
// Consul's Go client.
type Holdfast struct {
	Binary      string
	ConfigFile  string // optional; overrides the generated configuration
	NoSideDisk  bool   // failover is disabled
	DefaultDeny bool   // ACLs are enabled, and clients send a management token
}

// token is arbitrary, because the cluster is in its own network namespaces.
const token = "0b0e4c1e-6d9b-4a52-9d0c-6b1f0c6e7a11"

// Connections is the size of the connection pool of a Holdfast client. etcd's client multiplexes one connection.
const Connections = 64

// Name implements System.
func (h Holdfast) Name() string {
	if h.NoSideDisk {
		return "disabled"
	}
	return "holdfast"
}

func (h Holdfast) usesSideDisk() bool { return !h.NoSideDisk }

func (h Holdfast) command(s *server) ([]string, error) {
	var join []string
	for i := range Size {
		join = append(join, fmt.Sprintf("%s=%s:8300", Name(i), netns.Addr(i)))
	}
	config := map[string]any{
		"node_name": s.name, "cluster": map[string]string{"name": "bench", "id": clusterID}, "bind_addr": s.host.Addr,
		"retry_join": join, "certs_dir": s.certs, "data_dir": filepath.Join(s.data, "store"), "enable_debug": true,
	}
	if s.side != "" {
		config["wal_failover"] = "path=" + s.side
	}
	if h.DefaultDeny {
		config["acl"] = map[string]any{"enabled": true, "default_policy": "deny", "tokens": map[string]string{"initial_management": token}}
	}
	argv, err := harness.Holdfast{h.Binary}.Configure(filepath.Join(s.dir, "engine.json"), config)
	if h.ConfigFile != "" {
		argv = append(argv, "-config-file", h.ConfigFile)
	}
	return argv, err
}

func (h Holdfast) connect(host *netns.Host, config *tls.Config) (Client, error) { //nolint:unparam // etcd's can fail
	transport := &http.Transport{DialContext: host.DialContext, TLSClientConfig: config, MaxIdleConnsPerHost: Connections, MaxConnsPerHost: Connections}
	return httpClient{&http.Client{Transport: transport}, fmt.Sprintf("https://%s:8501", host.Addr), h.DefaultDeny}, nil
}

type httpClient struct {
	client     *http.Client
	base       string
	sendsToken bool
}

func (c httpClient) do(ctx context.Context, method, path string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if c.sendsToken {
		req.Header.Set("X-Consul-Token", token)
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err = io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(body))
	}
	return body, err
}

func (c httpClient) Put(ctx context.Context, key string, value []byte) error {
	_, err := c.do(ctx, http.MethodPut, "/v1/kv/"+key, value)
	return err
}

func (c httpClient) Get(ctx context.Context, key, consistency string) error {
	if consistency != load.Default {
		key += "?" + consistency
	}
	_, err := c.do(ctx, http.MethodGet, "/v1/kv/"+key, nil)
	return err
}

func (c httpClient) Local(ctx context.Context, key string) (string, error) {
	value, err := c.do(ctx, http.MethodGet, "/v1/kv/"+key+"?raw&stale", nil)
	return string(value), err
}

func (c httpClient) Count(ctx context.Context, prefix string) (int, error) {
	body, err := c.do(ctx, http.MethodGet, "/v1/kv/"+prefix+"?recurse&stale", nil)
	if err != nil {
		return 0, err
	}
	var pairs []struct{}
	err = json.Unmarshal(body, &pairs)
	return len(pairs), err
}

func (c httpClient) Status(ctx context.Context) (Status, error) {
	body, err := c.do(ctx, http.MethodGet, "/_status/stores", nil)
	if err != nil {
		return Status{}, err
	}
	var node api.NodeStores
	if err := json.Unmarshal(body, &node); err != nil {
		return Status{}, err
	}
	return harness.StatusOf(node)
}

func (c httpClient) Transfer(ctx context.Context, to Status) error {
	_, err := c.do(ctx, http.MethodPost, "/v1/operator/raft/transfer-leader?id="+to.ID, nil)
	return err
}

func (c httpClient) profile(ctx context.Context, d time.Duration) ([]byte, error) {
	return c.do(ctx, http.MethodGet, fmt.Sprintf("/debug/pprof/profile?seconds=%d", max(d/time.Second, 1)), nil)
}

func (c httpClient) Close() { c.client.CloseIdleConnections() }
