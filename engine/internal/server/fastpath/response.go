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
	sent   bool
	last   bool // the connection closes after this response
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
	if len(p) >= longBytes && a.out == nil && a.header.Get("Content-Length") == strconv.Itoa(len(p)) {
		a.begin(p, time.Now())
		if _, a.err = a.conn.Write(a.head); a.err != nil {
			return 0, a.err
		}
		var n int
		n, a.err = a.conn.Write(p)
		return n, a.err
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
	b := a.buffer()
	*b = append(*b, s...)
	return len(s), nil
}

// body sets the default status, and returns an error if no more body may be written.
func (a *responseWriter) body() error {
	a.WriteHeader(http.StatusOK)
	switch {
	case !hasBody(a.status):
		return http.ErrBodyNotAllowed
	case a.sent:
		return http.ErrContentLength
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
	if !a.sent {
		a.send(now)
	}
	again := a.err == nil && !a.last
	a.status, a.sent, a.last, a.err = 0, false, false, nil
	clear(a.header)
	return again
}

// begin builds the headers for body and sets the write deadline.
func (a *responseWriter) begin(body []byte, now time.Time) {
	a.sent = true
	if len(body) > 0 && a.header["Content-Type"] == nil {
		a.header["Content-Type"] = []string{http.DetectContentType(body)}
	}
	a.last = strings.EqualFold(a.header.Get("Connection"), "close")
	if !a.last && a.conn.server.ending.Load() {
		a.last = true
		a.header["Connection"] = []string{"close"}
	}
	a.head = a.appendHead(a.head[:0], len(body), now)
	if long := a.conn.server.WriteTimeout; a.conn.writeUntil.Sub(now) < long {
		a.conn.writeUntil = after(now, long+long/4)
		_ = a.conn.SetWriteDeadline(a.conn.writeUntil) // the write reports a broken connection
	}
}

// send writes the buffered response.
func (a *responseWriter) send(now time.Time) {
	out := *a.buffer()
	body := out[headRoom:]
	a.begin(body, now)
	if unused := headRoom - len(a.head); unused >= 0 {
		copy(out[unused:], a.head)
		_, a.err = a.conn.Write(out[unused:])
	} else {
		_, a.err = a.conn.Write(slices.Concat(a.head, body))
	}
	if cap(out) <= maxPooledBytes {
		*a.out = out[:headRoom]
		buffers.Put(a.out)
	}
	a.out = nil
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
