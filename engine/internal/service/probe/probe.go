// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package probe runs a health check once: over HTTP, TCP, UDP, gRPC or HTTP/2, or as a command.
//
// It keeps no connection between runs, and does not decide whether a check is permitted.
package probe

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

const (
	defaultTimeout       = 10 * time.Second
	defaultScriptTimeout = 30 * time.Second
)

// A Prober runs checks. Its zero value connects to any address, through the operating system.
type Prober struct {
	Dial Dialer
	// Permit decides on every connection, also after a redirect. It does not restrict commands.
	Permit Permit
	// NodeTLS, if set, returns the CAs that replace the system's, and the certificate to present. Its other fields are ignored.
	NodeTLS func() *tls.Config
	// Grow, if set, is called when a response makes a run need more memory than BaseMemory. If it fails, so does the run. It
	// may be called concurrently, and shortly after Run has returned.
	Grow func(total int64) error

	run *run // set by Run
}

// Run returns the status and output of a check. It returns within the check's timeout, or when ctx is done, and leaves no
// connection open.
func (p Prober) Run(ctx context.Context, c *servicedef.Check) (status, output string) {
	kind, timeout := c.Kind(), defaultTimeout
	if kind == servicedef.Script {
		timeout = defaultScriptTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(max(time.Duration(c.Timeout), 0), timeout))
	defer cancel()
	p.run = &run{ctx: ctx, grow: p.Grow}
	defer p.run.close()
	switch kind {
	case servicedef.HTTP:
		return p.httpRequest(ctx, c)
	case servicedef.TCP:
		return verdict("TCP connect "+c.TCP, p.connect(ctx, c))
	case servicedef.UDP:
		return verdict("UDP connect "+c.UDP, p.datagram(ctx, c.UDP))
	case servicedef.GRPC:
		return verdict("gRPC check "+c.GRPC, p.grpcHealth(ctx, c))
	case servicedef.H2Ping:
		return verdict("HTTP/2 ping "+c.H2PING, p.h2Ping(ctx, c))
	case servicedef.Script:
		return script(ctx, c.Args)
	}
	return api.HealthCritical, "this version cannot run the check: register it again"
}

func verdict(what string, err error) (status, output string) {
	if err != nil {
		return api.HealthCritical, fmt.Sprintf("%s: %v", what, err)
	}
	return api.HealthPassing, what + ": Success"
}

func (p Prober) tlsConfig(c *servicedef.Check, protocols ...string) *tls.Config {
	config := &tls.Config{
		ServerName: c.TLSServerName, NextProtos: protocols, MinVersion: tls.VersionTLS12,
		InsecureSkipVerify: c.TLSSkipVerify, // as the definition specifies
	}
	if p.NodeTLS != nil {
		node := p.NodeTLS()
		config.RootCAs, config.Certificates = node.RootCAs, node.Certificates
	}
	return config
}

func (p Prober) connect(ctx context.Context, c *servicedef.Check) error {
	var config *tls.Config
	if c.TCPUseTLS {
		config = p.tlsConfig(c)
	}
	conn, err := p.dial(ctx, "tcp", c.TCP, config)
	if err == nil {
		_ = conn.Close() // the address has accepted it
	}
	return err
}

// datagram sends an empty UDP datagram, as Consul does. It fails only if the address refuses it, because many UDP services
// do not respond to what they cannot parse.
func (p Prober) datagram(ctx context.Context, address string) error {
	conn, err := p.dial(ctx, "udp", address, nil)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if _, err := conn.Write(nil); err != nil {
		return err
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		return err
	}
	return nil
}
