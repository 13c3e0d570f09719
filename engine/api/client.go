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
	"net/http/httptrace"
	"net/url"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// Config specifies which nodes a client connects to, and how.
type Config struct {
	// Addresses lists the nodes, each as "host:port" or as an http or https URL without a path. Any node serves any
	// request. The first address is tried first.
	Addresses []string
	// DialContext replaces the dialer and disables the proxies from the environment. It cannot be combined with
	// HTTPClient.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// Host, if set, is the Host header of every request, regardless of the node's address. Set it if the addresses are
	// meaningful only to DialContext, because a node would reject them as a Host header.
	Host string
	// Datacenter is the datacenter to which the nodes forward requests. If it is empty, they use their own.
	Datacenter string
	// Header is sent with every request. Use it for X-Consul-Token if ACLs are enabled, and for headers that a proxy in
	// front of the nodes requires.
	Header http.Header
	// Authorize, if not nil, adds a token that is valid for the node in the request's URL. It is first called when a
	// node rejects a request with 403. That request is then retried, and Authorize is called for every later request.
	Authorize func(*http.Request)
	// AlwaysAuthorize calls Authorize from the first request on, as after Client.AuthorizeAll.
	AlwaysAuthorize bool
	// TLS configures https connections. By default, the system's CAs are trusted. It cannot be combined with
	// HTTPClient.
	TLS *tls.Config
	// HTTPClient replaces the whole client, transport included.
	HTTPClient *http.Client
}

// Client sends requests to the nodes of one cluster. It is safe for concurrent use.
//
// If a node is unreachable, the client tries the next address and prefers it from then on. It also retries a read on
// the next node if the connection breaks. A non-idempotent write whose connection breaks after it was sent is never
// retried and fails with ErrOutcomeUnknown. The only timeouts are the context's and the connection timeout.
type Client struct {
	http   *http.Client
	bases  []url.URL
	host   string // Host header; the address if empty
	header http.Header
	sign   func(*http.Request)
	signs  atomic.Bool // whether to call sign for every request
	run    atomic.Pointer[string]

	datacenter string
	first      atomic.Uint32 // the address that last worked
}

// Limits of the default transport. idleConnsPerNode matches the number of requests that the busiest application is expected
// to have in flight, so that the application reuses connections instead of opening one per request.
const (
	connectTimeout      = 3 * time.Second
	idleConnsPerNode    = 1024
	idleConnTimeout     = 90 * time.Second // shorter than the server's, so that the client closes first
	tlsHandshakeTimeout = 10 * time.Second
)

// New returns a client. It does not open any connection.
func New(cfg Config) (*Client, error) {
	if len(cfg.Addresses) == 0 {
		return nil, errors.New("api: Config.Addresses is empty: specify at least one node")
	}
	if cfg.HTTPClient != nil && (cfg.DialContext != nil || cfg.TLS != nil) {
		return nil, errors.New("api: Config has both HTTPClient and DialContext or TLS: set only one of them")
	}
	c := &Client{http: cfg.HTTPClient, host: cfg.Host, datacenter: cfg.Datacenter, header: cfg.Header.Clone(), sign: cfg.Authorize}
	for _, a := range cfg.Addresses {
		base, err := parseAddress(a)
		if err != nil {
			return nil, err
		}
		c.bases = append(c.bases, base)
	}
	if cfg.AlwaysAuthorize {
		c.AuthorizeAll()
	}
	if c.http == nil {
		c.http = &http.Client{Transport: roundTripper{transport(cfg.DialContext, cfg.TLS)}}
	}
	return c, nil
}

// Close closes idle connections. Requests in flight continue.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// AuthorizeAll applies Config.Authorize to every subsequent request. List requests need this, because a node filters
// their results instead of rejecting them.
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
		TLSClientConfig:     secure, // used through a proxy, which bypasses DialTLSContext
		Proxy:               proxy,
		MaxIdleConnsPerHost: idleConnsPerNode,
		IdleConnTimeout:     idleConnTimeout,
		TLSHandshakeTimeout: tlsHandshakeTimeout,
		DisableCompression:  true, // a server of the previous release also recognizes this client by that
	}
}

// maxBufferedBody is the size up to which a response's body is read before the response is returned.
const maxBufferedBody = 64 << 10

// roundTripper reports the failures that Client.do needs for its decision to try the next node.
type roundTripper struct{ *http.Transport }

// RoundTrip implements http.RoundTripper. It reads a small body immediately, so that a connection that breaks in the
// middle of it fails the request.
func (t roundTripper) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.send(req)
	if err != nil || resp.ContentLength <= 0 || resp.ContentLength > maxBufferedBody {
		return resp, err
	}
	body, err := readAll(resp)
	_ = resp.Body.Close() // read-only, so the error is irrelevant
	if err != nil {
		return nil, fmt.Errorf("the response was truncated: %w", err)
	}
	resp.Body = io.NopCloser(bytes.NewReader(body))
	return resp, nil
}

