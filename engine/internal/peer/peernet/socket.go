// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import "net"

// Socket unwraps a connection of this package and returns the underlying network connection, for setting socket
// options.
func Socket(conn net.Conn) net.Conn {
	for {
		switch c := conn.(type) {
		case *trackedConn:
			conn = c.Conn
		case *securedConn:
			conn = c.NetConn()
		default:
			return conn
		}
	}
}
