// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"net"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
)

func listenersOf(c *engineconfig.Config) node.Listeners {
	l := &c.Listeners
	return node.Listeners{
		HTTP: l.HTTP, HTTPS: l.HTTPS, DNS: l.DNS, Gossip: l.Gossip, Plaintext: l.Plaintext,
		NoHTTP: c.HTTPAddress == "", NoHTTPS: c.TLS != nil && c.TLS.HTTPSAddress == "",
		Socket:    node.SocketPermissions{Mode: l.SocketMode, UID: l.SocketUID, GID: l.SocketGID},
		Inherited: c.AgentRoutes(),
	}
}

// A pipeListener accepts connections from this process, so that watches work whichever listeners the node has.
type pipeListener struct {
	conns  chan net.Conn // from dial to Accept; never closed
	closed chan struct{}
	once   sync.Once
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *pipeListener) dial(ctx context.Context, _, _ string) (net.Conn, error) {
	client, server := net.Pipe()
	select {
	case l.conns <- server:
		return client, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// Accept implements net.Listener.
func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{Net: "pipe", Name: "pipe"} }
