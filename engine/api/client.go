// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/direct"
)

// Config says which nodes a client talks to, and how.
type Config struct {
	// Addresses of nodes: "host:port", or a URL of http or https without a
	// path. Any node serves any request; the first is tried first.
	Addresses []string
	// DialContext replaces the dialer, and the environment's proxies with it. Not
	// together with HTTPClient.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// Host, where set, is what every node is called by in the header Host, whatever its
	// address: an address that only DialContext understands is not one that a node
	// would answer to.
	Host string
	// Datacenter is where requests go, by way of the nodes at Addresses; empty for theirs.
	Datacenter string
	// Header is sent with every request: X-Consul-Token with the token, where the cluster has ACLs, and what a proxy before the nodes asks for.
	Header http.Header
	// Authorize adds to a request the token that is good at the node in its URL. It is called once a node has refused a request for want of
	// a right, which is then sent again, and for every request from then on. Nil: nobody has one.
	Authorize func(*http.Request)
	// TLS is for addresses of https; the system's authorities are trusted by
	// default. Not together with HTTPClient.
	TLS *tls.Config
	// HTTPClient replaces the whole client, transport included.
	HTTPClient *http.Client
}

// Client talks to the nodes of one cluster. Safe for concurrent use.
//
// Where a node cannot be connected to, the next address is tried, and tried
// first from then on; a read is also repeated there when its connection
// breaks. A write whose connection broke after it was sent is never repeated:
// it fails with ErrOutcomeUnknown. There is no timeout but the context's and
// that of connecting.
type Client struct {
	http  *http.Client
	bases []url.URL
	host  string // for the header; empty is that of the address
	more  http.Header
	sign  func(*http.Request)
	signs atomic.Bool // a node has asked for it

	datacenter string
	first      atomic.Uint32 // the address that last worked
}

// Limits of the default transport. The idle connections per node are as many
// as the busiest program is expected to have requests under way, so that it
// reuses connections rather than making one per request.
const (
	connectTimeout      = 3 * time.Second
	idleConnsPerNode    = 1024
	idleConnTimeout     = 90 * time.Second // below the server's, which would close first
	tlsHandshakeTimeout = 10 * time.Second
)

// New returns a client. It connects to nothing yet.
func New(cfg Config) (*Client, error) {
	if len(cfg.Addresses) == 0 {
		return nil, errors.New("api: Config.Addresses is empty: specify at least one node")
	}
	if cfg.HTTPClient != nil && (cfg.DialContext != nil || cfg.TLS != nil) {
		return nil, errors.New("api: Config has both HTTPClient and DialContext or TLS: set only one of them")
	}
	c := &Client{http: cfg.HTTPClient, host: cfg.Host, datacenter: cfg.Datacenter, more: cfg.Header.Clone(), sign: cfg.Authorize}
	for _, a := range cfg.Addresses {
		base, err := parseAddress(a)
		if err != nil {
			return nil, err
		}
		c.bases = append(c.bases, base)
	}
	if c.http == nil {
		t := transport(cfg.DialContext, cfg.TLS)
		c.http = &http.Client{Transport: t}
		if cfg.DialContext == nil { // else a connection may be no socket, which shows whether it still stands
			c.http.Transport = direct.New(t)
		}
	}
	return c, nil
}

// Close closes idle connections. Requests under way go on.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// AuthorizeAll applies Config.Authorize to every request from now on. Lists need that: a node filters them instead of
// refusing them.
func (c *Client) AuthorizeAll() { c.signs.Store(c.sign != nil) }

func transport(dial func(context.Context, string, string) (net.Conn, error), secure *tls.Config) *http.Transport {
	proxy := http.ProxyFromEnvironment
	if dial != nil {
		proxy = nil
	} else {
		dial = (&net.Dialer{Timeout: connectTimeout, KeepAlive: 15 * time.Second}).DialContext
	}
	plain := func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, &dialError{err}
		}
		return conn, nil
	}
	return &http.Transport{
		DialContext:         plain,
		DialTLSContext:      dialTLS(plain, secure),
		TLSClientConfig:     secure, // through a proxy, which DialTLSContext is not asked for
		Proxy:               proxy,
		MaxIdleConnsPerHost: idleConnsPerNode,
		IdleConnTimeout:     idleConnTimeout,
		TLSHandshakeTimeout: tlsHandshakeTimeout,
		DisableCompression:  true,
	}
}

func parseAddress(a string) (url.URL, error) {
	raw := a
	if !strings.Contains(raw, "://") {
		raw = "http://" + raw
	}
	u, err := url.Parse(raw)
	switch {
	case err != nil:
		return url.URL{}, fmt.Errorf("api: address %q: %w: use host:port", a, err)
	case u.Scheme != "http" && u.Scheme != "https":
		return url.URL{}, fmt.Errorf("api: address %q: unknown scheme %q: use http or https", a, u.Scheme)
	case u.Hostname() == "" || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" || u.User != nil || u.Fragment != "":
		return url.URL{}, fmt.Errorf("api: address %q: use only host:port", a)
	}
	return url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}

// request is one call, before a node is chosen.
type request struct {
	method string
	path   string // not escaped
	query  url.Values
	body   []byte
	file   *io.SectionReader // in place of body
	token  string            // in place of the client's
	// again is for a write that does no harm when it is done twice: where its connection breaks, the next node is asked.
	again bool
}

