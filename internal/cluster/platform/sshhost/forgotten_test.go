// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
)

// forgetful is a connection that closes during a channel request and never responds to it. asked is closed when the
// request arrives, and ended when the connection closes.
type forgetful struct {
	ssh.Conn
	asked, ended chan struct{}
	once         sync.Once
}

func (c *forgetful) OpenChannel(string, []byte) (ssh.Channel, <-chan *ssh.Request, error) {
	close(c.asked)
	select {}
}
func (c *forgetful) Wait() error  { <-c.ended; return errors.New("cut") }
func (c *forgetful) Close() error { c.once.Do(func() { close(c.ended) }); return nil }

func TestForgottenChannel(t *testing.T) {
	t.Parallel()
	for name, ask := range map[string]func(*Host, context.Context) error{
		"a command": func(h *Host, ctx context.Context) error {
			_, err := h.Run(ctx, Command{Args: []string{"true"}})
			return err
		},
		"a forwarded connection": func(h *Host, ctx context.Context) error {
			_, err := h.DialContext(ctx, "tcp", "127.0.0.1:1")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHost(t, Config{Endpoint: Endpoint{Address: "127.0.0.1", User: "root", HostKey: HostKey{Given: []string{"SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"}}}, Repeats: -1})
			ours, theirs := net.Pipe()
			defer func() { _ = theirs.Close() }()
			conn := &forgetful{asked: make(chan struct{}), ended: make(chan struct{})}
			base := watch(ours)
			h.mu.conn = newConnection(base, base, []*ssh.Client{ssh.NewClient(conn, nil, nil)}, Keepalive{Interval: time.Hour, Dead: time.Hour})
			go func() {
				<-conn.asked
				_ = conn.Close()
			}()
			wantError(t, ask(h, within(t)), ErrConnectionLost)
		})
	}
}
