// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Options holds the settings that are not part of logs.yaml.
type Options struct {
	Name    string // of the logger
	Level   hclog.Level
	Stderr  io.Writer
	FS      vfs.FS          // defaults to the operating system's
	Metrics *telemetry.Sink // defaults to a private sink
	// MaxSync is the longest time that one write to a file may take, or 0 for no limit.
	MaxSync time.Duration
	// Fatal is called once, to exit the process, if a write exceeds MaxSync. The other sinks first get up to fatalFlushTimeout
	// to write the reason. It may be nil.
	Fatal func(error)
	// Tolerate, if set, is called when a write exceeds MaxSync. If it returns true, the stall is logged and Fatal is not called.
	Tolerate func() bool
}

const (
	openBound         = 5 * time.Second // a hung disk delays startup by at most this long
	fatalFlushTimeout = 2 * time.Second // for flushing the other sinks before a fatal exit
)

// ErrStalled is wrapped in the error that is passed to Fatal.
var ErrStalled = errors.New("the disk of a log file is stalled")

// Logs are the sinks of a process and the logger that feeds them. Its methods are
// safe for concurrent use.
type Logs struct {
	opts  Options
	log   hclog.InterceptLogger
	fatal sync.Once
	// ctx is canceled at the end of Close, which aborts the sinks' network calls.
	ctx    context.Context // the context of the goroutines that this value owns
	cancel context.CancelFunc

	// change serializes Reload and Close.
	change sync.Mutex
	// mu is read-locked while a line is enqueued, so that no line goes to a replaced sink.
	mu struct {
		sync.RWMutex
		routes
	}
	ending []*sink // replaced sinks that may still be draining; guarded by change
	closed bool    // guarded by change
}

// routes are the sinks of one configuration.
type routes struct {
	stderr *sink // set even if it accepts no log lines
	all    []*sink
	by     map[route][]*sink // the sinks that accept lines
}

// Open starts the sinks. It fails if a file of logs.yaml cannot be opened. An unresponsive disk is not an error: its lines are
// queued.
func Open(c *Config, opts Options) (*Logs, error) {
	if opts.FS == nil {
		opts.FS = vfs.OS{}
	}
	if opts.Metrics == nil {
		opts.Metrics = telemetry.New()
	}
	if opts.Fatal == nil {
		opts.Fatal = func(error) {}
	}
	l := &Logs{opts: opts}
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.log = hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: opts.Name, Level: opts.Level, Output: &lines{l, route{format: Text}}})
	for _, r := range []route{{JSON, false}, {JSON, true}, {Text, true}} {
		l.log.RegisterSink(&adapter{l, r, hclog.NewSinkAdapter(&hclog.LoggerOptions{Level: hclog.Trace, JSONFormat: r.format == JSON, Output: &lines{l, r}})})
	}
	r := l.build(c)
	l.mu.routes = r
	for _, s := range r.all {
		l.start(s, nil)
	}
	bound := time.After(openBound)
	for _, s := range r.all {
		select {
		case err := <-s.opened:
			if err != nil && s.optional == nil {
				_ = l.Close(l.ctx) // nothing was logged yet
				return nil, &problem.Cause{What: "the log cannot be written", Why: fmt.Sprintf("sinks.%s: %v", s.Name, err),
					Next: "Set file-defaults.dir to a directory that this user can write to.", Field: "sinks." + s.Name}
			}
		case <-bound:
			return l, nil
		}
	}
	return l, nil
}

// build creates the sinks of a configuration.
func (l *Logs) build(c *Config) routes {
	r := routes{by: map[route][]*sink{}}
	add := func(s Sink, out output, attempts int) *sink {
		n := newSink(s, out, attempts, l.opts.Metrics)
		n.failed = func(s *sink, err error) { l.log.Error("a log sink is failing", "sink", s.Name, "error", err) }
		r.all = append(r.all, n)
		if s.Filter < hclog.Off {
			to := route{cmp.Or(s.Format, Text), s.AuditOnly}
			r.by[to] = append(r.by[to], n)
		}
		return n
	}
	r.stderr = add(c.Stderr, &streamOutput{w: l.opts.Stderr}, fileAttempts)
	r.stderr.key = c.Stderr.Name
	for _, f := range c.Files {
		if f.Filter >= hclog.Off {
			continue // do not even create its file
		}
		s := add(f.Sink, newFileOutput(l.opts.FS, f), fileAttempts)
		s.key, s.limit, s.stalled = f.path(), l.opts.MaxSync, l.stalled
		if f.consul != nil { // log_file never stops a node, because it may be a pipe with a slow reader
			s.optional = &api.Problem{
				Kind: string(health.Other),
				What: "log_file " + s.key + " cannot be written",
				Next: "Set log_file to a path that the engine's user can write to, or free up space there",
			}
			s.limit = 0
		}
	}
	for _, s := range c.Syslog {
		added := add(s.Sink, newSyslogOutput(s), serverAttempts)
		if s.program != "" {
			added.optional = &api.Problem{
				Kind: string(health.KeyIgnored), // advisory, because the node serves without it
				What: "syslog at " + s.Address + " cannot be reached",
				Next: "Start the syslog daemon, or remove enable_syslog",
			}
		}
	}
	for _, h := range c.HTTP {
		add(h.Sink, newHTTPOutput(h), serverAttempts)
	}
	for _, f := range c.Fluent {
		add(f.Sink, newFluentOutput(f), serverAttempts)
	}
	return r
}

