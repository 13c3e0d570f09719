// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"cloud.google.com/go/compute/apiv1/computepb"
)

// work describes what an operation does. The handler applies the immediately visible changes to the resource before the
// work starts.
type work struct {
	verb   string // operationType: insert
	target ref
	id     uint64
	hold   []ref // resources other than target that are locked during the operation
	// act performs the external side effects, without the mutex held. It may be nil.
	act func(context.Context) error
	// commit finalizes the change, and undo reverts the handler's changes. Exactly one of them runs, once, with the
	// mutex held. Either may be nil.
	commit, undo func()
}

// operation is an accepted operation. All fields except done are guarded by the server's mutex.
type operation struct {
	msg   *computepb.Operation
	scope string
	work  work
	fail  *OperationError // injected
	// done is closed by finish, when msg has become DONE.
	done chan struct{}
}

// beginLocked starts work, marks its resources as busy, and returns the PENDING operation. The caller must have checked
// that the resources are not already busy.
func (s *Server) beginLocked(r *request, w work) *computepb.Operation {
	now := s.config.Clock.Now()
	s.mu.serial++
	op := &operation{scope: w.target.scope, work: w, fail: r.fail, done: make(chan struct{})}
	name := fmt.Sprintf("operation-%d-%06d", now.UnixMilli(), s.mu.serial)
	self := ref{w.target.project, op.scope, "operations", name}
	op.msg = &computepb.Operation{
		Kind: new("compute#operation"), Id: new(s.nextIDLocked()), Name: &name, SelfLink: new(self.link()),
		OperationType: &w.verb, TargetLink: new(w.target.link()), TargetId: new(w.id),
		Status: new(computepb.Operation_PENDING), Progress: new(int32(0)), InsertTime: new(timestamp(now)),
		User: new("holdfast@" + s.config.Project + ".iam.gserviceaccount.com"),
	}
	if id := r.query.Get("requestId"); id != "" {
		op.msg.ClientOperationId = &id
		s.mu.replays[id] = replay{r.fingerprint(), op}
	}
	if z := w.target.zone(); z != "" {
		op.msg.Zone = new(apiRoot + "projects/" + s.config.Project + "/" + op.scope)
	} else if op.scope != "global" {
		op.msg.Region = new(apiRoot + "projects/" + s.config.Project + "/" + op.scope)
	}
	for _, held := range append(w.hold, w.target) {
		s.mu.busy[held.path()] = op
	}
	s.mu.operations = append(s.mu.operations, op)
	r.operation = op
	half := s.config.Delay / 2
	s.later(half, func() {
		s.mu.Lock()
		op.msg.Status, op.msg.Progress = new(computepb.Operation_RUNNING), new(int32(50))
		op.msg.StartTime = new(timestamp(s.config.Clock.Now()))
		s.mu.Unlock()
		s.later(s.config.Delay-half, func() { s.finish(op) })
	})
	return op.msg
}

// finish executes an operation's work and marks it DONE.
func (s *Server) finish(op *operation) {
	// Only beginLocked writes work and fail, so they can be read without the mutex.
	var err error
	switch {
	case op.fail != nil:
		err = op.fail
	case op.work.act != nil:
		err = op.work.act(s.ctx)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		op.report(err)
		if op.work.undo != nil {
			op.work.undo()
		}
	} else if op.work.commit != nil {
		op.work.commit()
	}
	op.msg.Status, op.msg.Progress = new(computepb.Operation_DONE), new(int32(100))
	op.msg.EndTime = new(timestamp(s.config.Clock.Now()))
	for path, holder := range s.mu.busy {
		if holder == op {
			delete(s.mu.busy, path)
		}
	}
	if s.config.Enforce != nil {
		if err := s.config.Enforce(s.snapshotLocked()); err != nil {
			op.report(err)
		}
	}
	close(op.done)
}

// report records that the operation has failed.
func (op *operation) report(err error) {
	fail := &OperationError{Code: "INTERNAL_ERROR", Message: err.Error(), HTTPStatus: 500, HTTPMessage: "INTERNAL"}
	if injected, ok := errors.AsType[*OperationError](err); ok {
		fail = injected
	}
	op.msg.Error = &computepb.Error{Errors: []*computepb.Errors{{Code: &fail.Code, Message: &fail.Message, ErrorDetails: fail.Details}}}
	if fail.HTTPStatus != 0 {
		op.msg.HttpErrorStatusCode, op.msg.HttpErrorMessage = &fail.HTTPStatus, &fail.HTTPMessage
	}
}

