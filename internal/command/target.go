// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"context"
	"crypto/tls"
	"flag"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/runname"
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
	location  *Location
	oneNode   bool // see NewNodeTarget

	datacenter string
	ownerToken string // see DefaultToOwnerToken
	warned     bool   // that certificates are not verified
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
	flags.Var(&t.AddrFlags, "http-addr", "`address` of a node's HTTP API, host[:port], URL or unix://PATH; may be repeated or comma-separated.\nAny node serves any request. HOLDFAST_HTTP_ADDR, or "+DefaultHTTPAddr+",\nor, with -ca-file, "+defaultHTTPSAddr+". With a location, the name of a node")
	t.location = NewLocation(env, flags)
	flags.StringVar(&t.datacenter, "datacenter", "", "`name` of the datacenter to query (default: that of the node)")
	t.certs.define(env, flags)
	t.consul.define(env, flags)
}

func (t *Target) DefinePartition(flags *flag.FlagSet) {
	flags.StringVar(&t.Partition, "partition", "", "`name` of the partition (default \"default\")")
}

// Addrs returns the addresses in the order of the flags. With a location, only the dialer of Config resolves them, and there
// are none if Config fails.
func (t *Target) Addrs() []string {
	if t.location.given() {
		cfg, _ := t.locatedConfig(context.Background())
		return cfg.Addresses
	}
	list, _ := t.addrs()
	if theirs := t.consulAddress(); theirs != "" && t.lacksHTTPS(list[0]) {
		return []string{theirs}
	}
	return list
}

// socketAddress stands for the Unix socket among the addresses of a client. Config's dialer resolves it.
const socketAddress = "unix.localhost:80"

// addrs is like Addrs, but also returns the path of the first Unix socket, or the empty string.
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
func (t *Target) Config() (api.Config, error) { return t.config(context.Background()) }

