// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stall

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// Most is the longest time that a file system is ever frozen.
const Most = 10 * time.Minute

// serveFD is where the thawer finds its end of the socketpair.
const serveFD = 3

// server is the thawer.
//
// The receive goroutine passes the socket's messages to Serve, and runs until the process exits. Each hang has its own
// goroutine, which Serve stops and waits for before it returns.
type server struct {
	wire wire
	stop chan struct{} // closed by Serve to thaw everything
	wg   sync.WaitGroup
	mu   struct {
		sync.Mutex                       // also serializes sends
		release    map[int]chan struct{} // by hang ID; closed on a release request
	}
}

// Serve is the main function of the thawer, in a process started by [Start] or [Spawn]. When the other end of the
// socket is closed or a signal arrives, it thaws everything and returns.
func Serve() error {
	// A signal that a terminal or service manager sends to all processes must not kill the thawer before it has thawed.
	signals := make(chan os.Signal, 1) // one pending signal is enough
	signal.Notify(signals, unix.SIGINT, unix.SIGTERM, unix.SIGHUP, unix.SIGQUIT)
	w, err := newWire(os.NewFile(serveFD, "thawer"))
	if err != nil {
		return fmt.Errorf("the thawer must be started by a drill, not manually: %w", err)
	}
	s := &server{wire: w, stop: make(chan struct{})}
	s.mu.release = map[int]chan struct{}{}
	s.answer(message{Kind: kindReady})

	requests := make(chan request) // closed when the socket is closed
	go s.receive(requests)
	for running := true; running; {
		select {
		case r, ok := <-requests:
			if running = ok; ok {
				s.handle(r)
			}
		case <-signals:
			running = false
		}
	}
	close(s.stop)
	s.wg.Wait()
	return nil
}

type request struct {
	message
	dir *os.File
}

func (s *server) receive(to chan<- request) {
	defer close(to)
	for {
		m, dir, err := s.wire.receive()
		if err != nil {
			return // after any error, no release request can arrive
		}
		to <- request{m, dir}
	}
}

func (s *server) handle(r request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch r.Kind {
	case kindFreeze:
		release := make(chan struct{})
		s.mu.release[r.ID] = release
		s.wg.Go(func() { s.hold(r, release) })
	case kindRelease:
		if release := s.mu.release[r.ID]; release != nil {
			close(release)
			delete(s.mu.release, r.ID)
		}
	}
}

// hold freezes and thaws one file system.
func (s *server) hold(r request, release <-chan struct{}) {
	if r.dir == nil || r.Most <= 0 || r.Most > Most {
		s.answer(failed(r.ID, fmt.Errorf("freeze for %v: %w", r.Most, unix.EINVAL)))
		return
	}
	defer func() { _ = r.dir.Close() }() // nothing was written through it
	if err := freeze(r.dir); err != nil {
		s.answer(failed(r.ID, err))
		return
	}
	deadline := time.NewTimer(r.Most)
	defer deadline.Stop()
	s.answer(message{Kind: kindFrozen, ID: r.ID})
	select {
	case <-release:
	case <-deadline.C:
	case <-s.stop:
	}
	m := message{Kind: kindThawed, ID: r.ID}
	if err := thawWithRetries(r.dir); err != nil {
		m.Error = err.Error()
	}
	s.answer(m)
}

func failed(id int, err error) message {
	m := message{Kind: kindFailed, ID: id, Error: err.Error()}
	if no, ok := errors.AsType[unix.Errno](err); ok {
		m.Errno = no
	}
	return m
}

// answer sends m to the calling process, which may have exited.
func (s *server) answer(m message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if m.Kind == kindThawed || m.Kind == kindFailed {
		delete(s.mu.release, m.ID)
	}
	_ = s.wire.send(m, nil)
}

// The values of _IOWR('X', 119, int) and _IOWR('X', 120, int) on amd64 and arm64.
const (
	fiFreeze = 0xC0045877
	fiThaw   = 0xC0045878
)

// freeze returns when all in-flight writes to the file system have completed and new ones are blocked. It waits for
// earlier writes to be flushed to the disk.
func freeze(dir *os.File) error {
	for {
		err := unix.IoctlSetInt(int(dir.Fd()), fiFreeze, 0)
		if !errors.Is(err, unix.EINTR) {
			return err
		}
	}
}

// errNotFrozen is the kernel's error for thawing a file system that is not frozen.
var errNotFrozen = unix.EINVAL

// thaw unfreezes the file system. errNotFrozen is not a failure: it was already thawed.
func thaw(dir *os.File) error { return unix.IoctlSetInt(int(dir.Fd()), fiThaw, 0) }

// Thawing can fail inside the file system (EIO), which then stays frozen, so it is retried.
const (
	thawPause = 100 * time.Millisecond
	thawTries = 600
)

// thawWithRetries retries until the file system is not frozen, at most thawTries times.
func thawWithRetries(dir *os.File) error {
	var err error
	for range thawTries {
		if err = thaw(dir); err == nil || errors.Is(err, errNotFrozen) {
			return nil
		}
		time.Sleep(thawPause)
	}
	return err
}
