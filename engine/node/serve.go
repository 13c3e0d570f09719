// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// longAnswer is from where on an answer does not share a frame with others.
const longAnswer = 16 << 10

// serverConn serves the calls that one peer forwards.
//
// Goroutines: the reader, which owns the connection; the flusher; and one per
// piece of a list that is put together. The reader waits for all.
type serverConn struct {
	p     *partition
	from  string
	conn  net.Conn
	out   *outbox
	lists *openLists
}

func newServerConn(p *partition, conn net.Conn, from string) *serverConn {
	return &serverConn{p: p, from: from, conn: conn, out: newOutbox(conn), lists: newOpenLists()}
}

// serveForward serves a connection until it breaks.
func (p *partition) serveForward(conn net.Conn, from string) { newServerConn(p, conn, from).run() }

func (s *serverConn) run() {
	stop := make(chan struct{}) // closed by the reader
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := s.out.flush(stop); err != nil {
			_ = s.conn.Close() // the reader sees it
		}
	})
	err := s.read(&wg)
	if !errors.Is(err, io.EOF) && !errors.Is(err, net.ErrClosed) {
		s.p.log.Debug("a forwarding connection ended", "from", s.from, "error", err)
	}
	s.out.fail(net.ErrClosed)
	_ = s.conn.Close()
	close(stop)
	wg.Wait()
	s.lists.close()
}

// read takes requests off the connection until it breaks.
func (s *serverConn) read(wg *sync.WaitGroup) error {
	r := bufio.NewReaderSize(s.conn, 64<<10)
	var buf []byte
	for {
		var err error
		if buf, err = peernet.ReadFrame(r, buf); err != nil {
			return err
		}
		for rest := buf; len(rest) > 0; {
			var req request
			if req, rest, err = nextRequest(rest); err != nil {
				return err
			}
			s.serve(req, wg)
		}
		if cap(buf) > 4*peernet.SoftFrameBytes {
			buf = nil
		}
	}
}

// serve starts one request. Nothing of it is used after it returns.
func (s *serverConn) serve(req request, wg *sync.WaitGroup) {
	to := sink{conn: s, id: req.id, kind: req.kind}
	switch {
	case req.kind == callApply:
		if err := kv.CheckCommand(req.body); err != nil {
			to.answer(&reply{out: outcomeRefused, text: err.Error()})
			return
		}
		s.p.lead(req.kind, req.body, to)
	case req.kind == callLeave:
		if scan := s.lists.take(listID(req.body)); scan != nil {
			scan.Close()
		}
	case req.kind == callMore:
		id := listID(req.body)
		wg.Go(func() { s.more(to, id) })
	case len(req.body) > 0 && !kv.QueryKind(req.body[0]).IsList():
		s.p.lead(req.kind, req.body, to)
	default:
		// A list takes its time: commands behind it on the connection do not wait.
		body := bytes.Clone(req.body)
		wg.Go(func() { s.list(to, body) })
	}
}

// answer sends an answer. It never blocks: the state machine calls it.
func (s *serverConn) answer(id uint64, kind callKind, r *reply) {
	if kind == callApply || !r.long() {
		s.out.answer(func(b []byte) []byte { return appendReply(b, id, kind, r) })
		return
	}
	kept := *r
	s.out.answerLong(func(b []byte) []byte { return appendReply(b, id, kind, &kept) })
}

// lead serves a call as the leader, or says that it is not. The sink is
// always answered, now or later; body is not kept.
func (p *partition) lead(kind callKind, body []byte, to sink) {
	v := p.view.Load()
	if !v.self {
		to.answer(&reply{out: outcomeNotLeader})
		return
	}
	if kind == callApply {
		if why := p.compactor.refuses(p.machine, body); why != "" {
			to.answer(&reply{out: outcomeRefused, text: why})
			return
		}
		if p.refusesLoad(body) {
			to.answer(&reply{out: outcomeBusy})
			return
		}
		body, refusal := p.screenLocks(v, body)
		if refusal != nil {
			to.answer(refusal)
			return
		}
		switch err := p.co.submit(body, to); {
		case errors.Is(err, contract.ErrBusy):
			to.answer(&reply{out: outcomeBusy})
		case err != nil:
			to.answer(&reply{out: outcomeNotLeader})
		}
		return
	}
	q, tail, err := decodeRead(body)
	switch {
	case err != nil:
		to.answer(&reply{out: outcomeRefused, text: "the query does not parse"})
	case !v.ready:
		to.answer(&reply{out: outcomeNotLeader})
	case kind == callConsistentRead && p.confirmedBy(tail.voucher, v):
		to.answer(p.read(q))
	case kind == callConsistentRead || v.confirm:
		p.verify.submit(verifiedRead{q, v, to})
	case p.leased(v):
		to.answer(p.read(q))
	case time.Since(p.lease.since(v.term, time.Now())) < p.leaseTime: // round trips are longer than maxReadLease
		p.verify.submit(verifiedRead{q, v, to})
	default:
		to.answer(&reply{out: outcomeNotLeader})
	}
}

// read answers a query as a leader that may. A list is only begun: who asked
// reads it, so that nobody who has others to answer does.
func (p *partition) read(q kv.Query) *reply {
	if !q.Kind.IsList() {
		return &reply{out: outcomeOK, answer: p.machine.Read(q)}
	}
	return &reply{out: outcomeOK, scan: p.machine.Scan(q)}
}
