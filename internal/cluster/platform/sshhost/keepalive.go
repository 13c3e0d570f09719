// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/crypto/ssh"
)

// watchedConn records when it last received data.
type watchedConn struct {
	net.Conn
	began time.Time
	heard atomic.Int64 // nanoseconds after began
}

func watch(c net.Conn) *watchedConn { return &watchedConn{Conn: c, began: time.Now()} }

// Read implements net.Conn.
func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > 0 {
		c.heard.Store(int64(time.Since(c.began)))
	}
	return n, err
}

// silence returns the time since data was last received.
func (c *watchedConn) silence() time.Duration {
	return time.Since(c.began) - time.Duration(c.heard.Load())
}

// connection is an authenticated connection, including its jump hosts.
//
// It runs a watcher that waits for it to close, a keepalive loop, and at most one keepalive request. These goroutines
// exit when base is closed, and close waits for them.
type connection struct {
	client *ssh.Client
	base   *watchedConn  // the first hop; closing it closes all hops
	last   *watchedConn  // to the machine, through the jump hosts
	chain  []*ssh.Client // jump hosts, then client
	// hadSession is set once the server has granted a session.
	hadSession atomic.Bool
	// done is closed by the watcher when the connection has closed.
	done chan struct{}
	wg   sync.WaitGroup
	mu   struct {
		sync.Mutex
		cause error // the first reason for closing
	}
}

func newConnection(base, last *watchedConn, chain []*ssh.Client, k Keepalive) *connection {
	c := &connection{client: chain[len(chain)-1], base: base, last: last, chain: chain, done: make(chan struct{})}
	c.wg.Go(func() {
		err := c.client.Wait()
		c.lose(err)
		close(c.done)
	})
	c.wg.Go(func() { c.keepAlive(k) })
	return c
}

// keepAlive sends keepalive requests, and closes the connection if the machine stays silent. Any received data counts
// as a response, because the real one may be queued behind an upload.
func (c *connection) keepAlive(k Keepalive) {
	tick := time.NewTicker(k.Interval)
	defer tick.Stop()
	var asking atomic.Bool
	for {
		select {
		case <-c.done:
			return
		case <-tick.C:
		}
		if c.last.silence() >= k.Dead {
			c.lose(ErrSilent)
			return
		}
		if asking.CompareAndSwap(false, true) {
			c.wg.Go(func() {
				// sshd rejects this request, and the rejection serves as the response.
				_, _, _ = c.client.SendRequest("keepalive@openssh.com", true, nil)
				asking.Store(false)
			})
		}
	}
}

// lose closes the connection and records the cause, unless one is already recorded.
func (c *connection) lose(cause error) {
	c.mu.Lock()
	if c.mu.cause == nil {
		c.mu.cause = cause
	}
	c.mu.Unlock()
	closeChain(c.base, c.chain)
}

// closeChain closes the first hop before the clients. That waits at most for a proxy command to be killed, whereas
// sending a message to a dead peer could block.
func closeChain(base net.Conn, chain []*ssh.Client) {
	_ = base.Close()
	for _, c := range chain {
		_ = c.Close() // its transport is closed already
	}
}

// errOver is returned for an attempt to open a channel on a closed connection.
var errOver = errors.New("the connection is closed")

// while returns a context that is also cancelled when the connection closes. Channel requests need it, because the ssh
// package never completes a request that races with the closing of the connection.
func (c *connection) while(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() { // exits when the caller cancels
		select {
		case <-c.done:
			cancel(errOver)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// ended reports whether the connection has closed.
func (c *connection) ended() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// cause returns why the connection closed, or nil while it is open.
func (c *connection) cause() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.cause
}

// close closes the connection and waits for its goroutines.
func (c *connection) close() {
	c.lose(ErrClosed)
	c.wg.Wait()
}
