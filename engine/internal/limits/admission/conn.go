// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"bytes"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/connstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// What the parts of a request occupy, in bytes.
const (
	// connBytes is the goroutines and the buffers of a connection, and tlsBytes is what TLS adds.
	connBytes, tlsBytes = 24 << 10, 12 << 10
	// allowance is the part of connBytes that is for a small request, and again for a small response.
	allowance = 4 << 10
	// watchBytes is the deeper stack, the contexts and the timers of a blocking query.
	watchBytes = 8 << 10
	// lineBytes is an entry in an http.Header, without its text.
	lineBytes = 112
	// readAhead is the size of net/http's read buffer.
	readAhead = 4 << 10
	// keptBytes is how much stays charged after a request on the fast path, so that later requests of that size do not
	// lock the ledger.
	keptBytes = 32 << 10
	// excessHeadBytes limits the memory of the headers on a connection that the ledger has not admitted.
	excessHeadBytes = 32 << 10
)

const (
	// stalledAfter is how long a connection must be idle, or its request make no progress, before it may be replaced. A
	// connection that is in use is likely to send a write just as it is closed.
	stalledAfter = 250 * time.Millisecond
	// slowHandshake applies to a TLS handshake instead, which may be waiting for its turn at the gate.
	slowHandshake = time.Second
)

// lastWords is how long a connection that is being closed has for a response with the reason.
const lastWords = 250 * time.Millisecond

// A Conn is the account of one connection, which its requests share with the component that accepts connections. It is one
// holding in the ledger, which is charged to the client of the latest request.
//
// Only the goroutine that serves the connection may call its methods, unless they state otherwise.
type Conn struct {
	// Peer is charged until a request identifies its client.
	Peer budget.Client
	// Relayed means that the peer is a client node, and Secured that the connection has TLS.
	Relayed, Secured bool
	// State is that of the connection. It is nil for a stream.
	State *connstate.State
	// Disconnect closes the connection without blocking. Any goroutine may call it.
	Disconnect func()
	// Controller has the node's ledger and gate. It is nil for a request that is not charged.
	Controller *Controller

	// excess is why the connection exceeds a limit, or nil. It then has a place in the cap spare, and serves one request.
	excess  atomic.Pointer[budget.Refusal]
	spare   *budget.Cap
	arrived time.Time

	holding   atomic.Pointer[budget.Holding]
	reserve   atomic.Pointer[budget.Holding]     // in the operators' ledger
	interrupt atomic.Pointer[context.CancelFunc] // of a blocking query that has not started its response
	lastRead  atomic.Int64                       // the cost of the last read, if it consists of headers

	stream   int64       // the cost of the stream that takes the place of the connection, or 0
	standard bool        // net/http serves the connection, and not the fast path
	head     int64       // the cost of the current request's headers
	charged  budget.Cost // beyond the connection itself
	exchange exchange
	work     connWork

	// The latest token that was resolved.
	secret string
	token  budget.Client
}

// cost returns the cost of the connection with a request.
func (c *Conn) cost(request budget.Cost) budget.Cost {
	if c.stream > 0 {
		return budget.Cost{Bytes: c.stream + max(request.Bytes-allowance, 0), Descriptors: request.Descriptors}
	}
	if c.Excess() != nil {
		return budget.Cost{Cap: c.spare}
	}
	cost := budget.Cost{Bytes: connBytes + max(request.Bytes-allowance, 0), Descriptors: 1 + request.Descriptors}
	if c.Controller != nil {
		cost.Cap = c.Controller.maxConns
	}
	if c.Secured {
		cost.Bytes += tlsBytes
	}
	return cost
}

// NewSpareConns returns a cap of n places for the connections that exceed a limit. They use the node's reserve of descriptors.
func (c *Controller) NewSpareConns(n int) *budget.Cap {
	return c.ledger.NewCap(budget.CapOptions{Max: n, Patient: true, Full: budget.Refusal{
		Limit: "spare_conns", Severity: budget.Policy, Why: fmt.Sprintf("the node accepts %d connections beyond its limits", n),
		Next: "Close or share connections, and wait before retrying a refused one",
	}})
}

