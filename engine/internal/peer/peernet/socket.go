// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import "net"

// Socket returns the network's own connection below a connection of this package, for socket options.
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
