// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"context"
	"errors"
	"net"
	"os"
	"time"
)

// serverTimeout bounds a dial and one write to a server.
const serverTimeout = 2 * time.Second

// conn is a connection that is dialled when it is needed.
type conn struct {
	networks []string // tried in order
	address  string
	c        net.Conn // nil while disconnected
}

// use returns a connection, dialing if there is no open one or the server is known to have closed it.
func (c *conn) use(ctx context.Context) (net.Conn, error) {
	if c.c != nil && c.gone() {
		c.reset()
	}
	if c.c == nil {
		d := net.Dialer{Timeout: serverTimeout}
		var errs []error
		for _, network := range c.networks {
			n, err := d.DialContext(ctx, network, c.address)
			if err == nil {
				c.c = n
				break
			}
			errs = append(errs, err)
		}
		if c.c == nil {
			return nil, errors.Join(errs...)
		}
	}
	return c.c, c.c.SetWriteDeadline(time.Now().Add(serverTimeout))
}

// gone reports whether the server has closed a stream connection. The first write after a close would succeed, but its
// lines would be lost.
func (c *conn) gone() bool {
	if n := c.c.RemoteAddr().Network(); n != "tcp" && n != "unix" {
		return false
	}
	if err := c.c.SetReadDeadline(time.Now().Add(time.Millisecond)); err != nil {
		return true
	}
	_, err := c.c.Read(make([]byte, 512)) // discard anything that the server sends
	return err != nil && !errors.Is(err, os.ErrDeadlineExceeded)
}

// reset closes the connection; the next use dials.
func (c *conn) reset() {
	if c.c != nil {
		_ = c.c.Close() // the connection is abandoned
		c.c = nil
	}
}

func (c *conn) close() error {
	if c.c == nil {
		return nil
	}
	return c.c.Close()
}
