// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package upstream

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// timeout is raft's default heartbeat and election timeout. Its timers fire after one to two timeouts.
const timeout = time.Second

var errInjected = errors.New("injected failure")

// voters is entry 1 of every log. The addresses differ from the IDs.
var voters = raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a:1"}, {ID: "b", Address: "b:1"}, {ID: "c", Address: "c:1"}}}

// A server is the voter b with a real raft. The test plays its disk, and the voters a and c.
type server struct {
	*raft.Raft
	t         *testing.T
	config    *raft.Config
	disk      *disk
	snapshots *raft.InmemSnapshotStore
	peers     *peers
	fsm       *fsm
}

// run calls test in virtual time, with a follower in term 1.
func run(t *testing.T, test func(*testing.T, *server)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := &server{t: t, config: raft.DefaultConfig(), disk: &disk{InmemStore: raft.NewInmemStore()}, snapshots: raft.NewInmemSnapshotStore()}
		s.config.LocalID = "b"
		s.config.LogOutput = io.Discard
		s.config.BatchApplyCh = true
		must(t, raft.BootstrapCluster(s.config, s.disk.InmemStore, s.disk.InmemStore, s.snapshots, nil, voters))
		s.start()
		t.Cleanup(s.stop)
		test(t, s)
	})
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (s *server) start() {
	s.peers = &peers{requests: make(chan raft.RPC)}
	s.fsm = new(fsm)
	r, err := raft.NewRaft(s.config, s.fsm, s.disk, s.disk, s.snapshots, s.peers)
	must(s.t, err)
	s.Raft = r
	synctest.Wait()
}

func (s *server) stop() { must(s.t, s.Shutdown().Error()) }

// advance lets virtual time pass, and waits until raft is idle.
func advance(d time.Duration) {
	synctest.Sleep(d)
}

// lead makes b the leader of term 2. Its log then ends with entry 2, which is committed.
func (s *server) lead() {
	s.t.Helper()
	advance(2 * timeout)
	if s.State() != raft.Leader || s.CommitIndex() != 2 {
		s.t.Fatalf("b does not lead: %v", s.Stats())
	}
}

// propose submits a command, and waits until raft is idle.
func (s *server) propose() raft.ApplyFuture {
	defer synctest.Wait()
	return s.Apply([]byte("command"), 0)
}

func (s *server) reload(change func(*raft.ReloadableConfig)) {
	c := s.ReloadableConfig()
	change(&c)
	must(s.t, s.ReloadConfig(c))
	synctest.Wait()
}

func (s *server) servers() []raft.Server { return s.GetConfiguration().Configuration().Servers }

// send passes a request to the main loop, and waits until raft is idle. The channel then holds the response, if any.
func (s *server) send(req any) <-chan raft.RPCResponse {
	response := make(chan raft.RPCResponse, 1)
	s.peers.requests <- raft.RPC{Command: req, Reader: strings.NewReader(""), RespChan: response}
	synctest.Wait()
	return response
}

// sendFast is like send for the heartbeat handler, which bypasses the main loop.
func (s *server) sendFast(req *raft.AppendEntriesRequest) <-chan raft.RPCResponse {
	response := make(chan raft.RPCResponse, 1)
	go s.peers.fastPath(raft.RPC{Command: req, RespChan: response})
	synctest.Wait()
	return response
}

// accepts reports whether raft accepts a request immediately.
func (s *server) accepts(req any) bool { return accepted(s.send(req)) }

func (s *server) mustAccept(req any) {
	s.t.Helper()
	if !s.accepts(req) {
		s.t.Fatalf("b did not accept %+v", req)
	}
}

// accepted reports whether a positive response has arrived.
func accepted(response <-chan raft.RPCResponse) bool {
	if len(response) == 0 {
		return false
	}
	r := <-response
	switch resp := r.Response.(type) {
	case *raft.AppendEntriesResponse:
		return resp.Success
	case *raft.InstallSnapshotResponse:
		return resp.Success
	case *raft.RequestVoteResponse:
		return resp.Granted
	case *raft.RequestPreVoteResponse:
		return resp.Granted
	}
	return r.Error == nil
}

// gate returns a function that blocks until release is called or the test ends.
func (s *server) gate() (wait, release func()) {
	released := make(chan struct{})
	wait = func() {
		select {
		case <-released:
		case <-s.t.Context().Done():
		}
	}
	release = func() {
		close(released)
		synctest.Wait()
	}
	return wait, release
}

// onDisk calls f before each operation whose name starts with prefix. It replaces the previous function.
func (s *server) onDisk(prefix string, f func() error) { s.disk.hook.Store(&diskHook{prefix, f}) }

// stall blocks the operations whose name starts with prefix.
func (s *server) stall(prefix string) (release func()) {
	wait, release := s.gate()
	s.onDisk(prefix, func() error {
		wait()
		return nil
	})
	return release
}