// Admit charges a new connection to its peer. If it does not fit, or if refusal is not nil, it takes a place in spare and serves
// one request: an operator's, or one whose own client fits the ledger.
func (c *Conn) Admit(refusal *budget.Refusal, spare *budget.Cap) {
	ledger := c.Controller.ledger
	if refusal == nil {
		h, err := ledger.Admit(c.Peer, budget.Connection, c.cost(budget.Cost{}), c)
		if err == nil {
			c.holding.Store(h)
			return
		}
		refusal = asRefusal(err)
		c.Controller.journal.turnAway(refusal)
	}
	c.spare = spare
	c.arrived = time.Now()
	c.excess.Store(refusal)
	h, err := ledger.Admit(c.Peer, budget.Connection, c.cost(budget.Cost{}), c)
	c.holding.Store(h)
	if err != nil {
		_ = ledger.Record(c.Peer, refusal)
		c.Disconnect()
	}
}

// Excess returns why the connection exceeds a limit, or nil. Any goroutine may call it.
func (c *Conn) Excess() *budget.Refusal { return c.excess.Load() }

// Standing implements budget.Conn. A connection that exceeds a limit can always be replaced.
func (c *Conn) Standing(now time.Time) (budget.Standing, time.Time) {
	phase, since := c.State.Load()
	standing, after := budget.Stalled, stalledAfter
	switch {
	case c.Excess() != nil && c.reserve.Load() != nil: // it serves an operator
		return budget.Idle, c.arrived
	case c.Excess() != nil:
		return budget.Stalled, c.arrived
	case phase == connstate.Serving || phase == connstate.Upgraded:
		return budget.Busy, now.Add(stalledAfter)
	case phase == connstate.Handshake:
		standing, after = budget.Idle, slowHandshake
	case phase == connstate.Idle:
		standing = budget.Idle
	}
	if now.Sub(since) < after {
		return budget.Busy, since.Add(after)
	}
	return standing, since
}

// Refuse records a refusal of the connection's client, and responds with it. It is for a request that Controller.Handler does not
// see. The connection closes afterwards.
func (c *Conn) Refuse(w http.ResponseWriter, refusal *budget.Refusal) {
	w.Header().Set("Connection", "close")
	c.Controller.ledger.Record(c.Client(), refusal).Respond(w)
}

// Unread implements fastpath.Account.
func (c *Conn) Unread() { _ = c.Controller.ledger.Record(c.Client(), budget.Unread) }

// Rejected implements fastpath.Account.
func (c *Conn) Rejected(status int) {
	refusal := headersTooLarge
	if status == http.StatusRequestTimeout {
		refusal = headersTooSlow
	}
	_ = c.Controller.ledger.Record(c.Client(), refusal)
}

func asRefusal(err error) *budget.Refusal {
	refusal, _ := errors.AsType[*budget.Refusal](err)
	return refusal
}

// Client returns the client that is charged for the connection. Any goroutine may call it.
func (c *Conn) Client() budget.Client {
	if client, ok := c.holding.Load().Client(); ok {
		return client
	}
	return c.Peer
}

// Release stops charging the connection. Any goroutine may call it.
func (c *Conn) Release() {
	c.holding.Load().Release()
	c.reserve.Load().Release()
}

// Evict implements budget.Conn. It closes the connection. A blocking query first gets status 429.
func (c *Conn) Evict() {
	if c.State != nil {
		c.State.Retire() // so that the fast path starts no write on it
	}
	if interrupt := c.interrupt.Load(); interrupt != nil {
		(*interrupt)()
		time.AfterFunc(lastWords, c.Disconnect)
		return
	}
	c.Disconnect()
}

// headCost returns the memory that net/http needs for a part of a request's headers.
func headCost(p []byte) int64 {
	return int64(2*len(p) + lineBytes*min(bytes.Count(p, []byte("\n")), bytes.Count(p, []byte(":"))))
}

