// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package probe

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

const (
	// BaseMemory is what a run needs for its goroutines, buffers and TLS, and for the first baseReceived bytes of responses.
	BaseMemory   = 128 << 10
	baseReceived = 8 << 10
	// expansion is the memory per further byte. It is that of many short headers, once they are parsed.
	expansion = 16
	// maxReceived limits what a run reads, including handshakes and redirects. It reads only the start of a body.
	maxReceived = 256 << 10
)

var errTooLarge = fmt.Errorf("the headers and handshakes of the response exceed %d KiB", maxReceived>>10)

// Descriptors returns how many file descriptors a run of a check may have open.
func Descriptors(c *servicedef.Check) int {
	if c.Kind() == servicedef.Script {
		return 4 // both ends of a pipe, the null device and the process
	}
	return 2 // a name is resolved, and then dialed, for IPv4 and IPv6 concurrently
}

// A run owns the connections of one call of Prober.Run. net/http would leave those open whose TLS handshake hangs.
type run struct {
	ctx      context.Context // it ends with the run
	grow     func(int64) error
	received atomic.Int64

	mu struct {
		sync.Mutex
		conns  []net.Conn
		closed bool
	}
}

// adopt returns a connection that counts toward the run's limits, and is closed with the run.
func (r *run) adopt(conn net.Conn) (net.Conn, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.closed {
		_ = conn.Close() // it was never used
		return nil, net.ErrClosed
	}
	r.mu.conns = append(r.mu.conns, conn)
	return meteredConn{conn, r}, nil
}

func (r *run) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.closed = true
	for _, conn := range r.mu.conns {
		_ = conn.Close() // most are closed already
	}
}

type meteredConn struct {
	net.Conn
	run *run
}

// Read implements net.Conn.
func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	switch total := c.run.received.Add(int64(n)); {
	case total > maxReceived:
		return 0, errTooLarge
	case total > baseReceived && c.run.grow != nil:
		if err := c.run.grow(BaseMemory + expansion*(total-baseReceived)); err != nil {
			return 0, err
		}
	}
	return n, err
}
