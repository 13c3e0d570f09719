// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package direct

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/brief"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lanes"
)

// meeting has n requests in the server at once: each is answered when all are there.
type meeting struct {
	n    int
	mu   sync.Mutex
	here []chan struct{}
	from map[string]int // requests, by the connection that they came over
}

func (m *meeting) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	all := make(chan struct{})
	m.mu.Lock()
	m.from[r.RemoteAddr]++
	if m.here = append(m.here, all); len(m.here) >= m.n {
		for _, c := range m.here {
			close(c)
		}
		m.here = nil
	}
	m.mu.Unlock()
	<-all
	_, _ = io.WriteString(w, r.URL.Path)
}

// serve starts a server that knows of lanes; it ends with the test.
func serve(t *testing.T, h http.Handler) (url string, s *brief.Server) {
	t.Helper()
	s = brief.New(&http.Server{Handler: h, ReadHeaderTimeout: time.Minute}, func(r *http.Request) bool { return strings.HasPrefix(r.URL.Path, "/v1/") })
	s.Multiplexing = true
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() { _ = s.Serve(ln); close(ended) }()
	t.Cleanup(func() { _ = s.Close(); <-ended })
	return "http://" + ln.Addr().String(), s
}

func sharing(t *testing.T) (*http.Client, *Transport) {
	t.Helper()
	tr := New(&http.Transport{DialContext: new(net.Dialer).DialContext, MaxIdleConnsPerHost: 1000, IdleConnTimeout: time.Minute}, func(*http.Request) bool { return true })
	t.Cleanup(tr.CloseIdleConnections)
	return &http.Client{Transport: tr}, tr
}

// atOnce sends n requests at the same time.
func atOnce(t *testing.T, c *http.Client, url string, n int) {
	t.Helper()
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() {
			path := fmt.Sprint("/v1/", i)
			if got, err := do(t, c, http.MethodPut, url+path, "value"); err != nil || got != "200 "+path {
				t.Errorf("%s: %q, %v", path, got, err)
			}
		})
	}
	wg.Wait()
}

// agreed waits until the server has agreed on lanes, or until it has not.
func (t *Transport) agreed(url string) bool {
	for {
		t.mu.Lock()
		h := t.hostLocked(url)
		tr := h.trunk
		ends := tr == nil || tr.carrier != nil || tr.refused
		t.mu.Unlock()
		if ends {
			return tr != nil && tr.carrier != nil
		}
		time.Sleep(time.Millisecond)
	}
}

// TestShares: some requests have a connection each, and all that come beside them share one.
func TestShares(t *testing.T) {
	m := &meeting{n: 100, from: map[string]int{}}
	url, _ := serve(t, m)
	c, tr := sharing(t)
	atOnce(t, c, url, m.n)
	if !tr.agreed(url) {
		t.Fatal("there are no lanes")
	}
	clear(m.from)
	atOnce(t, c, url, m.n)
	most := 0
	for _, n := range m.from {
		most = max(most, n)
	}
	if len(m.from) != ownConns+1 || most != m.n-ownConns {
		t.Errorf("requests by connection: %v", m.from)
	}
}

// TestKnowsNoLanes: a server that does not know of lanes serves all requests, and is asked for them once in a while.
func TestKnowsNoLanes(t *testing.T) {
	m := &meeting{n: 50, from: map[string]int{}}
	asked := new(atomic.Int32)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == lanes.Protocol {
			asked.Add(1)
			return
		}
		m.ServeHTTP(w, r)
	}))
	defer s.Close()
	c, tr := sharing(t)
	for range 3 {
		atOnce(t, c, s.URL, m.n)
		if tr.agreed(s.URL) {
			t.Error("there are lanes")
		}
	}
	if n := asked.Load(); n != 1 {
		t.Errorf("asked %d times", n)
	}
}

// TestLastAnswer: a server that ends says so in its answers. Its clients leave it then, and it waits for nobody.
func TestLastAnswer(t *testing.T) {
	m := &meeting{n: 50, from: map[string]int{}}
	last := new(atomic.Bool)
	url, s := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if last.Load() {
			w.Header().Set("Connection", "close")
		}
		m.ServeHTTP(w, r)
	}))
	c, tr := sharing(t)
	atOnce(t, c, url, m.n)
	if !tr.agreed(url) {
		t.Fatal("there are no lanes")
	}
	last.Store(true)
	atOnce(t, c, url, m.n)
	tr.mu.Lock()
	if h := tr.hostLocked(url); h.trunk != nil || len(h.lanes) > 0 {
		t.Error("the connection that requests share is still in use")
	}
	tr.mu.Unlock()
	if err := s.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestDeadTrunk: where no answer comes in time and nothing else either, later requests do not wait on the same connection.
func TestDeadTrunk(t *testing.T) {
	m := &meeting{n: 10, from: map[string]int{}}
	hangs := make(chan struct{})
	hang := new(atomic.Bool)
	var hanging sync.WaitGroup
	url, _ := serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if hang.Load() {
			hanging.Done()
			<-hangs
			return
		}
		m.ServeHTTP(w, r)
	}))
	defer close(hangs)
	c, tr := sharing(t)
	atOnce(t, c, url, m.n)
	if !tr.agreed(url) {
		t.Fatal("there are no lanes")
	}
	atOnce(t, c, url, m.n)
	hanging.Add(m.n)
	hang.Store(true)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for range m.n {
		wg.Go(func() {
			req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/", http.NoBody)
			if err != nil {
				t.Error(err)
				return
			}
			if resp, err := c.Do(req); !errors.Is(err, context.Canceled) {
				t.Errorf("%v", err)
				if err == nil {
					_ = resp.Body.Close()
				}
			}
		})
	}
	hanging.Wait()
	cancel()
	wg.Wait()
	tr.mu.Lock()
	if tr.hostLocked(url).trunk != nil {
		t.Error("the next requests would share it")
	}
	tr.mu.Unlock()
	hang.Store(false)
	atOnce(t, c, url, m.n)
}
