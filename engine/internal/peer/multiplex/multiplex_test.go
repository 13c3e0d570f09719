// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package multiplex

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

var testTimeouts = Timeouts{Idle: 3 * time.Second, PingAfter: 2 * time.Second, Ping: 13 * time.Second}

// A wire is one end of a connection in memory.
type wire struct {
	net.Conn
	writes atomic.Int64
	delay  atomic.Int64 // of each write, as a time.Duration
	lossy  atomic.Bool  // writes are lost
}

// Write implements net.Conn.
func (w *wire) Write(b []byte) (int, error) {
	w.writes.Add(1)
	time.Sleep(time.Duration(w.delay.Load()))
	if w.lossy.Load() {
		return len(b), nil
	}
	return w.Conn.Write(b)
}

// serve starts a server, and returns both ends of its only connection.
func serve(t *testing.T, handler http.HandlerFunc) (_ *Server, near, far *wire) {
	s := NewServer(ServerConfig{
		Handler: handler, IdleTimeout: 2 * time.Minute, ErrorLog: log.New(failing{t}, "", 0),
		ConnContext: func(ctx context.Context, _ net.Conn) context.Context { return ctx },
	})
	ln := peernet.NewListener(peernet.Addr("a:1"))
	go func() { _ = s.Serve(ln) }()
	a, b := net.Pipe()
	near, far = &wire{Conn: a}, &wire{Conn: b}
	ln.Offer(far, "web")
	t.Cleanup(func() {
		_ = s.Close()
		time.Sleep(time.Hour) // for delayed writes
	})
	return s, near, far
}

type failing struct{ t *testing.T }

// Write implements io.Writer.
func (f failing) Write(b []byte) (int, error) {
	f.t.Errorf("%s", b)
	return len(b), nil
}

type rig struct {
	*Client
	server    *Server
	near, far *wire
}

func withRig(t *testing.T, handler http.HandlerFunc, test func(*testing.T, *rig)) {
	synctest.Test(t, func(t *testing.T) {
		s, near, far := serve(t, handler)
		test(t, &rig{NewClient(near, testTimeouts), s, near, far})
	})
}

func (r *rig) send(ctx context.Context, method, target string, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "http://a:1"+target, body)
	if err != nil {
		return nil, err
	}
	return r.RoundTrip(req)
}

func (r *rig) fetch(ctx context.Context, method, target string, body io.Reader) (string, error) {
	resp, err := r.send(ctx, method, target, body)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

// respond does what the path says.
func respond(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/echo":
		if r.URL.RawQuery == "declared" && r.ContentLength >= 0 {
			w.Header().Set("Content-Length", strconv.FormatInt(r.ContentLength, 10))
		}
		if _, err := io.Copy(w, r.Body); err != nil {
			panic(http.ErrAbortHandler)
		}
	case "/endless":
		for err := error(nil); err == nil; {
			_, err = w.Write(make([]byte, Window))
		}
	case "/wait":
		select {
		case <-r.Context().Done():
		case <-time.After(time.Minute):
			_, _ = io.WriteString(w, "waited")
		}
	case "/short":
		w.Header().Set("Content-Length", "10000")
		_, _ = w.Write(make([]byte, 9999))
	case "/abort":
		_, _ = w.Write(make([]byte, 9999))
		panic(http.ErrAbortHandler)
	default:
		_, _ = io.WriteString(w, "ok")
	}
}

func TestBodiesArriveWhole(t *testing.T) {
	withRig(t, respond, func(t *testing.T, r *rig) {
		var all sync.WaitGroup
		for _, size := range []int{0, 1, heldBytes, heldBytes + 1, chunkBytes, chunkBytes + 1, Window, Window + 1, 5 * Window} {
			body := make([]byte, size)
			_, _ = rand.NewChaCha8([32]byte{byte(size)}).Read(body)
			for _, target := range []string{"/echo", "/echo?declared"} {
				for _, from := range []io.Reader{bytes.NewReader(body), iotest.HalfReader(bytes.NewReader(body))} { // the second has no length
					all.Go(func() {
						if got, err := r.fetch(t.Context(), http.MethodPut, target, from); got != string(body) || err != nil {
							t.Errorf("%s returned %d of %d bytes: %v", target, len(got), size, err)
						}
					})
				}
			}
		}
		all.Wait()
	})
}

func TestSmallRequestIsOneWriteEachWay(t *testing.T) {
	header := http.Header{"A": {"1", "", "\xff"}, "B": {"2"}}
	withRig(t, func(w http.ResponseWriter, r *http.Request) {
		if diff := cmp.Diff(header, r.Header); diff != "" {
			t.Error(diff)
		}
		w.Header()["Injected"] = []string{"a\r\nb: c"}
		w.WriteHeader(http.StatusConflict)
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %s %s %s %d %s", r.Method, r.Host, r.URL.Path, r.URL.RawQuery, r.ContentLength, body)
	}, func(t *testing.T, r *rig) {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodPut, "http://a:1//x/%2F..?q=%20", strings.NewReader("value"))
		req.Header = header
		resp, err := r.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		got := fmt.Sprint(resp.Status, resp.Header, resp.ContentLength, " ", string(body), err)
		if want := "409 Conflictmap[Content-Type:[text/plain; charset=utf-8]] 29 PUT a:1 //x//.. q=%20 5 value<nil>"; got != want {
			t.Errorf("got %s", got)
		}
		synctest.Wait()
		if r.near.writes.Load() != 1 || r.far.writes.Load() != 1 {
			t.Errorf("%d and %d writes", r.near.writes.Load(), r.far.writes.Load())
		}
	})
}

