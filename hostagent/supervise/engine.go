// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package supervise

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

// Info is the record of an engine's process.
type Info struct {
	Identity
	Binary    string    `json:"binary"`
	StartedAt time.Time `json:"started_at"`
	// ConfigHash and Spec are the configuration that it was started with.
	ConfigHash string         `json:"config_hash"`
	Spec       *agentapi.Spec `json:"spec"`
	// LogOffset is where the process's output starts in engine.log.
	LogOffset int64 `json:"log_offset"`
}

// Names in the node's directory.
const (
	processFile = "engine-process.json"
	logFile     = "engine.log"
	format      = 1
)

// maxLog is the size above which engine.log is rotated before a start.
const maxLog = 32 << 20

// Engine launches `holdfast engine` from a node's directory.
type Engine struct {
	Dir        string
	Binary     string
	ConfigFile string
	// Config returns the current configuration, which is recorded with the process.
	Config func() (hash string, spec *agentapi.Spec)
}

type processRecord struct {
	Format int `json:"format"`
	Info
}

var processState = statefile.File[processRecord]{
	Name: processFile, Encoding: statefile.Indented,
	Version: format, VersionOf: func(v *processRecord) *int { return &v.Format },
}

func (e *Engine) args() []string { return []string{"engine", "-config-file", e.ConfigFile} }

// Launch starts the engine in its own session, so that signals to the agent's process group or terminal do not reach
// it. Its output goes to a file, so that it does not depend on the agent.
func (e *Engine) Launch() (Process, error) {
	log, offset, err := e.openLog()
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }() // the engine has its own descriptor
	info := Info{Binary: e.Binary, StartedAt: time.Now(), LogOffset: offset}
	info.ConfigHash, info.Spec = e.Config()

	cmd := exec.Command(e.Binary, e.args()...)
	cmd.Dir = e.Dir
	cmd.Stdout, cmd.Stderr = log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := CloseOnExec(); err != nil {
		return nil, err
	}
	resident.Prefetch(cmd)
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("start %s: %w", e.Binary, err)
	}
	// The child's PID cannot be reused until it is waited for below.
	info.Identity, err = Identify(cmd.Process.Pid)
	if err == nil {
		err = processState.Save(e.Dir, processRecord{Info: info})
	}
	var pfd *Pidfd
	if err == nil {
		// If the child has already exited, no handle is needed.
		if pfd, err = Open(info.Identity); errors.Is(err, ErrGone) {
			err = nil
		}
	}
	if err != nil { // do not leave an engine that a later agent could not find
		_ = cmd.Process.Kill() // it may have exited already
		_ = cmd.Wait()
		return nil, fmt.Errorf("record the engine's process: %w", err)
	}
	p := &process{info: info, pidfd: pfd, done: make(chan struct{}), tail: e.tail(offset)}
	go func() { // exits with the child
		p.finish(exitOf(cmd.Wait(), cmd.ProcessState))
	}()
	return p, nil
}

// exitOf describes how a child exited.
func exitOf(err error, st *os.ProcessState) string {
	if st == nil {
		return fmt.Sprintf("exit status unknown: %v", err)
	}
	ws, ok := st.Sys().(syscall.WaitStatus)
	switch {
	case ok && ws.Signaled():
		return fmt.Sprintf("killed by signal %d (%s)", int(ws.Signal()), ws.Signal())
	default:
		return fmt.Sprintf("exited with code %d", st.ExitCode())
	}
}

func (e *Engine) openLog() (*os.File, int64, error) {
	path := filepath.Join(e.Dir, logFile)
	if fi, err := os.Stat(path); err == nil && fi.Size() > maxLog {
		if err := os.Rename(path, path+".1"); err != nil {
			return nil, 0, err
		}
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, 0, fmt.Errorf("open the engine's log: %w", err)
	}
	fi, err := f.Stat()
	if err != nil {
		_ = f.Close() // nothing was written
		return nil, 0, err
	}
	return f, fi.Size(), nil
}

// tail returns a function that reads the last lines that one engine logged.
func (e *Engine) tail(offset int64) func() string {
	return func() string { return tail(filepath.Join(e.Dir, logFile), offset) }
}

