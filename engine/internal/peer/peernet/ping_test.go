// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"net"
	"testing"
)

// A sizedConn records its largest write.
type sizedConn struct {
	net.Conn
	largest int
}

// Write implements net.Conn.
func (c *sizedConn) Write(b []byte) (int, error) {
	c.largest = max(c.largest, len(b))
	return c.Conn.Write(b)
}

func TestPaddingFillsOneSegment(t *testing.T) {
	for _, tc := range []struct {
		segment int
		want    int
	}{
		{0, largeBytes}, {576, 1024}, {1500, 2048}, {8192, 8192}, {8193, largeBytes},
		{65535, largeBytes},
	} {
		near, far := net.Pipe()
		go (&Mux{ctx: t.Context()}).servePing(far, "b")
		conn := &sizedConn{Conn: near}
		if err := exchangeLarge(conn, askToFill(tc.segment)); err != nil || conn.largest != tc.want {
			t.Errorf("%+v: %d bytes, %v", tc, conn.largest, err)
		}
	}
}