// Received charges what net/http has read, before it parses it: short headers occupy twenty times their size. If they
// do not fit, it responds on conn and returns io.EOF. During a request, any goroutine may call it.
func (c *Conn) Received(conn net.Conn, p []byte) error {
	cost := headCost(p[max(len(p)-readAhead, 0):])
	c.lastRead.Store(cost)
	if c.State.Phase() != connstate.Headers {
		return nil
	}
	c.standard = true
	c.head += cost
	if c.head <= max(c.charged.Bytes, allowance) {
		return nil
	}
	refusal := asRefusal(c.holding.Load().Resize(c.cost(budget.Cost{Bytes: c.head})))
	if excess := c.Excess(); excess != nil && c.head > excessHeadBytes {
		refusal = c.Controller.ledger.Record(c.Peer, excess)
	}
	if refusal == nil {
		c.charged.Bytes = c.head
		refusal = c.awaitParsing(p)
	}
	if refusal == nil {
		return nil
	}
	text := refusal.Error()
	_ = conn.SetWriteDeadline(time.Now().Add(lastWords))
	_, _ = fmt.Fprintf(conn, "HTTP/1.1 429 Too Many Requests\r\nRetry-After: 1\r\n%s: %s\r\nConnection: close\r\n"+
		"Content-Type: text/plain; charset=utf-8\r\nContent-Length: %d\r\n\r\n%s", budget.LimitHeader, refusal.Limit, len(text), text) // the client may not be reading
	c.Disconnect()
	return io.EOF
}

// Idle reports that net/http has sent a response. The end of the last read stays charged, because it may contain the next
// request's headers.
func (c *Conn) Idle() {
	c.head = c.lastRead.Swap(0)
	c.settle(c.head)
}

// Sent reports that the fast path has sent a response. It may buffer one of any size until the handler has returned.
func (c *Conn) Sent() {
	switch {
	case c.charged.Descriptors > 0: // it was relayed, so the next one probably locks the ledger anyway
		c.settle(0)
	case c.charged.Bytes > keptBytes:
		c.settle(keptBytes)
	}
}

// settle releases what the last request held, except for at most keep bytes.
func (c *Conn) settle(keep int64) {
	c.charged = budget.Cost{Bytes: min(c.charged.Bytes, keep)}
	_ = c.holding.Load().Change(c.Client(), budget.Connection, c.cost(c.charged)) // a decrease
}

// Hijacked reports that the connection now carries the views or the streams of a client node.
func (c *Conn) Hijacked() { c.holding.Load().Move(c.Peer, budget.Response) }

type connKey struct{}

// WithConn returns the context for the requests of a connection.
func WithConn(ctx context.Context, c *Conn) context.Context {
	return cpugate.WithCaller(context.WithValue(ctx, connKey{}, c), c)
}

// ConnOf returns the connection of a request, or nil.
func ConnOf(ctx context.Context) *Conn {
	c, _ := ctx.Value(connKey{}).(*Conn)
	return c
}

// progressBytes is how much of a snapshot must arrive within each timeout.
const progressBytes = 64 << 10

// pacedBody replaces the deadline for a whole request with one for each progressBytes. Time that the node spends between
// reads does not count.
type pacedBody struct {
	io.ReadCloser
	setDeadline func(time.Time) error
	timeout     time.Duration
	waited      time.Duration // since the last progress
	read        int64
}

// Read implements io.Reader.
func (b *pacedBody) Read(p []byte) (int, error) {
	start := time.Now()
	_ = b.setDeadline(start.Add(b.timeout - b.waited)) // the read reports a broken connection
	n, err := b.ReadCloser.Read(p)
	if b.waited, b.read = b.waited+time.Since(start), b.read+int64(n); b.read >= progressBytes {
		b.waited, b.read = 0, 0
	}
	if err == io.EOF { //nolint:errorlint // io.Reader returns it unwrapped
		// net/http keeps reading to detect a disconnect, and would mistake the deadline for one.
		_ = b.setDeadline(time.Time{})
	}
	return n, err
}

// Token returns the client of the secret that Remember was last called with.
func (c *Conn) Token(secret string) (budget.Client, bool) {
	return c.token, secret != "" && subtle.ConstantTimeCompare([]byte(secret), []byte(c.secret)) == 1 // a proxy may share the connection
}

// Remember saves the connection's later requests from resolving the same token.
func (c *Conn) Remember(secret string, client budget.Client) {
	c.secret, c.token = strings.Clone(secret), client
}
