// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package views

import (
	"context"
	"errors"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/viewproto"
)

// ForRelay returns the context for relaying a read that has failed with err. The time that the read has already waited counts,
// because the holder of a lock must not wait for a leader twice.
func ForRelay(ctx context.Context, err error) context.Context {
	if lost, ok := errors.AsType[UnconfirmedError](err); ok {
		return relay.WithUnserved(ctx, lost.Since)
	}
	return ctx
}

// RelayServers implements Servers with the relay's choice and transport, which rejects abandoned servers.
type RelayServers struct{ *relay.Members }

// Choose implements Servers.
func (s RelayServers) Choose(ctx context.Context) (string, bool) { return s.Relay.Current(ctx) }

// Dial implements Servers.
func (s RelayServers) Dial(ctx context.Context, server string) (io.ReadWriteCloser, error) {
	if s.Relay.Pushes(server) {
		return viewproto.Open(ctx, s.Relay.Transport, server)
	}
	return viewproto.Dial(ctx, s.Relay.Transport, server)
}
