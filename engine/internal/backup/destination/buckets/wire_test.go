// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package buckets

import (
	"net"
	"sync"
	"testing"
)

// wire is a proxy that can break connections after a given number of bytes.
type wire struct {
	ln net.Listener
	to net.Addr

	mu    sync.Mutex
	sent  int    // bytes sent to the server since the last reset
	limit int    // limit for sent, or -1
	cut   func() // called when the limit is reached
	conns map[net.Conn]bool
	wg    sync.WaitGroup
}

func newWire(t *testing.T) *wire {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	w := &wire{ln: ln, limit: -1, conns: map[net.Conn]bool{}}
	w.wg.Go(func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			w.wg.Go(func() { w.carry(conn) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		w.drop()
		w.wg.Wait()
	})
	return w
}

// reset drops all connections and sets a new limit.
func (w *wire) reset(limit int, cut func()) {
	w.drop()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sent, w.limit, w.cut = 0, limit, cut
}

func (w *wire) bytes() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.sent
}

func (w *wire) drop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for conn := range w.conns {
		_ = conn.Close()
	}
}

// take returns how many of the next n bytes may be forwarded.
func (w *wire) take(n int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.limit >= 0 && w.sent+n > w.limit {
		n = w.limit - w.sent
		if w.cut != nil {
			w.cut()
			w.cut = nil
		}
	}
	w.sent += n
	return n
}

func (w *wire) carry(client net.Conn) {
	server, err := net.Dial(w.to.Network(), w.to.String())
	if err != nil {
		_ = client.Close()
		return
	}
	w.mu.Lock()
	w.conns[client], w.conns[server] = true, true
	w.mu.Unlock()
	end := func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, conn := range []net.Conn{client, server} {
			_ = conn.Close()
			delete(w.conns, conn)
		}
	}
	w.wg.Go(func() {
		defer end()
		buf := make([]byte, 32<<10)
		for {
			n, err := server.Read(buf)
			if _, werr := client.Write(buf[:n]); err != nil || werr != nil {
				return
			}
		}
	})
	defer end()
	buf := make([]byte, 32<<10)
	for {
		n, err := client.Read(buf)
		pass := w.take(n)
		if _, werr := server.Write(buf[:pass]); err != nil || werr != nil || pass < n {
			return
		}
	}
}
