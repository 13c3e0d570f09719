// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fastpath

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// responseWriter is the http.ResponseWriter of a connection. It buffers the body until the handler returns, and then sends
// headers and body in one write.
type responseWriter struct {
	conn   *Conn
	header http.Header
	names  []string // sorted keys of header
	status int
	head   []byte  // status line and headers
	out    *[]byte // headRoom bytes followed by the body; nil until needed
	sent   bool    // the headers are sent, so the rest of the body is not buffered
	left   int     // after that, how much of the body is due, or inChunks
	last   bool    // the connection closes after this response
	err    error
}

const (
	// headRoom is the space reserved for headers in front of the body. Most responses need less.
	headRoom = 1 << 10
	// maxPooledBytes is the capacity of the largest buffer that is returned to the pool.
	maxPooledBytes = 64 << 10
	// longBytes is the size from which a body that is written in one call is sent unbuffered. Otherwise a slow client
	// would pin a copy in memory.
	longBytes = 32 << 10
	// inChunks is the length of a body that is flushed without a Content-Length.
	inChunks = -1
)

var buffers = sync.Pool{New: func() any { b := make([]byte, headRoom, 2*headRoom); return &b }}

// Header implements http.ResponseWriter.
func (a *responseWriter) Header() http.Header { return a.header }

// WriteHeader implements http.ResponseWriter.
func (a *responseWriter) WriteHeader(status int) {
	if a.status == 0 && status >= http.StatusOK {
		a.status = status
	}
}

// Write implements http.ResponseWriter.
func (a *responseWriter) Write(p []byte) (int, error) {
	if err := a.body(); err != nil {
		return 0, err
	}
	if !a.sent && len(p) >= longBytes && a.out == nil && a.header.Get("Content-Length") == strconv.Itoa(len(p)) {
		a.sendHead(p, len(p))
	}
	if a.sent {
		return a.stream(p)
	}
	b := a.buffer()
	*b = append(*b, p...)
	return len(p), nil
}

// WriteString implements io.StringWriter.
func (a *responseWriter) WriteString(s string) (int, error) {
	if err := a.body(); err != nil {
		return 0, err
	}
	if a.sent {
		return a.stream([]byte(s))
	}
	b := a.buffer()
	*b = append(*b, s...)
	return len(s), nil
}

// FlushError supports http.ResponseController. Later writes are sent immediately.
func (a *responseWriter) FlushError() error {
	a.WriteHeader(http.StatusOK)
	if a.sent || !hasBody(a.status) {
		return a.err
	}
	length, err := strconv.Atoi(a.header.Get("Content-Length"))
	if err != nil || length < 0 {
		length = inChunks
	}
	body := slices.Clone((*a.buffer())[headRoom:])
	a.recycle()
	a.sendHead(body, length)
	_, err = a.stream(body)
	return err
}

// sendHead sends the headers of a body that starts with the given bytes.
func (a *responseWriter) sendHead(start []byte, length int) {
	a.begin(start, length, time.Now())
	a.left = length
	_, a.err = a.conn.Write(a.head)
}

// stream sends a part of the body after sendHead.
func (a *responseWriter) stream(p []byte) (int, error) {
	switch {
	case a.err != nil || len(p) == 0:
	case a.left == inChunks:
		chunk := a.buffer()
		*chunk = append(strconv.AppendInt(*chunk, int64(len(p)), 16), "\r\n"...)
		*chunk = append(append(*chunk, p...), "\r\n"...)
		_, a.err = a.conn.Write((*chunk)[headRoom:])
		a.recycle()
	case len(p) > a.left:
		return 0, http.ErrContentLength
	default:
		a.left -= len(p)
		_, a.err = a.conn.Write(p)
	}
	if a.err != nil {
		return 0, a.err
	}
	return len(p), nil
}

// body sets the default status, and returns an error if that allows no body.
func (a *responseWriter) body() error {
	a.WriteHeader(http.StatusOK)
	if !hasBody(a.status) {
		return http.ErrBodyNotAllowed
	}
	return nil
}

func hasBody(status int) bool {
	return status != http.StatusNoContent && status != http.StatusNotModified
}

func (a *responseWriter) buffer() *[]byte {
	if a.out == nil {
		a.out = buffers.Get().(*[]byte) //nolint:forcetypeassert // the pool holds only this type
	}
	return a.out
}

