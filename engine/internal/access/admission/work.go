// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"io"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/pace"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/trait"
)

// The processor time of a request is estimated from the memory that it fills: headers, body and response. A client pays
// afterwards, by waiting for the end of the response. A wait at the start would also delay refusals.

const (
	// workPerByte covers receiving or sending a byte, parsing or encoding it, and collecting it.
	workPerByte = 3 * time.Nanosecond
	// headFactor is how much more headers cost, because each line is an allocation.
	headFactor = 3
	// freeWorkBytes is the size up to which a part of a request is not charged, so that small requests take no lock.
	freeWorkBytes = 32 << 10
)

func work(bytes int64) time.Duration { return time.Duration(bytes) * workPerByte }

// parse charges headers that net/http is about to parse, to the client of the connection's previous request. Behind a client
// node that could be anybody, so startWork charges those.
func (c *Conn) parse(cost int64) *Refusal {
	if c.Relayed || c.head <= freeWorkBytes || c.Controller == nil {
		return nil
	}
	client := c.Client()
	return c.Controller.counted(client, c.Controller.pacer.ChargeHeaders(client, headFactor*work(cost)))
}

func (c *Controller) refuseWork(client Client) *Refusal {
	return c.counted(client, c.pacer.Refusal(client))
}

// counted records a refusal unless it is nil, and returns it.
func (c *Controller) counted(client Client, refusal *Refusal) *Refusal {
	if refusal != nil {
		c.record(refusal)
		c.ledger.CountRefusal(client)
	}
	return refusal
}

// startWork charges what has arrived of a request, and returns the request with a body that charges the rest.
// node means that the client is a client node acting for itself.
func (x *exchange) startWork(r *http.Request, traits trait.Set, node bool) (*http.Request, *Refusal) {
	c, pacer := x.conn, x.controller.pacer
	if x.paced = !x.operator && !traits.Has(trait.Archive) && !traits.Has(trait.Stream); !x.paced {
		return r, nil
	}
	if !node { // no application waits for it
		pacer.Notice(x.client, c.Peer)
	}
	head, body := c.head+queryFactor*int64(len(r.URL.RawQuery)), bodyFactor*r.ContentLength
	// Any read may have a large response, and a client could avoid every wait by sending each on a new connection.
	opensRead := !c.started && !node && r.Method == http.MethodGet
	if opensRead || head > freeWorkBytes || body > freeWorkBytes {
		if !x.confirmed && pacer.Refusal(x.client) != nil {
			x.resolve(true) // a client node takes a token that is new to it for its address, which other applications share
		}
		if refusal := x.controller.refuseWork(x.client); refusal != nil {
			return r, refusal
		}
	}
	c.started = true
	if x.worked = head > freeWorkBytes; x.worked {
		if !c.Relayed {
			head -= c.head
		}
		pacer.Charge(x.client, pace.Requests, headFactor*work(head))
	}
	if body < 0 || body > freeWorkBytes {
		r = r.WithContext(r.Context()) // a copy: net/http inspects the original body
		r.Body, x.worked = &chargedBody{r.Body, pacer, x.client}, true
	}
	return r, nil
}

// Charge charges work that the sizes of a request and its response do not reveal.
func Charge(w http.ResponseWriter, work time.Duration) {
	if x := exchangeOf(w); x != nil {
		x.chargeWork(work)
	}
}

func (x *exchange) chargeWork(work time.Duration) {
	if x.paced {
		x.controller.pacer.Charge(x.client, pace.Requests, work)
		x.worked = true
	}
}

// chargeBuffer charges the growth of the response's buffer.
func (x *exchange) chargeBuffer(buffer int64) {
	if buffer > max(x.buffer, freeWorkBytes) {
		x.chargeWork(work(buffer - x.buffer))
	}
}

// writePaced keeps a response with a declared length incomplete if its client has to wait. Otherwise the wait would delay the
// connection's next request, which may be a session's renewal or, from a client node, another client's.
func (x *exchange) writePaced(p []byte) (int, error) {
	if len(p) == 0 || x.Header().Get("Content-Length") == "" {
		return x.ResponseWriter.Write(p)
	}
	if err := x.sendWithheld(); err != nil {
		return 0, err
	}
	// The fast path would copy a shared body that is written in parts.
	if x.released = x.share != nil || !x.controller.pacer.Delays(x.client); x.released {
		return x.ResponseWriter.Write(p)
	}
	last := len(p) - 1
	if n, err := x.ResponseWriter.Write(p[:last]); err != nil {
		return n, err
	}
	x.withheld = []byte{p[last]}
	return len(p), nil
}

func (x *exchange) sendWithheld() error {
	if x.withheld == nil {
		return nil
	}
	_, err := x.ResponseWriter.Write(x.withheld)
	x.withheld, x.released = nil, true
	return err
}

// payWork holds back the end of the response, unless it is a refusal or a failure.
func (x *exchange) payWork(r *http.Request) {
	if x.worked && x.err == nil && !isRefusal(x.status) && !x.released {
		x.controller.pacer.Await(r.Context(), x.client)
	}
	_ = x.sendWithheld() // fails only if the client has disconnected
}

// isRefusal reports whether a status may mean that a limit was exceeded. As in Consul, some limits have status 400 or 500.
func isRefusal(status int) bool {
	switch status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusTooManyRequests:
		return true
	}
	return status >= http.StatusInternalServerError
}

// A chargedBody charges what is read from it. A relay may still read it after the handler has returned.
type chargedBody struct {
	io.ReadCloser
	pacer  *pace.Pacer
	client Client
}

// Read implements io.Reader.
func (b *chargedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.pacer.Charge(b.client, pace.Requests, work(bodyFactor*int64(n)))
	return n, err
}