// send sends a request. If the context of a write is done before the write has a connection, send returns a dialError to
// show that nothing was sent. The transport itself returns only the context's error, whether or not it has sent the
// request.
func (t roundTripper) send(req *http.Request) (*http.Response, error) {
	if req.Method == http.MethodGet {
		return t.Transport.RoundTrip(req)
	}
	var connected atomic.Bool
	ctx := httptrace.WithClientTrace(req.Context(), &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	resp, err := t.Transport.RoundTrip(req.WithContext(ctx))
	if err != nil && ctx.Err() != nil && !connected.Load() {
		err = &dialError{err}
	}
	return resp, err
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

// request describes one call, independently of the node that receives it.
type request struct {
	method string
	path   string // not escaped
	query  url.Values
	body   []byte
	file   *io.SectionReader // replaces body
	token  string            // overrides the client's token
	// idempotent marks an idempotent write, which is retried on the next node if its connection breaks.
	idempotent bool
}

// do sends the request to each node in turn until one responds. It returns the response with its body unread.
func (c *Client) do(ctx context.Context, r request) (*http.Response, error) {
	if err := ctx.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNotReached, err)
	}
	first := c.first.Load()
	var failures []error
	var notReady error // the response of a node that did not execute the request
	sent := false      // a repeatable write may have been applied
	for i := range c.bases {
		n := (int(first) + i) % len(c.bases)
		u := c.bases[n]
		u.Path, u.RawQuery = r.path, c.query(r.query)
		if strings.HasPrefix(r.path, kvPath) && path.Clean(r.path) != strings.TrimSuffix(r.path, "/") {
			u.RawQuery = strings.TrimPrefix(u.RawQuery+"&literal", "&") // a missing a//b must not be redirected to a/b
		}
		req := (&http.Request{Method: r.method, URL: &u, Host: cmp.Or(c.host, u.Host), Header: make(http.Header)}).WithContext(ctx)
		maps.Copy(req.Header, c.header)
		if run := c.run.Load(); run != nil && r.method != http.MethodGet {
			req.Header.Set(RunHeader, *run)
		}
		setBody(req, &r)
		resp, err := c.exchange(req, &r)
		if err == nil && resp.Header.Get(NotReadyHeader) != "" {
			if notReady = newError(req, resp); resp.Header.Get(SetupHeader) != "" {
				notReady = setupError{notReady}
			}
			_ = resp.Body.Close() // read-only, so the error is irrelevant
			continue
		}
		if err == nil {
			if next := n; i > 0 || resp.Close {
				if resp.Close { // a draining node closes its connections
					next = (n + 1) % len(c.bases)
				}
				c.first.CompareAndSwap(first, uint32(next))
			}
			return resp, nil
		}
		if errors.Is(ctx.Err(), context.DeadlineExceeded) { // do not try an unresponsive node first next time
			c.first.CompareAndSwap(first, uint32((n+1)%len(c.bases)))
		}
		if r.method != http.MethodGet && !notConnected(err) && (!r.idempotent || ctx.Err() != nil) {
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

// exchange sends a request. If the node responds with 403, it retries once with the token from Config.Authorize.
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
	_ = resp.Body.Close() // superseded by the next response
	c.signs.Store(true)
	again := req.Clone(req.Context())
	setBody(again, r)
	c.sign(again)
	return c.http.Do(again)
}

// query encodes q and adds the client's datacenter.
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
	// GetBody lets the transport resend a request that it could not write because the node had closed the idle
	// connection.
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(body()), nil }
	req.Body, _ = req.GetBody() // never fails
}

// call sends the request and reads the whole response. found is false for the 404 of a missing key.
func (c *Client) call(ctx context.Context, r request) (body []byte, h http.Header, found bool, err error) {
	resp, err := c.do(ctx, r)
	if err != nil {
		return nil, nil, false, err
	}
	defer func() { _ = resp.Body.Close() }() // the body is read completely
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

// readAll reads the response body. It preallocates the buffer from Content-Length, up to maxPrealloc bytes.
func readAll(resp *http.Response) ([]byte, error) {
	const maxPrealloc = 1 << 20
	if n := resp.ContentLength; n >= 0 && n <= maxPrealloc {
		b := make([]byte, n)
		_, err := io.ReadFull(resp.Body, b)
		return b, err
	}
	return io.ReadAll(resp.Body)
}

// getJSON sends a GET request and decodes the response into out.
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

// dialTLS returns a dial function that also completes the TLS handshake, so that a handshake failure is known to
// precede the request.
func dialTLS(dial func(context.Context, string, string) (net.Conn, error), base *tls.Config) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		raw, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		cfg := &tls.Config{MinVersion: tls.VersionTLS12}
		if base != nil {
			cfg = base.Clone()
		}
		if cfg.ServerName == "" {
			if cfg.ServerName, _, err = net.SplitHostPort(address); err != nil {
				cfg.ServerName = address
			}
		}
		conn := tls.Client(raw, cfg)
		ctx, cancel := context.WithTimeout(ctx, tlsHandshakeTimeout)
		defer cancel()
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = raw.Close() // report the handshake's error instead
			return nil, &dialError{err}
		}
		return &tlsConn{Conn: conn, firstRead: make(chan struct{})}, nil
	}
}

// tlsConn detects that the node rejected the client's certificate. With TLS 1.3 the client learns this only at its
// first read, when the request has been sent but not served.
type tlsConn struct {
	*tls.Conn
	once      sync.Once
	firstRead chan struct{} // closed when the first Read has returned
	rejected  error         // set before firstRead is closed, if that Read received a TLS alert
}

// Read implements net.Conn.
func (c *tlsConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.once.Do(func() {
		if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" && n == 0 {
			c.rejected = &dialError{err}
		}
		close(c.firstRead)
	})
	return n, cmp.Or(c.rejected, err)
}

// Write implements net.Conn. A rejection can break the connection while the request is being written, so a failed write
// waits for the reason. The transport's read returns as soon as the connection is broken. The wait is limited because
// nothing reads while the transport sends CONNECT to a proxy.
func (c *tlsConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if err != nil {
		select {
		case <-c.firstRead:
			err = cmp.Or(c.rejected, err)
		case <-time.After(connectTimeout):
		}
	}
	return n, err
}
