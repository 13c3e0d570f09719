// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/observer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// bridgeReady is the line that the script prints just before it executes the bridge.
const bridgeReady = observer.BridgeReady

// bridgeConn connects to a Unix socket through the standard input and output of a command that runs as root. It is
// needed because sshd opens forwarded sockets with the user's permissions, and the agent's socket is restricted to
// root. Opening that socket to a group would give every member control of the machine.
type bridgeConn struct {
	socket  string
	session *ssh.Session
	in      io.WriteCloser
	out     *bufio.Reader
	release func()
	once    sync.Once
}

// bridge runs Config.Bridge for a socket.
func (h *Host) bridge(ctx context.Context, socket string) (net.Conn, error) {
	ctx, cancel := h.bound(ctx)
	defer cancel()
	return h.dialHeld(ctx, func(c *connection) (net.Conn, error) {
		sudo, err := h.needsSudo(ctx, c)
		if err != nil {
			return nil, err
		}
		select {
		case h.sessions <- struct{}{}:
		case <-ctx.Done():
			return nil, ended(ctx)
		}
		conn, err := h.openBridge(ctx, c, socket, sudo)
		if err != nil {
			<-h.sessions
			return nil, err
		}
		return conn, nil
	})
}

func (h *Host) openBridge(ctx context.Context, c *connection, socket string, sudo bool) (_ net.Conn, err error) {
	cmd := Command{What: "the bridge to " + socket, Env: map[string]string{"SOCKET": socket},
		Script: `[ -S "$SOCKET" ] || exit 3; echo; echo '` + bridgeReady + `'; exec`}
	for _, a := range h.cfg.Bridge(socket) {
		cmd.Script += " " + shell.ScriptWord(a)
	}
	line, _, err := cmd.commandLine(sudo)
	if err != nil {
		return nil, err
	}
	r := &running{cmd: cmd, conn: c, redact: h.redact}
	session, err := r.open(ctx)
	if isRefusal(err) {
		return nil, r.failed(err)
	}
	if err != nil {
		return nil, cmpError(ctxError(ctx, cmd), r.failed(err))
	}
	// Cancelling ctx kills the session only until the bridge is open.
	stop := context.AfterFunc(ctx, func() { kill(session) })
	defer func() {
		stop()
		if err != nil {
			kill(session)
			err = cmpError(ctxError(ctx, cmd), err)
		}
	}()
	said := &tail{limit: errorTail + h.redact.longest}
	session.Stderr = said
	in, err := session.StdinPipe()
	if err != nil {
		return nil, r.failed(err)
	}
	out, err := session.StdoutPipe()
	if err != nil {
		return nil, r.failed(err)
	}
	if err := session.Start(line); err != nil {
		return nil, r.failed(err)
	}
	conn := &bridgeConn{socket: socket, session: session, in: in, out: bufio.NewReader(out), release: func() { <-h.sessions }}
	for {
		text, err := conn.out.ReadString('\n')
		if strings.TrimSpace(text) == bridgeReady {
			return conn, nil
		}
		if err != nil {
			return nil, h.noBridge(socket, r, said, session.Wait())
		}
	}
}

// noBridge returns the error for a bridge command that exited with err before it was ready.
func (h *Host) noBridge(socket string, r *running, said *tail, err error) error {
	exit, ok := errors.AsType[*ssh.ExitError](err)
	if !ok {
		return r.failed(cmpError(err, io.ErrUnexpectedEOF)) // no exit status: the connection broke
	}
	e := &problem.Cause{What: socket + " of " + h.cfg.Address + " cannot be reached"}
	if exit.ExitStatus() == 3 {
		e.Err, e.Next = ErrNoSocket, "Check that the holdfast agent runs there."
		return e
	}
	e.Err = &ExitError{What: r.cmd.name(), Code: exit.ExitStatus(), Signal: exit.Signal(), Tail: r.readable(said)}
	e.Next = "Check that the bridge's program is installed there."
	return e
}

// ctxError returns ctx's error as a failure of cmd, or nil if ctx is not done.
func ctxError(ctx context.Context, cmd Command) error {
	if ctx.Err() == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", cmd.name(), ended(ctx))
}

// cmpError returns the first non-nil error.
func cmpError(err, otherwise error) error {
	if err == nil {
		return otherwise
	}
	return err
}

func (b *bridgeConn) Read(p []byte) (int, error)  { return b.out.Read(p) }
func (b *bridgeConn) Write(p []byte) (int, error) { return b.in.Write(p) }

// CloseWrite sends EOF to the bridge.
func (b *bridgeConn) CloseWrite() error { return b.in.Close() }

// Close closes the bridge's input and its session.
func (b *bridgeConn) Close() error {
	err := net.ErrClosed
	b.once.Do(func() {
		_ = b.in.Close()
		err = b.session.Close()
		if errors.Is(err, io.EOF) {
			err = nil // already closed
		}
		b.release()
	})
	return err
}

func (b *bridgeConn) LocalAddr() net.Addr  { return &net.UnixAddr{Net: "unix"} }
func (b *bridgeConn) RemoteAddr() net.Addr { return &net.UnixAddr{Net: "unix", Name: b.socket} }

var errDeadline = errors.New("a bridged connection does not support deadlines")

func (b *bridgeConn) SetDeadline(time.Time) error      { return errDeadline }
func (b *bridgeConn) SetReadDeadline(time.Time) error  { return errDeadline }
func (b *bridgeConn) SetWriteDeadline(time.Time) error { return errDeadline }