func fail() error { return errInjected }

func header(id string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(id + ":1")}
}

// vote returns the request of a candidate whose log is longer than b's.
func vote(from string, term uint64) *raft.RequestVoteRequest {
	return &raft.RequestVoteRequest{RPCHeader: header(from), Term: term, LastLogTerm: 1, LastLogIndex: 9}
}

func preVote(from string, term uint64) *raft.RequestPreVoteRequest {
	return &raft.RequestPreVoteRequest{RPCHeader: header(from), Term: term, LastLogTerm: 1, LastLogIndex: 9}
}

func heartbeat(from string, term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: header(from), Term: term}
}

// entries returns an append of count entries of a term, which follow entry 1.
func entries(term, count uint64) *raft.AppendEntriesRequest { return entriesAfter(1, 1, term, count) }

func entriesAfter(prevIndex, prevTerm, term, count uint64) *raft.AppendEntriesRequest {
	req := &raft.AppendEntriesRequest{RPCHeader: header("a"), Term: term, PrevLogEntry: prevIndex, PrevLogTerm: prevTerm}
	for i := range count {
		req.Entries = append(req.Entries, &raft.Log{Index: prevIndex + 1 + i, Term: term, Data: []byte("command")})
	}
	return req
}

func snapshot(term, index uint64) *raft.InstallSnapshotRequest {
	return &raft.InstallSnapshotRequest{
		RPCHeader: header("a"), SnapshotVersion: raft.SnapshotVersionMax, Term: term, LastLogIndex: index, LastLogTerm: term,
		Configuration: raft.EncodeConfiguration(voters), ConfigurationIndex: 1,
	}
}

// A record is a list that raft's goroutines add to.
type record[T any] struct {
	mu    sync.Mutex
	items []T
}

func (r *record[T]) add(item T) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.items = append(r.items, item)
}

// take returns the items since the last call.
func (r *record[T]) take() []T {
	r.mu.Lock()
	defer r.mu.Unlock()
	items := r.items
	r.items = nil
	return items
}

