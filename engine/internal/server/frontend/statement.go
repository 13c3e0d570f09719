// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// statementRoute is where a node sends its gossip.Statement, as one message.
var statementRoute = peernet.Route{Kind: peernet.KindGossip, Partition: "statement"}

// trust returns how the node confirms gossip, or nil without TLS, because nothing could be authenticated.
func (f *Frontend) trust(role Role) *gossip.Trust {
	if f.opts.Security == nil {
		return nil
	}
	return &gossip.Trust{Ask: f.askStatement, ServersOnly: role != RoleServer, Revoked: func(name, keyID string) bool {
		return f.Revoked().Match(name, keyID) != ""
	}}
}

// serveStatements responds to askStatement.
func (f *Frontend) serveStatements(pool *gossip.Pool) {
	f.mux.Handle(statementRoute, f.opts.Node, func(conn net.Conn, from string) {
		go func() { // bounded by the deadline
			defer func() { _ = conn.Close() }()
			if s, err := pool.StatementFor(conn, from); err == nil && conn.SetDeadline(time.Now().Add(peernet.HandshakeTimeout)) == nil {
				_ = peernet.WriteMessage(conn, s) // the caller asks again
			}
		}()
	})
}

// askStatement implements gossip.Trust.Ask.
func (f *Frontend) askStatement(ctx context.Context, name, address string) (s gossip.Statement, err error) {
	conn, err := f.mux.Dial(ctx, peernet.Peer{ID: name, Addr: address}, statementRoute)
	switch {
	case errors.Is(err, peernet.ErrRevoked):
		return s, fmt.Errorf("%w: %w", gossip.ErrRevoked, err)
	case errors.Is(err, enrollproto.ErrBusy):
		return s, fmt.Errorf("%w: %w", gossip.ErrBusy, err)
	case err != nil:
		return s, err
	}
	defer func() { _ = conn.Close() }() // it was only read
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	err = peernet.ReadMessage(conn, &s)
	c, _ := peernet.CredentialOf(conn)
	s.KeyID, s.Server = c.KeyID, c.Server
	s.Holds = f.mux.Recheck(conn, name)
	if !s.Holds() { // it may never hold, and the node would then ask forever
		s.FleetKey = nil
	}
	return s, err
}
