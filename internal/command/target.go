// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"context"
	"encoding/json"
	"flag"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// DefaultHTTPAddr is the default address of an engine's HTTP API.
const DefaultHTTPAddr = "127.0.0.1:8500"

// CallTimeout limits one API call. It exceeds the time for which a node retries a request while the cluster has no
// leader.
const CallTimeout = 30 * time.Second

// Target holds the flags that select the nodes to query and the credentials to use.
type Target struct {
	Env       *Env
	AddrFlags Strings
	Partition string
	certs     clientCerts
	consul    consulToken

	datacenter string
	ownerToken string // see DefaultToOwnerToken
}

// NewTarget returns a target whose flags are defined.
func NewTarget(env *Env, flags *flag.FlagSet) *Target {
	t := &Target{}
	t.Define(env, flags)
	return t
}

// Define defines the flags of a target that is embedded in a command's options.
func (t *Target) Define(env *Env, flags *flag.FlagSet) {
	t.Env = env
	flags.Var(&t.AddrFlags, "http-addr", "`address` of a node's HTTP API, host[:port], URL or unix://PATH; may be repeated or comma-separated.\nAny node serves any request. HOLDFAST_HTTP_ADDR, or "+DefaultHTTPAddr+",\nor, with -ca-file, "+defaultHTTPSAddr)
	flags.StringVar(&t.datacenter, "datacenter", "", "`name` of the datacenter to query (default: that of the node)")
	t.certs.define(env, flags)
	t.consul.define(env, flags)
}

func (t *Target) DefinePartition(flags *flag.FlagSet) {
	flags.StringVar(&t.Partition, "partition", "", "`name` of the partition (default \"default\")")
}

// Addrs returns the addresses in the order of the flags.
func (t *Target) Addrs() []string {
	list, _ := t.addrs()
	return list
}

// socketAddress stands for the Unix socket among the addresses of a client. Config's dialer resolves it.
const socketAddress = "unix.localhost:80"

// addrs also returns the path of the first Unix socket, or the empty string.
func (t *Target) addrs() (list []string, socket string) {
	given := t.AddrFlags
	if len(given) == 0 {
		given = Strings{t.Env.Getenv("HOLDFAST_HTTP_ADDR")}
	}
	for _, g := range given {
		for a := range strings.SplitSeq(g, ",") {
			if a = strings.TrimSpace(a); a == "" {
				continue
			}
			if path, ok := strings.CutPrefix(a, "unix://"); ok && socket == "" {
				a, socket = socketAddress, path
			}
			list = append(list, t.complete(a))
		}
	}
	if len(list) == 0 {
		list = []string{DefaultHTTPAddr}
		if t.certs.given() {
			list[0] = defaultHTTPSAddr
		}
	}
	return list, socket
}

// complete adds a node's default scheme and port to an address that lacks them. A URL is returned unchanged: without a
// port it means the standard port of its scheme, which usually belongs to a proxy.
func (t *Target) complete(address string) string {
	if strings.Contains(address, "://") {
		return address
	}
	scheme, port := "", DefaultHTTPAddr
	if t.certs.given() {
		scheme, port = "https://", strings.TrimPrefix(defaultHTTPSAddr, "https://")
	}
	if _, _, err := net.SplitHostPort(address); err != nil {
		_, port, _ := net.SplitHostPort(port)
		address = net.JoinHostPort(strings.Trim(address, "[]"), port)
	}
	return scheme + address
}

// Config returns the client configuration shared by all nodes, with the specified certificates and token.
func (t *Target) Config() (api.Config, error) {
	secure, err := t.certs.config()
	if err != nil {
		return api.Config{}, err
	}
	header, err := t.consul.header(t.Env)
	if t.ownerToken != "" {
		if header == nil {
			header = http.Header{}
		}
		header.Set("X-Consul-Token", t.ownerToken)
	}
	cfg := api.Config{TLS: secure, Header: header}
	if _, socket := t.addrs(); socket != "" {
		cfg.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address == socketAddress {
				network, address = "unix", socket
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}
	}
	return cfg, err
}

// Client returns a client for the addresses, a context that expires after CallTimeout, and a function that releases
// both.
func (t *Target) Client(ctx context.Context) (*api.Client, context.Context, context.CancelFunc, error) {
	cfg, err := t.Config()
	if err != nil {
		return nil, nil, nil, err
	}
	cfg.Addresses, cfg.Datacenter = t.Addrs(), t.datacenter
	c, err := api.New(cfg)
	if err != nil {
		return nil, nil, nil, Usage("%w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	return c, ctx, func() { cancel(); c.Close() }, nil
}

func PrintJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}