// expect checks the items since the last call.
func expect[T comparable](t *testing.T, what string, r *record[T], want ...T) {
	t.Helper()
	if got := r.take(); !slices.Equal(got, want) {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// disk is a monotonic log and a stable store. Its operations have names such as "CurrentTerm=2", "store 2-5",
// "delete 2-5" and "read 2".
type disk struct {
	*raft.InmemStore
	hook   atomic.Pointer[diskHook]
	writes record[string]
}

type diskHook struct {
	prefix string
	call   func() error
}

func (d *disk) do(name string, operation func() error) error {
	if h := d.hook.Load(); h != nil && strings.HasPrefix(name, h.prefix) {
		if err := h.call(); err != nil {
			return err
		}
	}
	if !strings.HasPrefix(name, "read") {
		d.writes.add(name)
	}
	return operation()
}

func (*disk) IsMonotonic() bool { return true }

func (d *disk) Set(key, value []byte) error {
	return d.do(fmt.Sprintf("%s=%s", key, value), func() error { return d.InmemStore.Set(key, value) })
}

func (d *disk) SetUint64(key []byte, n uint64) error {
	return d.do(fmt.Sprintf("%s=%d", key, n), func() error { return d.InmemStore.SetUint64(key, n) })
}

func (d *disk) StoreLogs(logs []*raft.Log) error {
	return d.do(fmt.Sprintf("store %d-%d", logs[0].Index, logs[len(logs)-1].Index), func() error { return d.InmemStore.StoreLogs(logs) })
}

func (d *disk) DeleteRange(first, last uint64) error {
	return d.do(fmt.Sprintf("delete %d-%d", first, last), func() error { return d.InmemStore.DeleteRange(first, last) })
}

func (d *disk) GetLog(index uint64, e *raft.Log) error {
	return d.do(fmt.Sprint("read ", index), func() error { return d.InmemStore.GetLog(index, e) })
}

// fsm records the indexes that it applies, and returns the data of each entry as its result.
type fsm struct {
	raft.MockFSM
	applied record[uint64]
}

func (f *fsm) Apply(e *raft.Log) any {
	f.applied.add(e.Index)
	return e.Data
}

func (*fsm) Restore(io.ReadCloser) error { return nil }

// A responder sees one kind of request with a positive response, and may change both, block or fail.
type responder[Req, Resp any] struct {
	f atomic.Pointer[func(raft.ServerID, *Req, *Resp) error]
}

func (r *responder[Req, Resp]) set(f func(raft.ServerID, *Req, *Resp) error) { r.f.Store(&f) }

// each sets a function that needs no arguments.
func (r *responder[Req, Resp]) each(f func() error) {
	r.set(func(raft.ServerID, *Req, *Resp) error { return f() })
}

func (r *responder[Req, Resp]) call(to raft.ServerID, req *Req, resp *Resp) error {
	if f := r.f.Load(); f != nil {
		return (*f)(to, req, resp)
	}
	return nil
}

// peers is b's transport. By default, the other servers accept every request.
type peers struct {
	requests chan raft.RPC
	fastPath func(raft.RPC)
	pipeline atomic.Pointer[pipeline] // the next one to a; nil means single appends

	heartbeats, appends responder[raft.AppendEntriesRequest, raft.AppendEntriesResponse]
	votes               responder[raft.RequestVoteRequest, raft.RequestVoteResponse]
	preVotes            responder[raft.RequestPreVoteRequest, raft.RequestPreVoteResponse]
	snapshots           responder[raft.InstallSnapshotRequest, raft.InstallSnapshotResponse]
}

func (p *peers) Consumer() <-chan raft.RPC                             { return p.requests }
func (p *peers) SetHeartbeatHandler(f func(raft.RPC))                  { p.fastPath = f }
func (*peers) LocalAddr() raft.ServerAddress                           { return "b:1" }
func (*peers) EncodePeer(_ raft.ServerID, a raft.ServerAddress) []byte { return []byte(a) }
func (*peers) DecodePeer(b []byte) raft.ServerAddress                  { return raft.ServerAddress(b) }

func (p *peers) AppendEntries(to raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	*resp = raft.AppendEntriesResponse{Term: req.Term, Success: true}
	if req.PrevLogEntry == 0 && len(req.Entries) == 0 {
		return p.heartbeats.call(to, req, resp)
	}
	return p.appends.call(to, req, resp)
}

func (p *peers) RequestVote(to raft.ServerID, _ raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	*resp = raft.RequestVoteResponse{Term: req.Term, Granted: true}
	return p.votes.call(to, req, resp)
}

func (p *peers) RequestPreVote(to raft.ServerID, _ raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	*resp = raft.RequestPreVoteResponse{Term: req.Term, Granted: true}
	return p.preVotes.call(to, req, resp)
}

func (p *peers) InstallSnapshot(to raft.ServerID, _ raft.ServerAddress, req *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, _ io.Reader) error {
	*resp = raft.InstallSnapshotResponse{Term: req.Term, Success: true}
	return p.snapshots.call(to, req, resp)
}

func (*peers) TimeoutNow(raft.ServerID, raft.ServerAddress, *raft.TimeoutNowRequest, *raft.TimeoutNowResponse) error {
	return nil
}

func (p *peers) AppendEntriesPipeline(to raft.ServerID, _ raft.ServerAddress) (raft.AppendPipeline, error) {
	if to != "a" || p.pipeline.Load() == nil {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	return p.pipeline.Swap(nil), nil
}

// A pipeline delivers only the responses that the test adds.
type pipeline struct {
	appends   responder[raft.AppendEntriesRequest, raft.AppendEntriesResponse]
	responses chan raft.AppendFuture
}

// leadWithPipeline is like lead. Afterwards, entries reach only a, through the returned pipeline.
func (s *server) leadWithPipeline() *pipeline {
	p := &pipeline{responses: make(chan raft.AppendFuture, 8)}
	s.peers.pipeline.Store(p)
	s.lead()
	s.peers.appends.each(fail)
	return p
}

func (p *pipeline) AppendEntries(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	return nil, p.appends.call("a", req, resp)
}

func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }
func (*pipeline) Close() error                         { return nil }

func (p *pipeline) respond(f future) {
	p.responses <- f
	synctest.Wait()
}

// future is a response in a pipeline.
type future struct {
	req     *raft.AppendEntriesRequest
	success bool
	err     error
}

func (f future) Error() error                        { return f.err }
func (future) Start() time.Time                      { return time.Now() }
func (f future) Request() *raft.AppendEntriesRequest { return f.req }
func (f future) Response() *raft.AppendEntriesResponse {
	return &raft.AppendEntriesResponse{Success: f.success}
}

// loopback is a stream in memory that dials itself.
type loopback struct {
	t        *testing.T
	accepted chan net.Conn
	closed   chan struct{}
}

// newNetworkTransport returns raft's own transport, which receives the requests that it sends.
func newNetworkTransport(t *testing.T) (*raft.NetworkTransport, *loopback) {
	stream := &loopback{t: t, accepted: make(chan net.Conn), closed: make(chan struct{})}
	transport := raft.NewNetworkTransport(stream, 1, timeout, io.Discard)
	t.Cleanup(func() { must(t, transport.Close()) })
	return transport, stream
}

func (l *loopback) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) {
	near, far := net.Pipe()
	l.t.Cleanup(func() { _ = near.Close() })
	l.accepted <- far
	return near, nil
}

func (l *loopback) Accept() (net.Conn, error) {
	select {
	case conn := <-l.accepted:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *loopback) Close() error {
	close(l.closed)
	return nil
}

func (*loopback) Addr() net.Addr { return &net.UnixAddr{Name: "b:1"} }
