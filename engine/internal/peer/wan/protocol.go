// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package wan

import (
	"context"
	"crypto/hmac"
	"crypto/tls"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/keyproof"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// The WAN port speaks HTTP/1.1. Besides the API, it serves the greeting:
//
//	GET /_wan/v1/hello?datacenter=NAME&address=IP:PORT   responds with a greeting, as JSON
const (
	helloPath = "/_wan/v1/hello"
	// proofHeader is in every request, and in the responses of its target. It is derived from the gossip key. Without TLS, it
	// can be copied from the network, like a token.
	proofHeader = "Holdfast-Wan-Proof"
	// targetHeader names the datacenter that a request of the API is for. Its address may since have passed to another one.
	targetHeader = "Holdfast-Wan-Datacenter"

	maxGreeting = 256 * maxServers
)

var (
	errOtherKey  = errors.New("it has another gossip key (encrypt), or is not a WAN port")
	errPlaintext = errors.New("a server without TLS that listens on loopback does not connect to other machines: set bind_addr")
)

// A server is a WAN port, as it describes itself.
type server struct {
	Datacenter string `json:"datacenter"`
	Address    string `json:"address"`
}

var datacenterRE = lazyregexp.New(`^[a-z0-9_-]{1,64}$`)

func (s server) valid() bool {
	_, err := netip.ParseAddrPort(s.Address)
	return err == nil && datacenterRE.MatchString(s.Datacenter)
}

type greeting struct {
	Self   server   `json:"self"`
	Others []server `json:"others"`
}

func (p *Pool) proof(direction keyproof.Direction) string {
	return hex.EncodeToString(keyproof.Sum(p.cfg.Key, direction, nil))
}

func (p *Pool) proves(h http.Header, direction keyproof.Direction) bool {
	return hmac.Equal([]byte(h.Get(proofHeader)), []byte(p.proof(direction)))
}

// needsProof reports whether a request is a greeting or a relay's probe. Their responses decide which addresses receive tokens.
func needsProof(r *http.Request) bool {
	return r.URL.Path == helloPath || r.URL.Path == "/_status/ready"
}

// Handler returns the handler of the WAN port, which passes the requests of other servers to api.
func (p *Pool) Handler(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, err := netip.ParseAddrPort(r.Host) // a web page can set headers only for its own host name
		if err != nil || !p.proves(r.Header, keyproof.WANRequest) {
			http.Error(w, "this port is for the servers of other datacenters that have the same gossip key", http.StatusForbidden)
			return
		}
		switch {
		case r.URL.Path == helloPath:
			w.Header().Set(proofHeader, p.proof(keyproof.WANResponse))
			query := r.URL.Query()
			p.hint(time.Now(), server{query.Get("datacenter"), query.Get("address")})
			_ = json.NewEncoder(w).Encode(greeting{server{p.node.Datacenter, p.cfg.Advertise}, p.responding()}) // the caller retries
		case r.Header.Get(targetHeader) != p.node.Datacenter:
			http.Error(w, "this server is in the datacenter "+p.node.Datacenter, http.StatusServiceUnavailable)
		default:
			w.Header().Set(proofHeader, p.proof(keyproof.WANResponse))
			api.ServeHTTP(w, r)
		}
	})
}

// greet returns the verified response of an address, or else the zero value.
func (p *Pool) greet(ctx context.Context, address string) (greeting, error) {
	ctx, cancel := context.WithTimeout(ctx, greetTimeout)
	defer cancel()
	query := url.Values{"datacenter": {p.node.Datacenter}, "address": {p.cfg.Advertise}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+helloPath+"?"+query.Encode(), http.NoBody)
	if err != nil {
		return greeting{}, err
	}
	resp, err := p.greetings.RoundTrip(req)
	if err != nil {
		return greeting{}, err
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxGreeting))
	if err != nil {
		return greeting{}, err
	}
	var g greeting
	if json.Unmarshal(body, &g) != nil || !g.Self.valid() {
		return greeting{}, fmt.Errorf("its response, with status %d, has no valid datacenter and address", resp.StatusCode)
	}
	if p.cfg.Security != nil {
		if err := p.cfg.Security.WANDial(g.Self.Datacenter).VerifyConnection(*resp.TLS); err != nil {
			return greeting{}, err
		}
	}
	return g, nil
}

// A transport sends requests to the WAN ports of one datacenter, or greetings to those of any.
type transport struct {
	*http.Transport
	pool       *Pool
	datacenter string
}

func (p *Pool) newTransport(datacenter string) *transport {
	t := &transport{pool: p, datacenter: datacenter}
	t.Transport = &http.Transport{DialContext: t.dial, DialTLSContext: t.dial, DisableCompression: true, IdleConnTimeout: time.Minute, MaxIdleConnsPerHost: 64}
	return t
}

// RoundTrip implements http.RoundTripper. It ignores the scheme of the request.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.URL.Scheme = "http"
	if t.pool.cfg.Security != nil {
		req.URL.Scheme = "https"
	}
	req.Header.Set(proofHeader, t.pool.proof(keyproof.WANRequest))
	req.Header.Set(targetHeader, t.datacenter)
	resp, err := t.Transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if needsProof(req) && !t.pool.proves(resp.Header, keyproof.WANResponse) {
		_ = resp.Body.Close() // it is not read
		return nil, errOtherKey
	}
	resp.Header.Del(proofHeader) // a relay passes the headers to its client
	return resp, nil
}

func (t *transport) dial(ctx context.Context, _, address string) (net.Conn, error) {
	cfg := &t.pool.cfg
	if cfg.Security == nil && isLoopback(cfg.Address) && !isLoopback(address) {
		return nil, errPlaintext
	}
	ctx, cancel := context.WithTimeout(ctx, peernet.HandshakeTimeout)
	defer cancel()
	raw, err := t.pool.node.Dial(ctx, address)
	if err != nil || cfg.Security == nil {
		return raw, err
	}
	conn := tls.Client(raw, cfg.Security.WANDial(t.datacenter))
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close() // the handshake's error is returned
		return nil, err
	}
	return conn, nil
}

func isLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address) // an invalid address is not
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
