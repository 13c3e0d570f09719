// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// longReply is the size from which a reply gets its own frame.
const longReply = 16 << 10

// A Handler executes calls as the leader.
type Handler interface {
	// Serve replies to the sink exactly once, immediately or later. It does not retain body.
	Serve(kind Kind, body []byte, to Sink)
}

// Serve passes the calls on a peer's connection to h until the connection fails or is closed.
func Serve(conn net.Conn, h Handler) error { return newServerConn(h, conn).run() }

// serverConn serves the calls that one peer forwards.
//
// The reader owns the connection. It starts the flusher and one goroutine per page, and waits for all of them.
type serverConn struct {
	handler Handler
	conn    net.Conn
	out     *outbox
	lists   *openLists
}

func newServerConn(h Handler, conn net.Conn) *serverConn {
	return &serverConn{handler: h, conn: conn, out: newOutbox(conn), lists: newOpenLists()}
}

func (s *serverConn) run() error {
	stop := make(chan struct{}) // closed by the reader
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := s.out.flush(stop); err != nil {
			_ = s.conn.Close() // the reader sees it
		}
	})
	err := s.read(&wg)
	s.out.fail(net.ErrClosed)
	_ = s.conn.Close()
	close(stop)
	wg.Wait()
	s.lists.close()
	if errors.Is(err, io.EOF) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// read serves requests until the connection breaks.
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

// serve starts one request. It does not retain req.
func (s *serverConn) serve(req request, wg *sync.WaitGroup) {
	to := Sink{conn: s, id: req.id, kind: req.kind}
	switch {
	case req.kind == KindApply:
		if err := kv.CheckCommand(req.body); err != nil {
			s.reply(req.id, req.kind, &Reply{Outcome: Refused, Text: err.Error()}) // to.Send would move every sink to the heap
			return
		}
		s.handler.Serve(req.kind, req.body, to)
	case req.kind == kindCloseList:
		if scan := s.lists.take(listID(req.body)); scan != nil {
			scan.Close()
		}
	case req.kind == kindNextPage:
		id := listID(req.body)
		wg.Go(func() { s.nextPage(to, id) })
	case len(req.body) > 0 && !kv.QueryKind(req.body[0]).IsList():
		s.handler.Serve(req.kind, req.body, to)
	default:
		// A list may be slow, and must not delay later commands on the connection.
		body := bytes.Clone(req.body)
		wg.Go(func() { s.list(to, body) })
	}
}

// reply sends a reply. It never blocks, because the state machine calls it.
func (s *serverConn) reply(id uint64, kind Kind, r *Reply) {
	if kind == KindApply || !r.long() {
		s.out.putReply(func(b []byte) []byte { return appendReply(b, id, kind, r) })
		return
	}
	kept := *r
	s.out.putLongReply(func(b []byte) []byte { return appendReply(b, id, kind, &kept) })
}
