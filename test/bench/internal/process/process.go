// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package process runs the nodes that a benchmark measures, and reads their resource usage from the kernel.
package process

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// Process is a running node. It is killed when the benchmark exits.
//
// One goroutine starts the process and waits for it. The goroutine returns when the process has exited and will not be
// restarted.
type Process struct {
	argv []string
	log  string
	done chan struct{} // closed after the final exit
	stop chan struct{} // closed by Stop
	err  error         // set before done is closed
	mu   struct {
		sync.Mutex
		cmd      *exec.Cmd
		stopping bool
		restarts int
	}
}

var errStopping = errors.New("the process is stopping")

// restartPause is the delay before an exited process is restarted.
const restartPause = time.Second

// Start starts a process. If keep is set, the process is restarted when it exits, as under a host agent. An engine
// exits if its disk hangs for too long.
func Start(argv []string, logFile string, keep bool) (*Process, error) {
	out, err := os.Create(logFile)
	if err != nil {
		return nil, err
	}
	p := &Process{argv: argv, log: logFile, done: make(chan struct{}), stop: make(chan struct{})}
	started := make(chan error) // from the goroutine below, once
	go func() {
		defer func() { _ = out.Close() }() // the process has its own descriptor
		// Pdeathsig fires when the thread that started the process exits, so this goroutine holds its thread until the
		// process has exited.
		runtime.LockOSThread()
		cmd, err := p.start(out)
		started <- err
		if err != nil {
			return
		}
		p.err = cmd.Wait()
		for keep && err == nil && p.again() {
			if cmd, err = p.start(out); err == nil {
				p.err = cmd.Wait()
			}
		}
		close(p.done)
	}()
	if err := <-started; err != nil {
		return nil, err
	}
	return p, nil
}

func (p *Process) start(out *os.File) (*exec.Cmd, error) {
	cmd := exec.Command(p.argv[0], p.argv[1:]...)
	cmd.Stdout, cmd.Stderr = out, out
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.stopping {
		return nil, errStopping
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	p.mu.cmd = cmd
	return cmd, nil
}

// again waits for the restart delay and reports whether the process should be restarted.
func (p *Process) again() bool {
	select {
	case <-p.stop:
		return false
	case <-time.After(restartPause):
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.restarts++
	return true
}

// Stop sends SIGTERM to the process and prevents further restarts.
func (p *Process) Stop() { p.stopWith(syscall.SIGTERM) }

func (p *Process) stopWith(signal syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mu.stopping {
		p.mu.stopping = true
		close(p.stop)
	}
	_ = p.mu.cmd.Process.Signal(signal) // it may have exited already
}

// Signal sends a signal to the process, unless it has exited.
func (p *Process) Signal(signal syscall.Signal) {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.mu.cmd.Process.Signal(signal) // it may have exited already
}

// Kill prevents further restarts, kills the process, and waits until it has exited.
func (p *Process) Kill() {
	p.stopWith(syscall.SIGKILL)
	<-p.done
}

// Done is closed after the final exit.
func (p *Process) Done() <-chan struct{} { return p.done }

// Exited returns nil until the final exit, and then an error with the exit status and the end of the log.
func (p *Process) Exited() error {
	select {
	case <-p.done:
		return fmt.Errorf("the process exited: %w\n%s", cmp.Or(p.err, errors.New("exit status 0")), p.Tail())
	default:
		return nil
	}
}

func (p *Process) pid() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.cmd.Process.Pid
}

// Restarts returns how often the process was restarted.
func (p *Process) Restarts() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.restarts
}

// Tail returns the end of the log.
func (p *Process) Tail() string {
	data, err := os.ReadFile(p.log)
	if err != nil {
		return err.Error()
	}
	const most = 2000
	if len(data) > most {
		data = data[len(data)-most:]
		if _, rest, ok := bytes.Cut(data, []byte("\n")); ok {
			data = rest
		}
	}
	return string(data)
}
