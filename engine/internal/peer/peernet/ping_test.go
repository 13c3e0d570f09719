// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"net"
	"testing"
)

// A sizedConn records its largest write. If old is set, the server echoes askSized, as 0.3.0 does.
type sizedConn struct {
	net.Conn
	old     bool
	largest int
}

// Write implements net.Conn.
func (c *sizedConn) Write(b []byte) (int, error) {
	c.largest = max(c.largest, len(b))
	if c.old && b[0] > askSized {
		b = []byte{0xff}
	}
	return c.Conn.Write(b)
}

func TestPaddingFillsOneSegment(t *testing.T) {
	for _, tc := range []struct {
		segment int
		old     bool
		want    int
	}{
		{0, false, largeBytes}, {576, false, 1024}, {1500, false, 2048}, {8192, false, 8192}, {8193, false, largeBytes},
		{65535, false, largeBytes}, {1500, true, largeBytes},
	} {
		near, far := net.Pipe()
		go (&Mux{ctx: t.Context()}).servePing(far, "b")
		conn := &sizedConn{Conn: near, old: tc.old}
		if err := exchangeLarge(conn, askToFill(tc.segment)); err != nil || conn.largest != tc.want {
			t.Errorf("%+v: %d bytes, %v", tc, conn.largest, err)
		}
	}
}
