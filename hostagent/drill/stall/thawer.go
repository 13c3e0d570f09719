// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package stall

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"time"
)

// Errors for a hang that did not start. The file system is unchanged.
var (
	// ErrFrozen means that another process has frozen the file system.
	ErrFrozen = errors.New("it is already frozen")
	// ErrCannot means that the file system does not support freezing.
	ErrCannot = errors.New("it cannot be frozen")
	// ErrNoThawer means that the thawer process has exited.
	ErrNoThawer = errors.New("the thawer has exited")
)

const (
	readyBound = 15 * time.Second // for a new thawer's first message, on a busy machine
	grace      = 2 * time.Second  // how late the thawer may be before the caller thaws instead
)

// Thawer is a handle to the process that freezes and thaws. It is safe for concurrent use.
//
// It runs one goroutine that receives until the socket is closed, and one watchdog for the duration of each hang. Close
// waits for all of them.
type Thawer struct {
	wire wire
	cmd  *exec.Cmd     // nil if the thawer was attached, not started
	gone chan struct{} // closed by receive
	up   chan struct{} // closed by receive at the first message
	wg   sync.WaitGroup
	mu   struct {
		sync.Mutex // also serializes sends
		next       int
		hangs      map[int]*Hang // active hangs by ID
	}
}

// Start starts a thawer, argv, which calls [Serve].
func Start(argv []string) (*Thawer, error) {
	cmd, conn, err := Spawn(argv)
	if err != nil {
		return nil, err
	}
	t, err := Attach(conn)
	if err != nil {
		_ = cmd.Process.Kill() // it froze nothing
		_ = cmd.Wait()
		return nil, err
	}
	t.cmd = cmd
	return t, nil
}

// Spawn starts a thawer for use by another process, which passes conn to [Attach]. When all copies of conn are closed,
// the thawer thaws everything and exits.
func Spawn(argv []string) (cmd *exec.Cmd, conn *os.File, err error) {
	ours, theirs, err := pair()
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = theirs.Close() }() // the thawer has its own copy
	cmd = exec.Command(argv[0], argv[1:]...)
	cmd.Dir = "/" // avoid a file system that may be frozen
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		_ = ours.Close() // nothing was sent
		return nil, nil, fmt.Errorf("start the thawer: %w", err)
	}
	return cmd, ours, nil
}

// Attach takes ownership of conn and waits until the thawer at its other end is ready.
func Attach(conn *os.File) (*Thawer, error) {
	w, err := newWire(conn)
	if err != nil {
		return nil, err
	}
	t := &Thawer{wire: w, gone: make(chan struct{}), up: make(chan struct{})}
	t.mu.hangs = map[int]*Hang{}
	t.wg.Go(t.receive)
	select {
	case <-t.up:
		return t, nil
	case <-t.gone:
		err = ErrNoThawer
	case <-time.After(readyBound):
		err = fmt.Errorf("the thawer did not respond within %v", readyBound)
	}
	return nil, errors.Join(err, t.Close())
}

// Close releases all hangs and stops the thawer.
func (t *Thawer) Close() error {
	var errs []error
	for _, h := range t.open() {
		errs = append(errs, h.Release())
	}
	_ = t.wire.conn.Close() // no message is in flight
	t.wg.Wait()
	if t.cmd != nil {
		_ = t.cmd.Process.Kill() // it may be stopped; everything is thawed
		_ = t.cmd.Wait()
	}
	return errors.Join(errs...)
}

func (t *Thawer) open() (all []*Hang) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.mu.hangs {
		all = append(all, h)
	}
	return all
}

func (t *Thawer) receive() {
	defer close(t.gone)
	for first := true; ; first = false {
		m, dir, err := t.wire.receive()
		if err != nil {
			return
		}
		if dir != nil {
			_ = dir.Close() // the thawer never sends descriptors
		}
		if first {
			close(t.up)
		}
		t.mu.Lock()
		h := t.mu.hangs[m.ID]
		t.mu.Unlock()
		if h != nil {
			h.handleMessage(m)
		}
	}
}

func (t *Thawer) send(m message) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.wire.send(m, nil)
}

func (t *Thawer) forget(id int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.mu.hangs, id)
}