// later calls f after d, unless the server has been closed by then. Close waits for a running f.
func (s *Server) later(d time.Duration, f func()) {
	s.config.Clock.AfterFunc(d, func() {
		s.mu.Lock()
		if s.mu.closed {
			s.mu.Unlock()
			return
		}
		s.wg.Add(1)
		s.mu.Unlock()
		defer s.wg.Done()
		f()
	})
}

// readyLocked returns an error if an operation on any of the resources is in progress.
func (s *Server) readyLocked(refs ...ref) error {
	for _, r := range refs {
		if s.mu.busy[r.path()] != nil {
			return notReady(r.path())
		}
	}
	return nil
}

// waitLimit is the time after which operations.wait returns even if the operation is not DONE.
const waitLimit = 2 * time.Minute

// awaitOperation blocks until the operation that the request names is DONE or waitLimit has passed. The caller must not
// hold the mutex.
func (s *Server) awaitOperation(ctx context.Context, r *request) {
	s.mu.Lock()
	op := s.operationLocked(r)
	s.mu.Unlock()
	if op == nil {
		return
	}
	over := make(chan struct{}) // closed by the clock
	s.config.Clock.AfterFunc(waitLimit, func() { close(over) })
	select {
	case <-op.done:
	case <-over:
	case <-ctx.Done():
	case <-s.ctx.Done():
	}
}

func (s *Server) operationLocked(r *request) *operation {
	for _, op := range s.mu.operations {
		if op.scope == r.scope() && op.msg.GetName() == r.params["operation"] && op.work.target.project == r.params["project"] {
			return op
		}
	}
	return nil
}

func getOperation(s *Server, r *request) (answer, error) {
	if op := s.operationLocked(r); op != nil {
		return op.msg, nil
	}
	return nil, notFound(ref{s.config.Project, r.scope(), "operations", r.params["operation"]}.path())
}

func listOperations(s *Server, r *request) (answer, error) {
	var rows []*computepb.Operation
	for _, op := range s.mu.operations {
		if op.scope == r.scope() {
			rows = append(rows, op.msg)
		}
	}
	return list(r, &computepb.OperationList{Kind: new("compute#operationList")}, rows)
}

// replay records the request and the operation that belong to a request ID.
type replay struct {
	fingerprint string
	op          *operation
}

func timestamp(t time.Time) string { return t.Format("2006-01-02T15:04:05.000-07:00") }

// nextIDLocked returns an unused resource ID.
func (s *Server) nextIDLocked() uint64 {
	s.mu.serial++
	return 1000000000000000000 + s.mu.serial
}

// Clock is the time source for operations and latency.
type Clock interface {
	Now() time.Time
	// AfterFunc calls f once after d, possibly in a new goroutine.
	AfterFunc(d time.Duration, f func())
}

type systemClock struct{}

func (systemClock) Now() time.Time                      { return time.Now() }
func (systemClock) AfterFunc(d time.Duration, f func()) { time.AfterFunc(d, f) }

// Manual is a Clock that moves only when Advance is called.
type Manual struct {
	mu struct {
		sync.Mutex
		now    time.Time
		timers []timer // sorted by time, then by creation order
	}
}

type timer struct {
	at time.Time
	f  func()
}

// NewManual returns a clock set to now.
func NewManual(now time.Time) *Manual {
	m := &Manual{}
	m.mu.now = now
	return m
}

// Now implements Clock.
func (m *Manual) Now() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.now
}

// AfterFunc implements Clock. Even with d = 0, f waits for the next Advance.
func (m *Manual) AfterFunc(d time.Duration, f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.mu.timers = append(m.mu.timers, timer{m.mu.now.Add(d), f})
	slices.SortStableFunc(m.mu.timers, func(a, b timer) int { return a.at.Compare(b.at) })
}

// Advance moves the clock forward by d and synchronously calls the due timers in order. This includes timers that the
// callbacks set within d.
func (m *Manual) Advance(d time.Duration) {
	m.mu.Lock()
	end := m.mu.now.Add(d)
	for len(m.mu.timers) > 0 && !m.mu.timers[0].at.After(end) {
		next := m.mu.timers[0]
		m.mu.timers = m.mu.timers[1:]
		m.mu.now = next.at
		m.mu.Unlock()
		next.f()
		m.mu.Lock()
	}
	m.mu.now = end
	m.mu.Unlock()
}
