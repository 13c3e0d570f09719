// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// pipes is a listener in memory.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
	close  func()
}

func (p *pipes) Addr() net.Addr { return &net.TCPAddr{} }

func (p *pipes) Close() error {
	p.close()
	return nil
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case conn := <-p.conns:
		return conn, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) dial(context.Context, string, string) (net.Conn, error) {
	near, far := net.Pipe()
	select {
	case p.conns <- far:
		return near, nil
	case <-p.closed:
		return nil, errors.New("connection refused")
	}
}

func serveInMemory(t *testing.T, s *http.Server) *pipes {
	p := &pipes{conns: make(chan net.Conn), closed: make(chan struct{})}
	p.close = sync.OnceFunc(func() { close(p.closed) })
	go func() { _ = s.Serve(p) }()
	t.Cleanup(func() { _ = s.Close() })
	return p
}

const fenceText = "rate limit exceeded for this test, try again later"

// A machine is a Front with imitations of everything around it, in virtual time.
type machine struct {
	t     *testing.T
	dir   string
	front *Front
	agent *http.Server
	pipes *pipes // to the agent
	api   *http.Client
	drain func()
	stop  func()

	mu sync.Mutex
	world
	changed chan struct{}
	events  []string
}

// A world is what a test controls or observes.
type world struct {
	move                migrateproto.Move
	cutOff              bool
	fenced, closed      bool
	onAgent             http.HandlerFunc // replaces the agent's behavior
	adoptErr, returnErr error
	hangs               bool // in Adopt and Return
	adoptTime           time.Duration
	bypass              string

	adopts  int
	reports []map[string]string
}

func onMachine(t *testing.T, test func(*machine)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		m := &machine{t: t, dir: t.TempDir(), changed: make(chan struct{})}
		m.agent = &http.Server{Handler: http.HandlerFunc(m.serveAgent)}
		m.pipes = serveInMemory(t, m.agent)
		m.start()
		defer func() { m.stop() }()
		m.step(preparing)
		m.expect()
		test(m)
	})
}

func (m *machine) start() {
	agent, err := NewAgent(options.ConsulAgent{HTTPAddress: "127.0.0.1:1"}, nil, nil)
	if err != nil {
		m.t.Fatal(err)
	}
	agent.transport.DialContext = m.pipes.dial
	draining, drain := context.WithCancel(context.Background())
	front, err := New(Config{
		Dir: m.dir, Agent: agent, Servers: m, Draining: draining, Logger: hclog.NewNullLogger(),
		HasServer: func() bool { return !m.now().cutOff },
		Bypasses:  func(context.Context) string { return m.now().bypass },
		SetToken: func(kind acl.TokenKind, secret string) error {
			m.note("token " + string(kind) + " " + secret)
			return nil
		},
		Opened: func() { m.note("opened") },
	})
	if err != nil {
		m.t.Fatal(err)
	}
	screen := func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == "/blocked" {
			w.WriteHeader(http.StatusForbidden)
		}
		return r.URL.Path != "/blocked"
	}
	server := &http.Server{Handler: front.Handler(http.HandlerFunc(m.serveNode), screen), WriteTimeout: 5 * time.Minute}
	m.front, m.drain = front, drain
	m.api = &http.Client{Transport: &http.Transport{DialContext: serveInMemory(m.t, server).dial}}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	wg.Go(func() { front.Run(ctx, m, m) })
	m.stop = func() {
		drain()
		_ = server.Close()
		cancel()
		wg.Wait()
		synctest.Wait()
		agent.closeIdle()
	}
	synctest.Wait()
}

func (m *machine) now() world {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.world
}

// set changes the world, and waits for the consequences that take no time.
func (m *machine) set(change func(*world)) {
	m.mu.Lock()
	change(&m.world)
	close(m.changed)
	m.changed = make(chan struct{})
	m.mu.Unlock()
	synctest.Wait()
}

const testHold = 10 * time.Second

// step enters a phase, with the fence and the closure that belong to it.
func (m *machine) step(to migrateproto.Phase) {
	m.set(func(w *world) {
		w.move = migrateproto.Move{Phase: to, Revision: w.move.Revision + 1, Hold: testHold}
		w.fenced, w.closed = !to.ServedByConsul(), to.ServedByConsul()
	})
}

func pass(d time.Duration) {
	synctest.Sleep(d)
}

func (m *machine) note(event string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.events = append(m.events, event)
}

func (m *machine) takeEvents() []string {
	synctest.Wait()
	m.mu.Lock()
	defer m.mu.Unlock()
	events := m.events
	m.events = nil
	return events
}