func (t *Target) config(ctx context.Context) (api.Config, error) {
	if t.location.given() {
		return t.locatedConfig(ctx)
	}
	secure, err := t.certs.config()
	if err != nil {
		return api.Config{}, err
	}
	unverified, err := t.skipsVerification()
	if err != nil {
		return api.Config{}, err
	}
	if unverified {
		secure = t.withoutVerification(secure)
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
	cfg, err := t.config(ctx)
	if err != nil {
		return nil, nil, nil, err
	}
	cfg.Addresses, cfg.Datacenter = t.Addrs(), t.datacenter
	c, err := api.New(cfg)
	if err != nil {
		return nil, nil, nil, Usage("%w", err)
	}
	c.SetRun(runname.OfParent("shell"))
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	return c, ctx, func() { cancel(); c.Close() }, nil
}

func PrintJSON(w io.Writer, v any) error { return printable.Encode(w, v, "  ") }

// Call runs do with a client and a context from Client, and then releases both.
func (t *Target) Call(ctx context.Context, do func(context.Context, *api.Client) error) error {
	c, ctx, done, err := t.Client(ctx)
	if err != nil {
		return err
	}
	defer done()
	return do(ctx, c)
}

// Action returns the action of a command that takes no arguments and calls the API.
func (t *Target) Action(do func(context.Context, *api.Client) error) Action {
	return WithoutArgs(func(ctx context.Context) error { return t.Call(ctx, do) })
}

// Show defines -json, and returns the action of a command that takes no arguments and prints the result of request,
// either as JSON or with printText.
func Show[T any](t *Target, flags *flag.FlagSet, request func(context.Context, *api.Client) (T, error), printText func(io.Writer, T) error) Action {
	asJSON := flags.Bool("json", false, "print JSON")
	return t.Action(func(ctx context.Context, c *api.Client) error {
		v, err := request(ctx, c)
		if err != nil {
			return err
		}
		if *asJSON {
			return PrintJSON(t.Env.Stdout, v)
		}
		return printText(t.Env.Stdout, v)
	})
}

// defaultHTTPSAddr is the default address of an engine's HTTPS API.
const defaultHTTPSAddr = "https://127.0.0.1:8501"

// clientCerts holds the TLS flags: the trusted CA, the client certificate and key, and the expected server name.
type clientCerts struct{ ca, cert, key, serverName string }

func (c *clientCerts) define(env *Env, flags *flag.FlagSet) {
	flags.StringVar(&c.ca, "ca-file", env.Getenv("HOLDFAST_CACERT"), "the cluster's `ca.crt`; enables HTTPS. HOLDFAST_CACERT")
	flags.StringVar(&c.cert, "client-cert", env.Getenv("HOLDFAST_CLIENT_CERT"), "client certificate, `client.NAME.crt`. HOLDFAST_CLIENT_CERT")
	flags.StringVar(&c.key, "client-key", env.Getenv("HOLDFAST_CLIENT_KEY"), "client key, `client.NAME.key`. HOLDFAST_CLIENT_KEY")
	flags.StringVar(&c.serverName, "tls-server-name", env.Getenv("HOLDFAST_TLS_SERVER_NAME"), "`name` to verify in the node's certificate, instead of the address. HOLDFAST_TLS_SERVER_NAME")
}

func (c *clientCerts) given() bool { return c.ca != "" || c.cert != "" || c.key != "" }

// config returns the TLS configuration, or nil if no TLS flag is set.
func (c *clientCerts) config() (*tls.Config, error) {
	if !c.given() && c.serverName == "" {
		return nil, nil
	}
	cfg := &tls.Config{MinVersion: tls.VersionTLS13, ServerName: c.serverName}
	switch {
	case (c.cert == "") != (c.key == ""):
		return nil, Usage("-client-cert and -client-key must be specified together")
	case c.cert != "" && c.ca == "":
		return nil, Usage("-client-cert requires -ca-file, the cluster's ca.crt")
	case c.cert != "":
		b, err := pki.Scope{}.Load(pki.Paths{CA: c.ca, Cert: c.cert, Key: c.key}, pki.Identity{}, time.Now())
		if err != nil {
			return nil, err
		}
		cfg.RootCAs, cfg.Certificates = b.Pool(), []tls.Certificate{b.Certificate()}
	case c.ca != "":
		trust, err := pki.LoadTrust(c.ca, "", time.Now())
		if err != nil {
			return nil, err
		}
		cfg.RootCAs = trust.Pool()
	}
	return cfg, nil
}

// DefaultToOwnerToken makes the target use the owner token of the agent at socket, and reports whether it does.
// It does not if the user gave a token, if an address may be another machine's, or if the agent does not provide one.
func (t *Target) DefaultToOwnerToken(ctx context.Context, socket string) bool {
	if t.location.given() { // each node's own token is the default there
		return false
	}
	if header, err := t.consul.header(t.Env); err != nil || header.Get("X-Consul-Token") != "" || !allLocal(t.Addrs()) {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, CallTimeout)
	defer cancel()
	owner, err := agentapi.NewClient(socket).EngineToken(ctx)
	if err != nil {
		return false
	}
	t.ownerToken = owner.Token
	return true
}

// AwaitOwnerToken waits briefly until the engine accepts the token. The agent may have just created it, and the
// engine reads the file at most once a second. The requests that follow report any error.
func AwaitOwnerToken(ctx context.Context, c *api.Client, partition string) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	for {
		if _, err := c.RaftConfiguration(ctx, partition); err == nil {
			return
		}
		if !retry.Sleep(ctx, 250*time.Millisecond) {
			return
		}
	}
}

// allLocal reports whether every address is a loopback address or the Unix socket.
func allLocal(addrs []string) bool {
	for _, addr := range addrs {
		if !strings.Contains(addr, "://") {
			addr = "http://" + addr
		}
		u, err := url.Parse(addr)
		if err != nil || u.Host != socketAddress && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback() {
			return false
		}
	}
	return true
}