func TestFailedRequestAffectsNoOther(t *testing.T) {
	withRig(t, respond, func(t *testing.T, r *rig) {
		for target, body := range map[string]io.Reader{
			"/short": nil, "/abort": nil, "/echo": iotest.TimeoutReader(strings.NewReader("x")), "/" + strings.Repeat("x", MaxHeadBytes): nil,
		} {
			if _, err := r.fetch(t.Context(), http.MethodPut, target, body); err == nil || errors.Is(err, io.EOF) {
				t.Errorf("%.10s: %v", target, err)
			}
			if got, err := r.fetch(t.Context(), http.MethodGet, "/", nil); got != "ok" {
				t.Errorf("after %.10s: %v", target, err)
			}
		}
	})
}

func TestInvalidHeaderFailsTheRequest(t *testing.T) {
	withRig(t, func(http.ResponseWriter, *http.Request) { t.Error("the request was served") }, func(t *testing.T, r *rig) {
		req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://a:1/", nil)
		req.Header.Set("X-Consul-Token", "secret\n")
		if _, err := r.RoundTrip(req); !errors.Is(err, errInvalidHeader) {
			t.Error(err)
		}
	})
}

func TestLostConnectionEndsNoBody(t *testing.T) {
	withRig(t, respond, func(t *testing.T, r *rig) {
		time.AfterFunc(time.Second, func() { _ = r.far.Close() })
		r.far.delay.Store(int64(100 * time.Millisecond))
		if _, err := r.fetch(t.Context(), http.MethodGet, "/endless", nil); !errors.Is(err, errLost) || errors.Is(err, io.EOF) {
			t.Error(err)
		}
	})
}

func TestCancellationReachesTheHandler(t *testing.T) {
	var running atomic.Int32
	withRig(t, func(w http.ResponseWriter, r *http.Request) {
		running.Add(1)
		defer running.Add(-1)
		respond(w, r)
	}, func(t *testing.T, r *rig) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		body, sender := io.Pipe()
		if _, err := r.fetch(ctx, http.MethodPut, "/wait", body); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
		resp, err := r.send(t.Context(), http.MethodGet, "/endless", nil)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		synctest.Wait()
		if _, err := sender.Write([]byte{0}); err == nil || running.Load() != 0 {
			t.Errorf("%d handlers run, and the body returns %v", running.Load(), err)
		}
	})
}

// The test fails if the client writes directly: a request could then not leave a server that has stopped reading.
func TestStuckConnectionHoldsNoRequest(t *testing.T) {
	withRig(t, respond, func(t *testing.T, r *rig) {
		r.near.delay.Store(int64(time.Minute))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() { _, _ = r.fetch(ctx, http.MethodPut, "/", bytes.NewReader(make([]byte, chunkBytes))) })
		}
		all.Wait()
		r.conn.mu.Lock()
		defer r.conn.mu.Unlock()
		if queued := len(r.conn.queue.bytes); time.Since(start) > time.Second || queued > queueBytes+chunkBytes {
			t.Errorf("the requests returned after %v, and left %d bytes", time.Since(start), queued)
		}
	})
}

// Without turns, the small response waits for a window of each large one, and without shortQueueBytes for a frame of each.
func TestSmallResponseOvertakesLargeOnes(t *testing.T) {
	withRig(t, respond, func(t *testing.T, r *rig) {
		const large, perWrite = 8, time.Millisecond
		r.far.delay.Store(int64(perWrite))
		for range large {
			go func() { _, _ = r.fetch(t.Context(), http.MethodGet, "/endless", nil) }()
		}
		time.Sleep(20 * perWrite)
		start := time.Now()
		if got, err := r.fetch(t.Context(), http.MethodGet, "/", nil); got != "ok" || time.Since(start) > 3*perWrite {
			t.Errorf("%q after %v: %v", got, time.Since(start), err)
		}
	})
}

func TestTimeouts(t *testing.T) {
	withRig(t, respond, func(t *testing.T, r *rig) {
		if got, err := r.fetch(t.Context(), http.MethodGet, "/wait", nil); got != "waited" {
			t.Errorf("with pongs: %v", err)
		}
		if err := r.Reserve(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * testTimeouts.Idle)
		if err := r.Err(); err != nil {
			t.Errorf("with a reservation: %v", err)
		}
		r.Release()
		time.Sleep(testTimeouts.Idle + time.Millisecond)
		if r.Err() == nil {
			t.Error("an idle connection stays open")
		}
	})
	withRig(t, respond, func(t *testing.T, r *rig) {
		r.far.lossy.Store(true)
		start := time.Now()
		if _, err := r.fetch(t.Context(), http.MethodGet, "/wait", nil); err == nil || time.Since(start) != testTimeouts.PingAfter+testTimeouts.Ping {
			t.Errorf("without pongs, after %v: %v", time.Since(start), err)
		}
	})
}