// expect compares the events since the last call.
func (m *machine) expect(want ...string) {
	m.t.Helper()
	if d := cmp.Diff(want, m.takeEvents()); d != "" {
		m.t.Errorf("events (-want +got):\n%s", d)
	}
}

func (m *machine) expectInAnyOrder(want ...string) {
	m.t.Helper()
	if d := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(m.takeEvents()))); d != "" {
		m.t.Errorf("events (-want +got):\n%s", d)
	}
}

// RoundTrip imitates the Holdfast servers.
func (m *machine) RoundTrip(r *http.Request) (*http.Response, error) {
	after, _ := strconv.ParseUint(r.URL.Query().Get("index"), 10, 64)
	for expired := !r.URL.Query().Has("index"); ; {
		m.mu.Lock()
		w, changed := m.world, m.changed
		m.mu.Unlock()
		if !w.cutOff && (expired || w.move.Revision != after) {
			response := httptest.NewRecorder()
			err := json.NewEncoder(response).Encode(w.move)
			return response.Result(), err
		}
		select {
		case <-changed:
		case <-time.After(migrateproto.MoveWait):
			expired = true
		case <-r.Context().Done():
			return nil, r.Context().Err()
		}
	}
}

func (m *machine) serveAgent(w http.ResponseWriter, r *http.Request) {
	switch now := m.now(); {
	case now.onAgent != nil:
		now.onAgent(w, r)
	case now.fenced && r.Method != http.MethodGet:
		_, _ = io.Copy(io.Discard, r.Body)
		http.Error(w, fenceText, http.StatusServiceUnavailable)
	default:
		m.serveAs("agent", w, r)
	}
}

func (m *machine) serveNode(w http.ResponseWriter, r *http.Request) {
	if m.now().closed && !isOwn(r.URL.Path) {
		w.Header().Set(migrateproto.Header, "true")
		http.Error(w, "closed", http.StatusServiceUnavailable)
		return
	}
	m.serveAs("node", w, r)
}

// serveAs responds with its name. It records writes that have a body, and lets blocking queries expire.
func (m *machine) serveAs(name string, w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	if len(body) > 0 {
		m.note(name + " applies " + string(body[:min(len(body), 10)]))
	}
	if wait, err := time.ParseDuration(r.URL.Query().Get("wait")); err == nil {
		select {
		case <-time.After(wait):
		case <-r.Context().Done():
			m.note(name + " is canceled")
			panic(http.ErrAbortHandler)
		}
	}
	_, _ = io.WriteString(w, name)
}

func (m *machine) Adopt(ctx context.Context) (read bool, err error) {
	m.mu.Lock()
	m.adopts++
	w := m.world
	m.mu.Unlock()
	if w.hangs {
		<-ctx.Done()
		return false, ctx.Err()
	}
	if w.adoptTime > 0 && !retry.Sleep(ctx, w.adoptTime) {
		return false, ctx.Err()
	}
	return w.adoptErr == nil, w.adoptErr
}

func (m *machine) Return(ctx context.Context) error {
	if m.now().hangs {
		<-ctx.Done()
		return ctx.Err()
	}
	err := m.now().returnErr
	if err == nil {
		m.note("returned")
	}
	return err
}

func (m *machine) SetPassive(passive bool) { m.note("passive " + strconv.FormatBool(passive)) }

func (m *machine) Report(meta map[string]string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if (meta[migrateproto.MetaRelease] == "") != (meta[migrateproto.MetaServedBy] == "") {
		m.t.Errorf("the report %v has only one of the release and the cluster", meta)
	}
	meta = maps.Clone(meta)
	delete(meta, migrateproto.MetaRelease)
	m.reports = append(m.reports, meta)
}

// A call is a client's request. It receives the status and the body, or the error.
type call chan string

func (m *machine) call(method, path, body string) call {
	return m.callWith(m.t.Context(), method, path, body)
}

func (m *machine) callWith(ctx context.Context, method, path, body string) call {
	result := make(call, 1)
	req, _ := http.NewRequestWithContext(ctx, method, "http://127.0.0.1"+path, strings.NewReader(body))
	go func() {
		resp, err := m.api.Do(req)
		if err != nil {
			result <- err.Error()
			return
		}
		defer resp.Body.Close()
		text, _ := io.ReadAll(resp.Body)
		result <- strconv.Itoa(resp.StatusCode) + " " + string(text)
	}()
	synctest.Wait()
	return result
}

const waiting = "waiting"

// is checks the start of a call's result at this moment.
func (m *machine) is(c call, want string) {
	m.t.Helper()
	synctest.Wait()
	got := waiting
	select {
	case got = <-c:
	default:
	}
	if !strings.HasPrefix(got, want) {
		m.t.Errorf("got %q, want %q", got, want)
	}
}