func (l *Logs) start(s *sink, after []<-chan struct{}) {
	go s.run(l.ctx, after) // exits after the sink is closed
}

// Logger returns the logger that feeds all sinks.
func (l *Logs) Logger() hclog.Logger { return l.log }

// Stderr returns a writer for raw output to standard error. The output is queued after earlier log lines, and writes
// never block.
func (l *Logs) Stderr() io.Writer { return stderr{l} }

// Capture permanently redirects the standard library's logger and hclog's default logger, which would otherwise write
// directly to standard error.
func (l *Logs) Capture() {
	log.SetFlags(0)
	log.SetOutput(l.log.StandardWriter(&hclog.StandardLoggerOptions{InferLevels: true}))
	hclog.SetDefault(l.log)
}

// Reload switches to the sinks of c. The previous sinks drain their queues and exit. A new sink with the same
// destination as a previous one starts writing only after that sink has exited.
func (l *Logs) Reload(c *Config) {
	l.change.Lock()
	defer l.change.Unlock()
	if l.closed {
		return
	}
	r := l.build(c)
	l.mu.Lock()
	old := l.mu.routes
	l.mu.routes = r
	l.mu.Unlock()
	l.ending = slices.DeleteFunc(append(l.ending, old.all...), (*sink).ended)
	for _, s := range r.all {
		var after []<-chan struct{}
		for _, o := range l.ending {
			if s.key != "" && s.key == o.key {
				after = append(after, o.done)
			}
		}
		l.start(s, after)
	}
	for _, s := range old.all {
		s.close()
	}
}

// Reopen makes the sinks reopen their files by name before the next write.
func (l *Logs) Reopen() {
	for _, s := range l.routes().all {
		s.reopen()
	}
}

func (l *Logs) routes() routes {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.mu.routes
}

// Flush waits until all previously logged lines have been written or dropped.
func (l *Logs) Flush(ctx context.Context) error { return flush(ctx, l.routes().all) }

func flush(ctx context.Context, sinks []*sink) error {
	errs := make([]error, len(sinks))
	var wg sync.WaitGroup
	for i, s := range sinks {
		wg.Go(func() {
			if err := s.flush(ctx); err != nil {
				errs[i] = fmt.Errorf("%s: %w", s.Name, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Close drains the queues and stops the sinks. It abandons sinks that are still blocked when ctx is done. Lines that
// are logged afterwards are dropped.
func (l *Logs) Close(ctx context.Context) error {
	l.change.Lock()
	defer l.change.Unlock()
	defer l.cancel()
	l.closed = true
	all := append(slices.Clone(l.ending), l.routes().all...)
	for _, s := range all {
		s.close()
	}
	var left []string
	for _, s := range all {
		select {
		case <-s.done:
		case <-ctx.Done():
			if !s.ended() {
				left = append(left, s.Name)
			}
		}
	}
	if left != nil {
		return fmt.Errorf("these log sinks did not close: %s: %w", strings.Join(left, ", "), ctx.Err())
	}
	return nil
}

// reportAfter is how long a write to a file or to standard error may take before it is a problem.
const reportAfter = 10 * time.Second

// Problems reports the files, including standard error, in which a write is blocked, and a log_file or enable_syslog that cannot
// be written. It reads memory only.
func (l *Logs) Problems() (found []api.Problem) {
	for _, s := range l.routes().all {
		if err := s.failure.Load(); err != nil && s.optional != nil {
			found = append(found, api.Problem{
				Kind: s.optional.Kind, What: s.optional.What, Why: (*err).Error(),
				Next: s.optional.Next + ". The node keeps serving, and retries with its next log line",
			})
		}
		since := s.busySince.Load()
		if s.key == "" || since == nil || time.Since(*since) < reportAfter {
			continue
		}
		found = append(found, api.Problem{
			Kind: string(health.BootDisk), What: "the log output " + s.key + " does not respond",
			Why:  fmt.Sprintf("a write has been blocked for %v, and the oldest messages are dropped once its buffer is full", time.Since(*since).Round(time.Second)),
			Next: "Check the disk or the process that receives this log. Avoid restarting the node until it responds, because a start needs the boot disk",
		})
	}
	return found
}

// stalled handles a write to a file that has taken longer than MaxSync.
func (l *Logs) stalled(s *sink) {
	if l.opts.Tolerate != nil && l.opts.Tolerate() {
		l.log.Error("the disk of a log file is stalled: continuing without it", "sink", s.Name, "file", s.key, "limit", l.opts.MaxSync)
		return
	}
	l.fatal.Do(func() {
		l.log.Error("the disk of a log file is stalled: exiting", "sink", s.Name, "file", s.key, "limit", l.opts.MaxSync)
		ctx, cancel := context.WithTimeout(context.Background(), fatalFlushTimeout)
		defer cancel()
		others := slices.DeleteFunc(slices.Clone(l.routes().all), func(o *sink) bool { return o == s })
		_ = flush(ctx, others) // best effort
		l.opts.Fatal(fmt.Errorf("%w: %s accepted no write within %v", ErrStalled, s.key, l.opts.MaxSync))
	})
}