// recycle reverses buffer.
func (a *responseWriter) recycle() {
	if cap(*a.out) <= maxPooledBytes {
		*a.out = (*a.out)[:headRoom]
		buffers.Put(a.out)
	}
	a.out = nil
}

// SetReadDeadline supports http.ResponseController.
func (a *responseWriter) SetReadDeadline(t time.Time) error {
	a.conn.readUntil = time.Time{}
	return a.conn.SetReadDeadline(t)
}

// SetWriteDeadline supports http.ResponseController.
func (a *responseWriter) SetWriteDeadline(t time.Time) error {
	a.conn.writeUntil = t
	return a.conn.SetWriteDeadline(t)
}

// finish sends the response, and reports whether the connection may be reused.
func (a *responseWriter) finish(now time.Time) bool {
	a.WriteHeader(http.StatusOK)
	switch {
	case !a.sent:
		a.send(now)
	case a.left == inChunks && a.err == nil:
		_, a.err = a.conn.Write([]byte("0\r\n\r\n"))
	case a.left > 0:
		a.last = true // the client must see that the body is incomplete
	}
	again := a.err == nil && !a.last
	a.status, a.sent, a.left, a.last, a.err = 0, false, 0, false, nil
	clear(a.header)
	return again
}

// begin builds the headers for a body of a length that starts with the given bytes, and sets the write deadline.
func (a *responseWriter) begin(start []byte, length int, now time.Time) {
	a.sent = true
	if len(start) > 0 && a.header["Content-Type"] == nil {
		a.header["Content-Type"] = []string{http.DetectContentType(start)}
	}
	a.last = strings.EqualFold(a.header.Get("Connection"), "close")
	if !a.last && a.conn.server.ending.Load() {
		a.last = true
		a.header["Connection"] = []string{"close"}
	}
	a.head = a.appendHead(a.head[:0], length, now)
	if long := a.conn.server.WriteTimeout; a.conn.writeUntil.Sub(now) < long {
		a.conn.writeUntil = after(now, long+long/4)
		_ = a.conn.SetWriteDeadline(a.conn.writeUntil) // the write reports a broken connection
	}
}

// send writes the buffered response.
func (a *responseWriter) send(now time.Time) {
	out := *a.buffer()
	body := out[headRoom:]
	a.begin(body, len(body), now)
	if unused := headRoom - len(a.head); unused >= 0 {
		copy(out[unused:], a.head)
		_, a.err = a.conn.Write(out[unused:])
	} else {
		_, a.err = a.conn.Write(slices.Concat(a.head, body))
	}
	a.recycle()
}

func (a *responseWriter) appendHead(b []byte, length int, now time.Time) []byte {
	b = append(b, "HTTP/1.1 "...)
	b = strconv.AppendInt(b, int64(a.status), 10)
	b = append(append(append(b, ' '), http.StatusText(a.status)...), "\r\n"...)
	a.names = a.names[:0]
	for name := range a.header {
		a.names = append(a.names, name)
	}
	slices.Sort(a.names)
	for _, name := range a.names {
		if name == "Content-Length" { // in the same position as with net/http
			b = a.appendLength(b, length)
			continue
		}
		for _, v := range a.header[name] {
			b = appendHeader(b, name, v)
		}
	}
	if a.header["Date"] == nil {
		b = appendHeader(b, "Date", a.conn.server.dateText(now))
	}
	if a.header["Content-Length"] == nil {
		b = a.appendLength(b, length)
	}
	return append(b, "\r\n"...)
}

func (a *responseWriter) appendLength(b []byte, length int) []byte {
	if !hasBody(a.status) {
		return b
	}
	if length == inChunks {
		return append(b, "Transfer-Encoding: chunked\r\n"...)
	}
	return append(strconv.AppendInt(append(b, "Content-Length: "...), int64(length), 10), "\r\n"...)
}

// date caches the Date header for one second.
type date struct {
	second int64
	text   string
}

func (s *Server) dateText(now time.Time) string {
	d := s.date.Load()
	if d == nil || d.second != now.Unix() {
		d = &date{now.Unix(), now.UTC().Format(http.TimeFormat)}
		s.date.Store(d)
	}
	return d.text
}
