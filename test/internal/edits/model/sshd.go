// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"bufio"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"
	"google.golang.org/grpc/test/bufconn"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

func keyOf(name string) ed25519.PrivateKey {
	seed := sha256.Sum256([]byte(name))
	return ed25519.NewKeyFromSeed(seed[:])
}

func authorizedLine(key ssh.PublicKey) string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(key)))
}

// PublicKey implements edits.World.
func (w *World) PublicKey() string {
	key, err := ssh.NewPublicKey(keyOf(operator).Public())
	w.must(err)
	return authorizedLine(key)
}

// keysOf returns the keys that the metadata has for a user.
func (m *machine) keysOf(user string) (keys []string) {
	for line := range strings.SplitSeq(m.sshKeys, "\n") {
		if key, ok := strings.CutPrefix(line, user+":"); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

func (m *machine) authorize(c ssh.ConnMetadata, key ssh.PublicKey) (*ssh.Permissions, error) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	if !slices.Contains(m.keysOf(c.User()), authorizedLine(key)) {
		return nil, errors.New("the metadata lacks the key")
	}
	return &ssh.Permissions{}, nil
}

// dial connects to the SSH server at an address. As in a cloud, nothing responds in place of a machine that is down.
func (w *World) dial(ctx context.Context, address string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(address)
	for {
		if conn := w.connect(host); conn != nil {
			return conn, nil
		}
		if !retry.Sleep(ctx, time.Second) {
			return nil, ctx.Err()
		}
	}
}

func (w *World) connect(host string) net.Conn {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.sorted()
	i := slices.IndexFunc(all, func(m *machine) bool {
		routed := m.external == host || (m.address == host && !w.outside)
		return routed && m.up() && !m.lockedOut && m.admits(operator, 22)
	})
	if i < 0 {
		return nil
	}
	l := bufconn.Listen(16 << 10) // both ends of SSH write first, which net.Pipe does not allow
	go all[i].serveSSH(l)         // exits with the connection
	conn, _ := l.Dial()           // the listener is open
	all[i].connections = append(all[i].connections, conn)
	return conn
}

// serveSSH serves one connection. It ignores I/O errors, which mean that the provider or the machine has gone.
func (m *machine) serveSSH(l net.Listener) {
	conn, _ := l.Accept() // it is never closed
	config := &ssh.ServerConfig{NoClientAuth: m.w.cloud == nil, PublicKeyCallback: m.authorize}
	config.KeyExchanges = []string{ssh.KeyExchangeCurve25519} // the cheapest
	config.AddHostKey(m.hostKey)
	_, channels, requests, err := ssh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	go ssh.DiscardRequests(requests)
	for c := range channels {
		go m.serveChannel(c)
	}
}

func (m *machine) serveChannel(c ssh.NewChannel) {
	handler := m.listener(c.ChannelType())
	if handler == nil && c.ChannelType() != "session" {
		_ = c.Reject(ssh.ConnectionFailed, "connection refused")
		return
	}
	channel, requests, err := c.Accept()
	if err != nil {
		return
	}
	defer func() { _ = channel.Close() }()
	if handler == nil {
		m.serveCommand(channel, requests)
		return
	}
	go ssh.DiscardRequests(requests)
	serveRequest(channel, handler)
}

// listener returns the agent for a forwarded socket, and the engine for a forwarded port. It returns nil if that is not running.
func (m *machine) listener(channelType string) http.Handler {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	switch {
	case channelType == "direct-streamlocal@openssh.com" && m.agent != "":
		if m.api == nil {
			m.api = agentapi.Handler(agent{m})
		}
		return m.api
	case channelType == "direct-tcpip" && m.serves():
		return http.HandlerFunc(m.serveEngine)
	}
	return nil
}

func serveRequest(conn io.ReadWriter, handler http.Handler) {
	r, err := http.ReadRequest(bufio.NewReader(conn))
	if err != nil {
		return
	}
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, r)
	response := recorder.Result() // Write closes it
	response.Close = true
	response.ContentLength = int64(recorder.Body.Len())
	out := bufio.NewWriter(conn)
	_ = response.Write(out)
	_ = out.Flush()
}

func (m *machine) serveCommand(channel ssh.Channel, requests <-chan *ssh.Request) {
	r := <-requests
	go ssh.DiscardRequests(requests)
	var exec struct{ Line string }
	if r == nil || r.Type != "exec" || ssh.Unmarshal(r.Payload, &exec) != nil {
		return
	}
	_ = r.Reply(true, nil)
	c := parseCommand(exec.Line)
	if !c.readInput(channel) {
		return
	}
	m.w.change(func() { m.run(c) })
	_, _ = c.out.WriteTo(channel)
	_, _ = channel.SendRequest("exit-status", false, ssh.Marshal(struct{ Status uint32 }{c.status}))
}
