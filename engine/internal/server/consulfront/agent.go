// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
)

// loopHeader marks every request of a node to its agent. A node that receives it has been taken for an agent.
const loopHeader = "Holdfast-Front"

const (
	// connectTimeout limits a connection attempt and a TLS handshake.
	connectTimeout = 5 * time.Second
	// probeTimeout exceeds the usual time for which an agent retries a refused request at other servers. A longer probe is repeated.
	probeTimeout = 15 * time.Second
	// maxIdleConns stays well below the connections that an agent allows one address, 200 by default.
	maxIdleConns = 32
	idleTimeout  = 30 * time.Second
)

var errLoop = errors.New("the address in consul_agent leads to a Holdfast node and not to the Consul agent")

// An Agent is the node's connection to the Consul agent. It is an http.RoundTripper, and safe for concurrent use.
type Agent struct {
	url       *url.URL
	transport *http.Transport
	// certified means that the node presents a certificate, which admits whatever it forwards.
	certified  bool
	dnsAddress string
	tokenFile  string
	token      func() string
	// obstacle is why the agent will refuse the node's writes, or empty.
	obstacle string

	failed  atomic.Pointer[error] // of the last request, or nil
	queries sync.Map              // has a socket for each DNS query in progress
}

// NewAgent prepares connections to a running agent. token returns the node's agent token. writesFrom is the node's
// allow_write_http_from, which is a copy of the agent's.
func NewAgent(o options.ConsulAgent, token func() string, writesFrom []netip.Prefix) (*Agent, error) {
	a := &Agent{url: &url.URL{Scheme: "http", Host: cmp.Or(o.HTTPAddress, o.HTTPSAddress)}, dnsAddress: o.DNSAddress, tokenFile: o.TokenFile, token: token}
	a.transport = &http.Transport{
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return dialer(network, address).DialContext(ctx, network, address)
		},
		TLSHandshakeTimeout: connectTimeout, MaxIdleConnsPerHost: maxIdleConns, IdleConnTimeout: idleTimeout, DisableCompression: true,
	}
	if o.TokenFile != "" {
		if _, err := (vfs.OS{}).ReadFile(o.TokenFile); err != nil {
			return nil, fmt.Errorf("consul_agent.token_file: %w", err)
		}
	}
	sources := redirect.Sources(ipOf(a.url.Host))
	hasSources := func(p netip.Prefix) bool { return p.Bits() <= sources.Bits() && p.Overlaps(sources) }
	if sources.IsValid() && len(writesFrom) > 0 && !slices.ContainsFunc(writesFrom, hasSources) {
		a.obstacle = fmt.Sprintf("the node forwards writes from %s: add that network to http_config.allow_write_http_from of the agent and of the node", sources)
	}
	if o.HTTPAddress != "" {
		return a, nil
	}
	a.url.Scheme = "https"
	a.certified = o.CertFile != ""
	var err error
	a.transport.TLSClientConfig, err = tlsConfig(o)
	return a, err
}

func tlsConfig(o options.ConsulAgent) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12}
	if o.CAFile != "" {
		text, err := vfs.OS{}.ReadFile(o.CAFile)
		if err != nil {
			return nil, fmt.Errorf("consul_agent.ca_file: %w", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("consul_agent.ca_file: %s has no certificate", o.CAFile)
		}
	}
	if o.CertFile == "" {
		return c, nil
	}
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { // a move can outlast a certificate
		pair, err := tls.LoadX509KeyPair(o.CertFile, o.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("consul_agent.cert_file and key_file: %w", err)
		}
		return &pair, nil
	}
	_, err := c.GetClientCertificate(nil)
	return c, err
}

// ipOf returns the host of ip:port, or the zero value.
func ipOf(address string) netip.Addr {
	to, _ := netip.ParseAddrPort(address) // a name has no redirect
	return to.Addr()
}

func dialer(network, address string) *net.Dialer {
	d := &net.Dialer{Timeout: connectTimeout}
	switch from := netip.AddrPortFrom(redirect.Source(ipOf(address)), 0); {
	case !from.IsValid():
	case network == "udp":
		d.LocalAddr = net.UDPAddrFromAddrPort(from)
	default:
		d.LocalAddr = net.TCPAddrFromAddrPort(from)
	}
	return d
}

// URL returns the address of the agent's API.
func (a *Agent) URL() *url.URL { return new(*a.url) }

// Token returns the secret with which the node reads the agent. It is empty while the configured file cannot be read.
func (a *Agent) Token() string {
	if a.tokenFile == "" {
		return a.token()
	}
	text, _ := vfs.OS{}.ReadFile(a.tokenFile) // the agent's refusal is reported
	return strings.TrimSpace(string(text))
}

// RoundTrip implements http.RoundTripper.
func (a *Agent) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.Header.Set(loopHeader, "1")
	resp, err := a.transport.RoundTrip(req)
	if err == nil && resp.StatusCode == http.StatusLoopDetected {
		_ = resp.Body.Close() // it was not read
		err = errLoop
	}
	if err == nil {
		a.failed.Store(nil)
		return resp, nil
	}
	if req.Context().Err() == nil {
		a.failed.Store(&err)
	}
	return nil, err
}

// failure returns the error of the last request, or nil if the agent has responded to it.
func (a *Agent) failure() error {
	if err := a.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// admits reports whether the agent would have accepted the connection of a request.
func (a *Agent) admits(r *http.Request) bool {
	return !a.certified || r.TLS != nil && len(r.TLS.VerifiedChains) > 0
}

// fenced reports whether Consul refuses writes. It renews a session that does not exist, which changes nothing.
func (a *Agent) fenced(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPut, a.url.String()+renewPath+uuid.NewV4().String(), http.NoBody)
	if err != nil {
		return false, err
	}
	resp, err := a.RoundTrip(req)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxRefusalBytes))
	switch {
	case err != nil:
		return false, err
	case migrateproto.IsFenceRefusal(resp.StatusCode, string(body)):
		return true, nil
	case resp.StatusCode >= http.StatusInternalServerError, resp.StatusCode == http.StatusTooManyRequests: // no server may have seen it
		return false, fmt.Errorf("status %d: %.200s", resp.StatusCode, body)
	}
	return false, nil
}

func (a *Agent) closeIdle() { a.transport.CloseIdleConnections() }
