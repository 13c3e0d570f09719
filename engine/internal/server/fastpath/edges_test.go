// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fastpath

import (
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Sending headers byte by byte does not extend the header timeout.
func TestDrips(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, ln := start(t, http.HandlerFunc(echo))
		c := ln.dial()
		c.send(t, get)
		c.answer(t)
		began := time.Now()
		for i := range get {
			if _, err := io.WriteString(c, get[i:i+1]); err != nil {
				break
			}
			time.Sleep(testTimeout / 4)
		}
		if took := time.Since(began); took > 2*testTimeout {
			t.Errorf("the client was allowed %v to send its headers", took)
		}
	})
}

// A connection stays open for the whole idle timeout, so a client with a slightly shorter timeout never races with the
// server's close.
func TestIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, ln := start(t, http.HandlerFunc(echo))
		c := ln.dial()
		for _, wait := range []time.Duration{0, 29 * time.Second, 119 * time.Second, 119 * time.Second} {
			time.Sleep(wait)
			c.send(t, get)
			if got := c.answer(t); !strings.HasPrefix(got, "200 OK false") {
				t.Fatalf("after %v: %s", wait, got)
			}
		}
	})
}

// The header timeout does not apply to the body, however long the client waited before it sent the headers.
func TestLateBody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, ln := start(t, http.HandlerFunc(echo))
		c := ln.dial()
		for range 3 {
			time.Sleep(testTimeout - time.Second)
			c.send(t, "PUT /brief HTTP/1.1\r\nHost: a\r\nContent-Length: 5\r\n\r\n")
			time.Sleep(2 * testTimeout)
			c.send(t, "value")
			if got := c.answer(t); !strings.Contains(got, `<nil> false "value"`) {
				t.Fatal(got)
			}
		}
	})
}

// A client that sends the whole request before reading receives the response, even if the connection closes afterwards.
func TestLastAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, ln := start(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") }))
		c := ln.dial()
		c.send(t, "PUT /brief HTTP/1.1\r\nHost: a\r\nContent-Length: 9000\r\n\r\n")
		if got := c.answer(t); !strings.HasPrefix(got, "200 OK true") {
			t.Fatal(got)
		}
		c.send(t, strings.Repeat("123456789", 1000))
		if _, err := c.r.ReadByte(); !errors.Is(err, io.EOF) {
			t.Error(err)
		}
	})
}

// Close cancels the contexts of blocked handlers.
func TestClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ended := false
		s, ln := start(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			select {
			case <-r.Context().Done():
				ended = true
			case <-time.After(time.Hour):
			}
		}))
		ln.dial().send(t, get)
		synctest.Wait()
		_ = s.Close()
		synctest.Wait()
		if !ended {
			t.Error("a handler still waits")
		}
		time.Sleep(time.Hour)
	})
}

// tooMany is a listener that runs out of file descriptors after its first connection.
type tooMany struct {
	*pipes
	once sync.Once
	is   time.Duration // how long the shortage lasts
}

type noDescriptor struct{ error }

func (noDescriptor) Timeout() bool   { return false }
func (noDescriptor) Temporary() bool { return true }

func (l *tooMany) Accept() (conn net.Conn, err error) {
	first := false
	l.once.Do(func() { conn, err = l.pipes.Accept(); first = true })
	if first {
		return conn, err
	}
	if l.is -= 5 * time.Millisecond; l.is > 0 {
		return nil, noDescriptor{errors.New("too many open files")}
	}
	return l.pipes.Accept()
}

// Existing connections are served while Accept fails.
func TestNoDescriptors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := start(t, http.HandlerFunc(echo))
		ln := &tooMany{pipes: newPipes(), is: time.Second}
		var wg sync.WaitGroup
		wg.Go(func() { _ = s.Serve(ln) })
		c := ln.dial()
		time.Sleep(testTimeout / 2)
		began := time.Now()
		c.send(t, strings.Replace(get, "brief", "other", 1))
		if got := c.answer(t); !strings.HasPrefix(got, "200 OK") || time.Since(began) > 0 {
			t.Errorf("after %v: %s", time.Since(began), got)
		}
		_ = s.Close()
		wg.Wait()
	})
}