// Adopt implements Launcher.
func (e *Engine) Adopt() (Process, string, error) {
	rec, err := e.record()
	if err != nil {
		return nil, "", err
	}
	exit := ""
	if rec != nil {
		p, err := Open(rec.Identity)
		if err == nil {
			return e.watch(rec.Info, p), "", nil
		}
		if !errors.Is(err, ErrGone) {
			return nil, "", err
		}
		exit = describe(rec.PID, "exited while no agent was running", e.tail(rec.LogOffset)())
	}
	// The agent may have died between starting an engine and recording it.
	info, p, err := e.search()
	if err != nil || p == nil {
		return nil, exit, err
	}
	if err := processState.Save(e.Dir, processRecord{Info: info}); err != nil {
		return nil, "", err
	}
	return e.watch(info, p), "", nil
}

func (e *Engine) watch(info Info, pfd *Pidfd) Process {
	p := &process{info: info, pidfd: pfd, done: make(chan struct{}), tail: e.tail(info.LogOffset)}
	go func() { // exits with the process
		if pfd.Wait() == nil {
			p.finish("exited with unknown status, because a previous agent had started it")
		}
	}()
	return p
}

// search scans the process table for an engine that uses this node's configuration file.
func (e *Engine) search() (Info, *Pidfd, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return Info{}, nil, err
	}
	want := strings.Join(e.args(), "\x00") + "\x00"
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		b, err := os.ReadFile(filepath.Join("/proc", entry.Name(), "cmdline"))
		if err != nil {
			continue // exited, or not readable
		}
		binary, args, _ := strings.Cut(string(b), "\x00")
		if args != want {
			continue
		}
		id, err := Identify(pid)
		if err != nil {
			continue
		}
		p, err := Open(id)
		if err != nil {
			continue
		}
		return Info{Identity: id, Binary: binary, StartedAt: time.Now()}, p, nil
	}
	return Info{}, nil, nil
}

// record reads engine-process.json. It returns nil if the file does not exist.
func (e *Engine) record() (*processRecord, error) {
	rec, found, err := processState.Load(e.Dir)
	if !found {
		return nil, err
	}
	return &rec, nil
}

// SaveWanted implements Launcher.
func (e *Engine) SaveWanted(running bool) error { return saveWanted(e.Dir, running) }

// LoadWanted implements Launcher.
func (e *Engine) LoadWanted() (bool, error) { return loadWanted(e.Dir) }

// process implements Process.
type process struct {
	info  Info
	pidfd *Pidfd // nil if the process exited before it could be opened
	tail  func() string
	done  chan struct{} // closed by finish
	exit  string        // set before done is closed
}

func (p *process) finish(how string) {
	how = fmt.Sprintf("%s after %s", how, time.Since(p.info.StartedAt).Round(10*time.Millisecond))
	p.exit = describe(p.info.PID, how, p.tail())
	if p.pidfd != nil {
		_ = p.pidfd.Close() // it was only watched
	}
	close(p.done)
}

func (p *process) Info() Info            { return p.info }
func (p *process) Done() <-chan struct{} { return p.done }
func (p *process) Exit() string          { return p.exit }
func (p *process) Killed() bool          { return p.pidfd != nil && p.pidfd.Killed() }
func (p *process) Signal(sig syscall.Signal) error {
	if p.pidfd == nil {
		return nil
	}
	return p.pidfd.Signal(sig)
}

// Limits of the log excerpt.
const (
	tailBytes = 4096
	tailLines = 8
)

// tail returns the last lines of a log after offset, or "" if it cannot be read.
func tail(path string, offset int64) string {
	f, err := os.Open(path)
	if err != nil {
		return ""
	}
	defer func() { _ = f.Close() }() // read only
	fi, err := f.Stat()
	if err != nil {
		return ""
	}
	whole := true
	if start := fi.Size() - tailBytes; start > offset {
		offset, whole = start, false
	}
	b, err := io.ReadAll(io.NewSectionReader(f, offset, tailBytes))
	if err != nil {
		return ""
	}
	lines := strings.Split(strings.TrimSpace(strings.ToValidUTF8(string(b), "?")), "\n")
	if !whole && len(lines) > 1 {
		lines = lines[1:] // the first line is incomplete
	}
	return strings.Join(lines[max(0, len(lines)-tailLines):], "\n")
}

func describe(pid int, how, log string) string {
	s := fmt.Sprintf("pid %d %s", pid, how)
	if log == "" {
		return s + "; it wrote nothing to its log"
	}
	return s + "; last lines of its log:\n" + log
}
