// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package brief

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lanes"
)

const askForLanes = "GET /brief HTTP/1.1\r\nHost: a\r\nConnection: Upgrade, Holdfast-Lanes\r\nUpgrade: holdfast-lanes\r\n\r\n"

// share has a connection carry lanes, and returns what opens one. It ends with the test.
func share(t *testing.T, ln *pipes) func() *client {
	t.Helper()
	c := ln.dial()
	c.send(t, askForLanes)
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil || resp.StatusCode != http.StatusSwitchingProtocols || resp.Header.Get(lanes.RoomHeader) != "1024" {
		t.Fatalf("%+v, %v", resp, err)
	}
	trunk := lanes.New(c.Conn, lanesEach, nil)
	var wg sync.WaitGroup
	wg.Go(func() { _ = trunk.Run(c.r) })
	t.Cleanup(func() { _ = c.Close(); wg.Wait() })
	return func() *client {
		lane, err := trunk.Open()
		if err != nil {
			t.Fatal(err)
		}
		return &client{Conn: lane, r: bufio.NewReader(lane)}
	}
}

// TestLanes: requests over one connection do not wait for each other; it is one
// client's, busy while any of them is answered, and left for good or not at all.
func TestLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ln := start(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery == "slow" {
				time.Sleep(time.Second)
			}
		}))
		var mu sync.Mutex
		seen := map[net.Conn]bool{}
		s.ConnState = s.hook(func(c net.Conn, is http.ConnState) {
			mu.Lock()
			defer mu.Unlock()
			seen[c] = is != http.StateClosed
		})
		open := share(t, ln)
		slow, quick, other := open(), open(), open()
		slow.send(t, "GET /brief?slow HTTP/1.1\r\nHost: a\r\n\r\n")
		began := time.Now()
		other.send(t, "GET /other HTTP/1.1\r\nHost: a\r\n\r\n") // http.Server's
		other.answer(t)
		for range 3 {
			quick.send(t, get)
			quick.answer(t)
		}
		if d := time.Since(began); d != 0 {
			t.Errorf("a request waited %v for another one", d)
		}
		synctest.Wait()
		mu.Lock()
		if len(seen) != 1 {
			t.Fatalf("the server's owner sees %d connections", len(seen))
		}
		var conn *Conn
		for c := range seen {
			conn = c.(*Conn) //nolint:forcetypeassert // it is served here
		}
		mu.Unlock()
		if _, idle := conn.Idle(); idle || conn.Leave() {
			t.Error("it is said to be idle, and a lane has a request")
		}
		slow.answer(t)
		_ = other.Close() // http.Server does not tell when it is idle
		synctest.Wait()
		if since, idle := conn.Idle(); !idle || since.Sub(began) != time.Second {
			t.Errorf("idle: %v, since %v", idle, since.Sub(began))
		}
		if !conn.Leave() {
			t.Error("it is idle, and stays")
		}
		quick.send(t, get)
		if _, err := quick.r.ReadByte(); !errors.Is(err, io.EOF) {
			t.Errorf("a request was taken from a connection that was left: %v", err)
		}
	})
}

// TestLanesEnd: a server that ends answers what is under way on lanes, says that
// it was the last, and waits for nobody who has no request.
func TestLanesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ln := start(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.RawQuery == "slow" {
				time.Sleep(time.Second)
			}
			_, _ = io.WriteString(w, "answer")
		}))
		open := share(t, ln)
		share(t, ln) // one without any lane
		slow, idle := open(), open()
		slow.send(t, "GET /brief?slow HTTP/1.1\r\nHost: a\r\n\r\n")
		idle.send(t, get)
		idle.answer(t)
		synctest.Wait() // the slow one is under way: lanes are served in no order
		began := time.Now()
		ended := make(chan error, 1)
		go func() { ended <- s.Shutdown(t.Context()) }()
		if _, err := idle.r.ReadByte(); !errors.Is(err, io.EOF) || time.Since(began) != 0 {
			t.Errorf("an idle lane: %v after %v", err, time.Since(began))
		}
		if got := slow.answer(t); !strings.HasPrefix(got, "200 OK true") || !strings.HasSuffix(got, "answer") {
			t.Errorf("a request under way: %s", got)
		}
		if err := <-ended; err != nil || time.Since(began) != time.Second {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

// TestRoomForLanes: where clients have as many lanes as the server bears, the
// next one has its request answered as if nobody knew of them.
func TestRoomForLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, ln := start(t, http.HandlerFunc(echo))
		ask := func() (*client, string) {
			c := ln.dial()
			c.send(t, askForLanes)
			line, err := c.r.ReadString('\n')
			if err != nil {
				t.Fatal(err)
			}
			return c, strings.TrimSpace(line)
		}
		var first *client
		for i := range lanesMost / lanesEach {
			c, got := ask()
			defer func() { _ = c.Close() }()
			if got != "HTTP/1.1 101 Switching Protocols" {
				t.Fatalf("connection %d: %s", i, got)
			}
			first = c
		}
		c, got := ask()
		_ = c.Close()
		if got != "HTTP/1.1 200 OK" {
			t.Errorf("one too many: %s", got)
		}
		_ = first.Close()
		synctest.Wait()
		c, got = ask()
		_ = c.Close()
		if got != "HTTP/1.1 101 Switching Protocols" {
			t.Errorf("there is room again: %s", got)
		}
	})
}

// TestNoLanesThroughAProxy: a proxy that passes upgrades on goes on seeing every request, to add a token or refuse it.
func TestNoLanesThroughAProxy(t *testing.T) {
	for name, change := range map[string][2]string{
		"it writes Connection anew": {lanes.Connection, "Upgrade"},
		"it names the client":       {"Host: a", "Host: a\r\nx-forwarded-for: 192.0.2.1"},
		"it names itself":           {"Host: a", "Host: a\r\nVia: 1.1 proxy"},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, ln := start(t, http.HandlerFunc(echo))
			c := ln.dial()
			defer func() { _ = c.Close() }()
			c.send(t, strings.Replace(askForLanes, change[0], change[1], 1))
			if line, err := c.r.ReadString('\n'); line != "HTTP/1.1 200 OK\r\n" {
				t.Errorf("%s: %q, %v", name, line, err)
			}
		})
	}
}

// TestUnusedLanes: a client that vanished is forgotten, as one with a connection for each request is.
func TestUnusedLanes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, ln := start(t, http.HandlerFunc(echo))
		c := share(t, ln)()
		c.send(t, get)
		c.answer(t)
		time.Sleep(3 * s.IdleTimeout)
		synctest.Wait()
		s.mu.Lock()
		defer s.mu.Unlock()
		if n := len(s.mu.conns); n != 0 {
			t.Errorf("%d connections are left", n)
		}
	})
}
