// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"errors"
	"net"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/handshake"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// countRefusedTLS counts a caller whose first read has failed in the TLS handshake. One that is told to wait is not refused.
func countRefusedTLS(conn net.Conn, readErr error) {
	c, ok := conn.(*securedConn)
	if ok && readErr != nil && !errors.Is(readErr, enrollproto.ErrBusy) && !c.ConnectionState().HandshakeComplete {
		handshake.Count(handshake.ServerPort, c.Conn, readErr)
	}
}