func TestShutdownCompletesRequests(t *testing.T) {
	withRig(t, respond, func(t *testing.T, r *rig) {
		start := time.Now()
		var all sync.WaitGroup
		all.Go(func() {
			if got, err := r.fetch(t.Context(), http.MethodGet, "/wait", nil); got != "waited" {
				t.Error(err)
			}
		})
		synctest.Wait()
		all.Go(func() {
			if err := r.server.Shutdown(t.Context()); err != nil || time.Since(start) != time.Minute {
				t.Errorf("the server stopped after %v: %v", time.Since(start), err)
			}
		})
		synctest.Wait()
		if r.Reserve() == nil || r.Err() != nil {
			t.Errorf("the connection accepts requests, or has failed: %v", r.Err())
		}
		all.Wait()
	})
}

func requestFrame(id uint64, target string, length int64, body string, last bool) []byte {
	h := head{method: http.MethodPut, target: target, length: length, header: http.Header{"A": {"b"}}}
	return frame{kind: kindHead, last: last, stream: id, payload: h.appendTo(nil)}.appendTo(nil, []byte(body))
}

func TestServerEnforcesLimits(t *testing.T) {
	chunk := frame{kind: kindData, stream: 1}.appendTo(nil, make([]byte, chunkBytes))
	for name, tc := range map[string]struct {
		sent  []byte
		reset bool // and not the connection's end
	}{
		"beyond the window": {append(requestFrame(1, "/wait", -1, "x", false), bytes.Repeat(chunk, Window/chunkBytes)...), true},
		"beyond the length": {requestFrame(1, "/wait", 1, "xx", false), true},
		"below the length":  {requestFrame(1, "/wait", 2, "x", true), true},
		"no path":           {requestFrame(1, "wait", 0, "", true), true},
		"two heads":         {bytes.Repeat(requestFrame(1, "/wait", 0, "", true), 2), false},
		"another kind":      {frame{kind: 99}.appendTo(nil, nil), false},
		"a huge frame":      {bytes.Repeat([]byte{0xff}, frameHeaderBytes), false},
	} {
		synctest.Test(t, func(t *testing.T) {
			_, near, _ := serve(t, respond)
			start := time.Now()
			go func() { _, _ = near.Write(tc.sent) }()
			var got kind
			_ = readFrames(near, func(f frame) error {
				got = f.kind
				return io.EOF
			})
			if (got == kindReset) != tc.reset || time.Since(start) > 0 {
				t.Errorf("%s: a frame of kind %d after %v", name, got, time.Since(start))
			}
		})
	}
}

// FuzzFrames sends the same bytes to both ends. Neither may panic, or leave a goroutine behind.
func FuzzFrames(f *testing.F) {
	response := (&head{status: http.StatusOK, length: -1}).appendTo(nil)
	rest := frame{kind: kindCredit, stream: 1}.appendTo(nil, []byte{1, 0, 0, 0})
	rest = frame{kind: kindData, stream: 1, last: true}.appendTo(rest, []byte("end"))
	f.Add(append(requestFrame(1, "/echo", 4, "x", false), rest...))
	f.Add(append(frame{kind: kindHead, stream: 1}.appendTo(nil, response), rest...))
	for k := range kindClosing + 1 {
		f.Add(frame{kind: k, stream: 1}.appendTo(requestFrame(1, "/endless", 0, "", true), nil))
	}
	f.Fuzz(func(t *testing.T, sent []byte) {
		synctest.Test(t, func(t *testing.T) {
			_, toServer, _ := serve(t, respond)
			near, toClient := net.Pipe()
			r := &rig{Client: NewClient(near, testTimeouts)}
			go func() { _, _ = r.fetch(context.Background(), http.MethodGet, "/", nil) }()
			for _, conn := range []net.Conn{toServer, toClient} {
				go func() { _, _ = io.Copy(io.Discard, conn) }()
				synctest.Wait()
				_, _ = conn.Write(sent)
				synctest.Wait()
				_ = conn.Close()
			}
		})
	})
}

// FuzzHead checks that a head that was accepted survives another encoding.
func FuzzHead(f *testing.F) {
	f.Add(requestFrame(1, "/v1/kv/k?raw", 1, "x", true)[frameHeaderBytes:])
	f.Add((&head{status: http.StatusOK, length: -1, header: http.Header{"a": {"1", "2"}, "B": {""}}}).appendTo(nil))
	f.Fuzz(func(t *testing.T, payload []byte) {
		h, body, err := cutHead(payload)
		if err != nil {
			return
		}
		again, rest, err := cutHead(append(h.appendTo(nil), body...))
		if diff := cmp.Diff(h, again, cmp.AllowUnexported(head{})); diff != "" || !bytes.Equal(rest, body) || err != nil {
			t.Errorf("%s, with the body %q: %v", diff, rest, err)
		}
	})
}
