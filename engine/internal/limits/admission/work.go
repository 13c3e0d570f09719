// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// Large headers and responses pass the gate here, whatever their route. Handlers pass it for what they decode and compute.

const (
	// freeLines is how many lines of headers are parsed without a turn. Long lines cost little.
	freeLines = 512
	// maxParseWait limits each wait of further lines. No ordinary request has that many, and a long queue would delay the refusal
	// that most of them receive for their memory.
	maxParseWait = 250 * time.Millisecond
	// freeSendBytes is the size up to which a response is sent without a turn. It fits one TLS record.
	freeSendBytes = 16 << 10
)

// Gate returns the node's gate. That of a nil controller is nil.
func (c *Controller) Gate() *cpugate.Gate {
	if c == nil {
		return nil
	}
	return c.gate
}

// Gate implements cpugate.Caller.
func (c *Conn) Gate() *cpugate.Gate { return c.Controller.Gate() }

// connWork is the turn in which net/http parses a connection's headers.
type connWork struct {
	parsing cpugate.Pass
	lines   int // of the current request
}

// awaitParsing is called before net/http parses a part of the headers.
func (c *Conn) awaitParsing(part []byte) *budget.Refusal {
	c.work.lines += bytes.Count(part, []byte("\n"))
	if c.work.lines <= freeLines {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), maxParseWait)
	defer cancel()
	if c.work.parsing.Step(ctx, c.Gate(), cpugate.Transfer, c.Client()) == nil {
		return nil
	}
	what := fmt.Sprintf("a request with more than %d headers", freeLines)
	return c.Controller.ledger.Record(c.Client(), cpugate.Overdue(what, maxParseWait, "Send fewer headers"))
}

// exchangeWork is the turn in which a response is sent.
type exchangeWork struct {
	ctx     context.Context // the request's; nil if the response takes no turns
	sending cpugate.Pass
	kept    bool // the turn lasts from BeginSend to EndSend, and not only for one write
}

// startWork returns the request that the handler receives.
func (x *exchange) startWork(r *http.Request, traits routeattr.Set) *http.Request {
	x.conn.work.parsing.End()
	x.conn.work.lines = 0
	if !x.operator && !traits.Has(routeattr.Stream) {
		x.work.ctx = r.Context()
	}
	return r
}

// awaitSending returns with a turn, or when the request has been canceled.
func (x *exchange) awaitSending() {
	_ = x.work.sending.Step(x.work.ctx, x.conn.Gate(), cpugate.Transfer, x.client) // the write reports a closed connection
}

// send writes a part of the response.
func (x *exchange) send(p []byte) (int, error) {
	w := &x.work
	if w.ctx == nil || !w.kept && len(p) <= freeSendBytes {
		return x.ResponseWriter.Write(p)
	}
	x.awaitSending()
	n, err := x.ResponseWriter.Write(p)
	if w.sending.Expired() { // the network limits this response, so its turns would leave a CPU idle
		w.ctx = nil
	}
	if !w.kept {
		w.sending.End()
	}
	return n, err
}

// BeginSend waits for the turn to send a response of about size bytes, so that the handler need not encode or buffer it any
// earlier. The turn lasts until EndSend, unless the handler waits for anything.
func BeginSend(w http.ResponseWriter, size int) {
	if size <= freeSendBytes {
		return
	}
	if x := exchangeOf(w); x != nil && x.work.ctx != nil {
		x.work.kept = true
		x.awaitSending()
	}
}

// EndSend reverses BeginSend.
func EndSend(w http.ResponseWriter) {
	if x := exchangeOf(w); x != nil {
		x.endWork()
	}
}

// endWork is called when the handler has returned.
func (x *exchange) endWork() {
	x.work.kept = false
	x.work.sending.End()
}
