// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package delay delivers values after a delay, in order.
//
// It waits on a timerfd, because the timers of an idle Go process have a resolution of one millisecond, which is
// too coarse to simulate a network within a region.
package delay

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const capacity = 1 << 14

// Line is a queue of values that are not due yet. It is safe for concurrent use.
type Line[T any] struct {
	timer  *os.File
	queue  chan item[T]  // from Put to run
	closed chan struct{} // closed by Close
	done   chan struct{} // closed by run
}

type item[T any] struct {
	due   time.Time
	value T
}

// New returns a line that calls deliver from one goroutine, which Close stops.
func New[T any](deliver func(T)) (*Line[T], error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_MONOTONIC, unix.TFD_NONBLOCK|unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("creating a timer: %w", err)
	}
	l := &Line[T]{timer: os.NewFile(uintptr(fd), "timer"), queue: make(chan item[T], capacity), closed: make(chan struct{}), done: make(chan struct{})}
	go l.run(fd, deliver)
	return l, nil
}

// Put queues a value for at least d. It never blocks: a full line drops the value.
func (l *Line[T]) Put(value T, d time.Duration) {
	select {
	case l.queue <- item[T]{time.Now().Add(d), value}:
	default:
	}
}

// Close drops the queued values, and waits for a delivery that is in progress.
func (l *Line[T]) Close() {
	close(l.closed)
	_ = l.timer.SetReadDeadline(time.Unix(0, 1)) // interrupts run; the file is open
	<-l.done
	_ = l.timer.Close() // it has no data to flush
}

func (l *Line[T]) run(fd int, deliver func(T)) {
	defer close(l.done)
	var expirations [8]byte
	for {
		select {
		case <-l.closed:
			return
		case next := <-l.queue:
			if wait := time.Until(next.due); wait > 0 {
				if unix.TimerfdSettime(fd, 0, &unix.ItimerSpec{Value: unix.NsecToTimespec(int64(wait))}, nil) != nil {
					return
				}
				if _, err := l.timer.Read(expirations[:]); err != nil {
					return
				}
			}
			deliver(next.value)
		}
	}
}