// do sends the request to the nodes in turn until one answers, and returns
// the answer, its body unread.
func (c *Client) do(ctx context.Context, r request) (*http.Response, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotReached, err)
	}
	first := c.first.Load()
	var failures []error
	var notReady error // the response of a node that did nothing
	sent := false      // a repeatable write may have been applied
	for i := range c.bases {
		n := (int(first) + i) % len(c.bases)
		u := c.bases[n]
		u.Path, u.RawQuery = r.path, c.query(r.query)
		req := (&http.Request{Method: r.method, URL: &u, Host: cmp.Or(c.host, u.Host), Header: make(http.Header)}).WithContext(ctx)
		maps.Copy(req.Header, c.more)
		setBody(req, &r)
		resp, err := c.exchange(req, &r)
		if err == nil && resp.Header.Get(NotReadyHeader) != "" {
			if notReady = newError(req, resp); resp.Header.Get(SetupHeader) != "" {
				notReady = setupError{notReady}
			}
			_ = resp.Body.Close() // it was only read
			continue
		}
		if err == nil {
			if next := n; i > 0 || resp.Close {
				if resp.Close { // a node that stops says so
					next = (n + 1) % len(c.bases)
				}
				c.first.CompareAndSwap(first, uint32(next))
			}
			return resp, nil
		}
		if errors.Is(ctx.Err(), context.DeadlineExceeded) { // a node that hangs is not asked first again
			c.first.CompareAndSwap(first, uint32((n+1)%len(c.bases)))
		}
		if r.method != http.MethodGet && !notConnected(err) && (!r.again || ctx.Err() != nil) {
			return nil, fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
		}
		if ctx.Err() != nil {
			return nil, err
		}
		sent = sent || r.method != http.MethodGet && !notConnected(err)
		failures = append(failures, err)
	}
	if sent {
		return nil, fmt.Errorf("%w: %w", ErrOutcomeUnknown, errors.Join(failures...))
	}
	if notReady != nil {
		return nil, notReady
	}
	return nil, fmt.Errorf("%w: %w", ErrNotReached, errors.Join(failures...))
}

// exchange sends a request, and again with a token where the node asks for one.
func (c *Client) exchange(req *http.Request, r *request) (*http.Response, error) {
	if r.token != "" {
		req.Header.Set("X-Consul-Token", r.token)
		return c.http.Do(req)
	}
	if signs := c.signs.Load(); signs || c.sign == nil {
		if signs {
			c.sign(req)
		}
		return c.http.Do(req)
	}
	resp, err := c.http.Do(req)
	if err != nil || resp.StatusCode != http.StatusForbidden {
		return resp, err
	}
	_ = resp.Body.Close() // the next answer says it better
	c.signs.Store(true)
	again := req.Clone(req.Context())
	setBody(again, r)
	c.sign(again)
	return c.http.Do(again)
}

// query is a request's, with the datacenter.
func (c *Client) query(q url.Values) string {
	if c.datacenter == "" {
		return q.Encode()
	}
	q = maps.Clone(q)
	if q == nil {
		q = url.Values{}
	}
	q.Set("dc", c.datacenter)
	return q.Encode()
}

func setBody(req *http.Request, r *request) {
	body := func() io.Reader { return bytes.NewReader(r.body) }
	req.ContentLength = int64(len(r.body))
	if r.file != nil {
		body = func() io.Reader { return io.NewSectionReader(r.file, 0, r.file.Size()) }
		req.ContentLength = r.file.Size()
	}
	if req.ContentLength == 0 {
		return
	}
	// GetBody lets the transport send again what an idle connection that the
	// node had closed never took.
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(body()), nil }
	req.Body, _ = req.GetBody() // never fails
}

// call sends the request and reads all of the answer; found is false for 404.
func (c *Client) call(ctx context.Context, r request) (body []byte, h http.Header, found bool, err error) {
	resp, err := c.do(ctx, r)
	if err != nil {
		return nil, nil, false, err
	}
	defer func() { _ = resp.Body.Close() }() // it is read to its end
	switch {
	case resp.StatusCode == http.StatusNotFound && strings.HasPrefix(r.path, kvPath) && resp.ContentLength == 0:
		return nil, resp.Header, false, nil
	case resp.StatusCode != http.StatusOK:
		return nil, nil, false, newError(resp.Request, resp)
	}
	body, err = readAll(resp)
	if err != nil && r.method != http.MethodGet {
		return nil, nil, false, fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	return body, resp.Header, true, err
}

// readAll reads a body of known length into one buffer, believing the length
// as far as maxPrealloc.
func readAll(resp *http.Response) ([]byte, error) {
	const maxPrealloc = 1 << 20
	if n := resp.ContentLength; n >= 0 && n <= maxPrealloc {
		b := make([]byte, n)
		_, err := io.ReadFull(resp.Body, b)
		return b, err
	}
	return io.ReadAll(resp.Body)
}

// getJSON decodes the answer to a GET into out.
func (c *Client) getJSON(ctx context.Context, path string, query url.Values, out any) error {
	body, _, _, err := c.call(ctx, request{method: http.MethodGet, path: path, query: query})
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, out); err != nil {
		return fmt.Errorf("cannot parse the response of %s: %w", path, err)
	}
	return nil
}
