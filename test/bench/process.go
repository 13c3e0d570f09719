// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"runtime"
	"sync"
	"syscall"
	"time"
)

// process is a running node. It is killed when the benchmark exits.
//
// One goroutine starts the process and waits for it. The goroutine returns when the process has exited and will not be
// restarted.
type process struct {
	argv []string
	log  string
	done chan struct{} // closed after the final exit
	stop chan struct{} // closed by end
	err  error         // set before done is closed
	mu   struct {
		sync.Mutex
		cmd      *exec.Cmd
		stopping bool
		restarts int
	}
}

var errStopping = errors.New("it is to end")

// restartPause equals the host agent's initial restart delay.
const restartPause = time.Second

// launch starts a process. If keep is set, the process is restarted when it exits, as under a host agent. An engine
// exits if its disk hangs for too long.
func launch(argv []string, logFile string, keep bool) (*process, error) {
	out, err := os.Create(logFile)
	if err != nil {
		return nil, err
	}
	p := &process{argv: argv, log: logFile, done: make(chan struct{}), stop: make(chan struct{})}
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

func (p *process) start(out *os.File) (*exec.Cmd, error) {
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
func (p *process) again() bool {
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

// end sends SIGTERM to the process and prevents further restarts.
func (p *process) end() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.mu.stopping {
		p.mu.stopping = true
		close(p.stop)
	}
	_ = p.mu.cmd.Process.Signal(syscall.SIGTERM) // it may have exited already
}

func (p *process) kill() {
	p.mu.Lock()
	defer p.mu.Unlock()
	_ = p.mu.cmd.Process.Kill() // it may have exited already
}

func (p *process) pid() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.cmd.Process.Pid
}

func (p *process) restarts() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.restarts
}

// tail returns the end of a log file.
func tail(file string) string {
	data, err := os.ReadFile(file)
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
