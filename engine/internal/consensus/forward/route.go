// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"bytes"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A route call is an HTTP request without a body, for one of the leader's routes. Like a probe, it is a read that cannot be
// parsed as a query.

// Route returns a route call. Its deadline expires after timeout.
func (p *Calls) Route(method, path string, timeout time.Duration) *Call {
	c := p.get(KindRead, timeout)
	c.body = append(append(append(append(c.body, 0), method...), ' '), path...)
	return c
}

// DecodeRoute returns the method and path of a route call. ok is false for the body of any other read.
func DecodeRoute(body []byte) (method, path string, ok bool) {
	if len(body) == 0 || body[0] != 0 {
		return "", "", false
	}
	m, p, ok := bytes.Cut(body[1:], []byte{' '})
	return string(m), string(p), ok
}

// RouteReply returns the leader's reply to a route call, with the status and body of the HTTP response.
func RouteReply(status int, body []byte) *Reply {
	return &Reply{Outcome: OK, Answer: kv.Answer{Index: uint64(status), Entries: []kv.Entry{{Value: body}}}}
}

// Response returns the status and body in the reply to a route call. The status is 0 if no route has responded.
func (r *Reply) Response() (status int, body []byte) {
	if r.Outcome != OK || len(r.Answer.Entries) != 1 {
		return 0, nil
	}
	return int(r.Answer.Index), r.Answer.Entries[0].Value
}
