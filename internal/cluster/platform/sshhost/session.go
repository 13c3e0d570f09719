// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// running is the state of a running command.
type running struct {
	cmd    Command
	conn   *connection
	redact *redactor
}

// do runs the command until it exits or is killed. It calls release once the command's session is closed.
func (r *running) do(ctx context.Context, line, head string, release func()) (Result, error) {
	session, err := r.open(ctx)
	if err != nil {
		release()
		return Result{}, r.failed(err)
	}
	limit := cmp.Or(r.cmd.OutputLimit, defaultOutput)
	// Keep extra bytes, because redaction drops a possibly partial secret from the start of a tail.
	stdout, stderr := &tail{limit: limit + r.redact.longest}, &tail{limit: limit + r.redact.longest}
	told := &lines{Writer: stdout, redact: r.redact}
	told.mu.tell = r.cmd.Line
	defer told.shut()
	session.Stdout, session.Stderr = told, stderr
	stdin, err := session.StdinPipe()
	if err == nil {
		err = session.Start(line)
	}
	if err != nil {
		_ = session.Close() // err takes precedence
		release()
		return Result{}, r.failed(err)
	}
	stdinGuard := &stdinGuard{}
	stdinGuard.mu.in = r.cmd.Stdin
	// Buffered, so that the goroutine below never blocks.
	over := make(chan error, 1)
	// Both goroutines exit with the command, or at the latest when the connection closes.
	go func() { r.feed(stdin, session, stdinGuard, head) }()
	go func() {
		err := session.Wait()
		_ = session.Close() // unblocks feed if the command left input unread
		release()
		over <- err
	}()
	select {
	case err = <-over:
	case <-ctx.Done():
		kill(session)
		err = errKilled
	}
	reading := stdinGuard.shut()
	result := Result{}
	var cut1, cut2 bool
	result.Stdout, cut1 = last(stdout, limit)
	result.Stderr, cut2 = last(stderr, limit)
	result.Cut = cut1 || cut2
	exit, exited := errors.AsType[*ssh.ExitError](err)
	switch {
	case reading != nil:
		return result, fmt.Errorf("%s: its standard input cannot be read: %w", r.cmd.name(), reading)
	case err == nil:
		return result, nil
	case !exited:
		return result, r.failed(err)
	}
	out := stderr
	if b, _ := stderr.bytes(); len(strings.TrimSpace(string(b))) == 0 {
		out = stdout
	}
	return result, &ExitError{What: r.cmd.name(), Code: exit.ExitStatus(), Signal: exit.Signal(), Tail: r.readable(out)}
}

// errKilled means that the command was abandoned because its context was cancelled.
var errKilled = errors.New("it was terminated")

// sessionBound is how long a refused session is retried on a connection that has had a session.
const sessionBound = 30 * time.Second

// open opens a session, retrying refusals. sshd counts a closed session until its process has exited, and its
// MaxSessions may be below maxSessions. A refusal is final after sessionBound, or after a few attempts if the server has
// granted no session on this connection. If ctx is done first, the error still includes the refusal.
func (r *running) open(ctx context.Context) (*ssh.Session, error) {
	began, pause := time.Now(), 10*time.Millisecond
	s, err := r.ask(ctx)
	for try := 1; isRefusal(err); try++ {
		neverGranted := !r.conn.hadSession.Load()
		if neverGranted && try >= 6 || time.Since(began) > sessionBound {
			break
		}
		refusal := err
		if retry.Sleep(ctx, pause) {
			s, err = r.ask(ctx)
		}
		if err != nil && ctx.Err() != nil {
			return nil, fmt.Errorf("%w: %w", refusal, ended(ctx))
		}
		pause = min(2*pause, time.Second)
	}
	return s, err
}

// isRefusal reports whether the server has refused to open a session.
func isRefusal(err error) bool { return errors.As(err, new(*ssh.OpenChannelError)) }

// ask makes one attempt to open a session.
func (r *running) ask(ctx context.Context) (*ssh.Session, error) {
	type opened struct {
		session *ssh.Session
		err     error
	}
	// Buffered, so that the goroutine below never blocks.
	done := make(chan opened, 1)
	go func() { // exits on the response or when the connection closes, except in the race described at connection.while
		s, err := r.conn.client.NewSession()
		if err == nil {
			r.conn.hadSession.Store(true)
		}
		done <- opened{s, err}
		if ctx.Err() != nil && s != nil {
			_ = s.Close() // the caller has stopped waiting
		}
	}()
	select {
	case o := <-done:
		return o.session, o.err
	case <-r.conn.done:
		return nil, errOver
	case <-ctx.Done():
		return nil, errKilled
	}
}

func last(t *tail, limit int) ([]byte, bool) {
	b, cut := t.bytes()
	if over := len(b) - limit; over > 0 {
		return b[over:], true
	}
	return b, cut
}

// readable returns the redacted tail of an output, for an error.
func (r *running) readable(t *tail) string {
	b, cut := t.bytes()
	s := strings.ToValidUTF8(r.redact.cleanTail(string(b), cut), "?")
	if len(s) > errorTail {
		s, cut = s[len(s)-errorTail:], true
		s = strings.ToValidUTF8(s, "")
	}
	if cut {
		return "… " + s
	}
	return s
}

// feed writes the command's standard input. A read error must not look like EOF to the command, so the session is then
// closed without sending EOF. Write errors are ignored: the command has exited without reading everything, and its
// status reports the outcome.
func (r *running) feed(stdin io.WriteCloser, session *ssh.Session, in *stdinGuard, head string) {
	_, err := io.WriteString(stdin, head)
	if err == nil {
		_, _ = io.Copy(stdin, in)
	}
	if in.failed() {
		_ = session.Close()
		return
	}
	_ = stdin.Close()
}

// stdinGuard reads a command's standard input until it is shut, so that the caller's reader is not used after Run has
// returned.
type stdinGuard struct {
	mu struct {
		sync.Mutex
		in  io.Reader // nil if empty or shut
		err error     // read error other than EOF
	}
}

// Read implements io.Reader.
func (g *stdinGuard) Read(p []byte) (int, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.mu.in == nil {
		return 0, io.EOF
	}
	n, err := g.mu.in.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		g.mu.err = err
	}
	return n, err
}

func (g *stdinGuard) failed() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.err != nil
}

// shut stops further reads and returns any read error.
func (g *stdinGuard) shut() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.in = nil
	return g.mu.err
}

// failed classifies an error from the transport or the server.
func (r *running) failed(err error) error {
	if isRefusal(err) {
		return &problem.Cause{What: "the SSH server allows no more sessions for this login", Err: fmt.Errorf("%s: %w: %w", r.cmd.name(), ErrRefused, err),
			Next: "Set MaxSessions in its sshd_config to 10, the default, and reload it (systemctl reload ssh, or sshd)."}
	}
	if errors.Is(err, errKilled) {
		return err // run adds the cause
	}
	return fmt.Errorf("%s: %w", r.cmd.name(), r.conn.lost(err))
}

// kill terminates a command on a best-effort basis. sshd signals the user's processes, but not those under sudo, and
// none if the user is root. Those see EOF on their input and are subject to their Timeout. kill does not wait, because
// a dead connection could block it.
func kill(s *ssh.Session) {
	go func() { // exits when both messages are sent or the connection closes
		_ = s.Signal(ssh.SIGKILL)
		_ = s.Close()
	}()
}
