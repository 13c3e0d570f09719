// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
)

// serveAgent starts an ssh-agent with the given keys and returns its socket.
func serveAgent(t *testing.T, keys ...testKey) string {
	t.Helper()
	ring := agent.NewKeyring()
	for _, k := range keys {
		if err := ring.Add(agent.AddedKey{PrivateKey: k.Raw}); err != nil {
			t.Fatal(err)
		}
	}
	return listenAsAgent(t, ring)
}

// listenAsAgent serves ring as an ssh-agent and returns its socket.
func listenAsAgent(t *testing.T, ring agent.Agent) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "agent") //nolint:usetesting // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	socket := filepath.Join(dir, "s")
	l, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { _ = agent.ServeAgent(ring, conn); _ = conn.Close() })
		}
	})
	t.Cleanup(func() { _ = l.Close(); wg.Wait(); _ = os.RemoveAll(dir) })
	return socket
}

func protected(t *testing.T, k testKey, passphrase string) []byte {
	t.Helper()
	block, err := ssh.MarshalPrivateKeyWithPassphrase(k.Raw, "test", []byte(passphrase))
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(block)
}

func TestWaysToLogIn(t *testing.T) {
	s := startServer(t, serverOptions{})
	locked := protected(t, s.Key, "open sesame")
	stranger := newKey(t)
	var strangers []testKey // offered on one connection, these make sshd disconnect before the right key
	for range 7 {
		strangers = append(strangers, newKey(t))
	}
	for _, tc := range []struct {
		name  string
		key   Key
		env   map[string]string
		want  error
		words []string
	}{
		{name: "key in the configuration", key: Key{PEM: s.Key.PEM}},
		{name: "key file", key: Key{File: s.Write(t, "id", string(s.Key.PEM))}},
		{name: "key file as Windows saves it", key: Key{File: s.Write(t, "notepad", "\ufeff"+strings.ReplaceAll(string(s.Key.PEM), "\n", "\r\n"))}},
		{name: "key in the configuration, with a byte order mark", key: Key{PEM: []byte("\ufeff" + string(s.Key.PEM))}},
		{name: "environment", env: map[string]string{EnvironmentKey: string(s.Key.PEM)}},
		{name: "agent", key: Key{AgentSocket: serveAgent(t, stranger, s.Key)}},
		{name: "agent with more keys than MaxAuthTries", key: Key{AgentSocket: serveAgent(t, append(strangers, s.Key)...)}},
		{name: "agent of the environment", env: map[string]string{"SSH_AUTH_SOCK": serveAgent(t, s.Key)}},
		{name: "protected key file", key: Key{File: s.Write(t, "locked", string(locked)), Passphrase: "open sesame"}},
		{name: "protected, no passphrase", key: Key{File: s.Write(t, "locked", string(locked))},
			want: ErrPassphrase, words: []string{"locked", "none was given", "ssh-add"}},
		{name: "protected, wrong passphrase", key: Key{PEM: locked, Passphrase: "open"}, want: ErrPassphrase, words: []string{"does not decrypt it"}},
		{name: "no key at all", want: ErrNoKey, words: []string{EnvironmentKey}},
		{name: "no such file", key: Key{File: "/does/not/exist"}, want: ErrNoKey, words: []string{"/does/not/exist"}},
		{name: "not a key", key: Key{PEM: []byte("hello")}, want: ErrNoKey},
		{name: "empty agent", key: Key{AgentSocket: serveAgent(t)}, want: ErrNoKey, words: []string{"holds no key"}},
		{name: "no agent", key: Key{AgentSocket: "/does/not/exist"}, want: ErrNoKey, words: []string{"does not respond"}},
		{name: "wrong key", key: Key{PEM: stranger.PEM}, want: ErrAuth, words: []string{"authorized_keys", "the configured private key"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for k, v := range tc.env {
				t.Setenv(k, v)
			}
			cfg := s.config()
			cfg.Key = tc.key
			h := newHost(t, cfg)
			err := h.Connect(t.Context())
			if tc.want != nil {
				wantError(t, err, tc.want, tc.words...)
				if strings.Contains(err.Error(), "open sesame") || strings.Contains(err.Error(), "PRIVATE KEY") {
					t.Errorf("a secret is in the error: %v", err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if got := output(t, h, "echo $((6*7))"); got != "42" {
				t.Errorf("got %q", got)
			}
		})
	}
}

func TestWrongUser(t *testing.T) {
	s := startServer(t, serverOptions{})
	cfg := s.config()
	cfg.User = "nobody-of-that-name"
	wantError(t, newHost(t, cfg).Connect(t.Context()), ErrAuth, "nobody-of-that-name@127.0.0.1", "Check the user name")
	if n := s.Accepted.Load(); n != 1 {
		t.Errorf("got %d connection attempts, want 1", n)
	}
}

// A booting machine refuses connections at first. The server starts only after the host reports that it is waiting, so
// this test fails without retries.
func TestMachineThatBoots(t *testing.T) {
	sshdPath(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := l.Addr().(*net.TCPAddr).Port
	_ = l.Close()
	host := newKey(t)
	var s *server
	cfg := Config{Endpoint: Endpoint{User: "later", Address: "127.0.0.1", Port: port, HostKey: HostKey{Given: []string{host.Line()}}, Key: Key{PEM: newKey(t).PEM}}}
	cfg.Progress = func(line string) {
		if s == nil {
			if !strings.Contains(line, "waiting for") || !strings.Contains(line, "refused") {
				t.Errorf("got progress %q", line)
			}
			s = startServer(t, serverOptions{HostKeys: []testKey{host}, Port: port})
		}
	}
	// The user does not exist, so ErrAuth proves that the server was reached.
	wantError(t, newHost(t, cfg).Connect(within(t)), ErrAuth)
}

// refusingPort returns a port that refuses connections until the test ends. It is the local port of an
// open connection, so no other test's listener is given it.
func refusingPort(t *testing.T) int {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	conn, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn.LocalAddr().(*net.TCPAddr).Port
}

func TestUnreachable(t *testing.T) {
	port := refusingPort(t)
	cfg := Config{Endpoint: Endpoint{User: "u", Address: "127.0.0.1", Port: port, Key: Key{PEM: newKey(t).PEM},
		HostKey: HostKey{Given: []string{newKey(t).Line()}}}, BootTimeout: -1}
	wantError(t, newHost(t, cfg).Connect(t.Context()), ErrUnreachable, "firewall")

	ctx, cancel := context.WithCancel(t.Context())
	cfg.BootTimeout = 0
	cfg.Progress = func(string) { cancel() } // cancel instead of waiting for two minutes
	wantError(t, newHost(t, cfg).Connect(ctx), context.Canceled)
}

// An attempt times out if the server accepts the connection and sends nothing.
func TestSilentServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	cfg := Config{Endpoint: Endpoint{User: "u", Address: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port, Key: Key{PEM: newKey(t).PEM},
		HostKey: HostKey{Given: []string{newKey(t).Line()}}}, BootTimeout: -1, AttemptTimeout: 100_000_000}
	wantError(t, newHost(t, cfg).Connect(within(t)), ErrUnreachable, "deadline")
}

// watchedAgent records when its keys were last listed.
type watchedAgent struct {
	agent.Agent

	listed atomic.Pointer[time.Time]
}

func (a *watchedAgent) List() ([]*agent.Key, error) {
	now := time.Now()
	a.listed.Store(&now)
	return a.Agent.List()
}

// However long the keys take to load, the machines get the whole timeout.
func TestTimeoutStartsAfterKeysAreLoaded(t *testing.T) {
	key := newKey(t)
	hostKey := HostKey{Given: []string{newKey(t).Line()}}
	jump := Endpoint{User: "u", Address: "127.0.0.2", Key: Key{PEM: key.PEM}, HostKey: hostKey}
	for name, jumps := range map[string][]Endpoint{"direct": nil, "jump host": {jump}} {
		t.Run(name, func(t *testing.T) {
			ring := &watchedAgent{Agent: agent.NewKeyring()}
			if err := ring.Add(agent.AddedKey{PrivateKey: key.Raw}); err != nil {
				t.Fatal(err)
			}
			machine := Endpoint{User: "u", Address: "127.0.0.1", Key: Key{AgentSocket: listenAsAgent(t, ring)}, HostKey: hostKey}
			cfg := Config{Endpoint: machine, Jump: jumps, BootTimeout: -1, AttemptTimeout: time.Hour}
			var deadline time.Time
			cfg.Dial = func(ctx context.Context, _, _ string) (net.Conn, error) {
				deadline, _ = ctx.Deadline()
				return nil, syscall.ECONNREFUSED
			}
			wantError(t, newHost(t, cfg).Connect(t.Context()), ErrUnreachable)

			started := deadline.Add(-cfg.AttemptTimeout)
			if listed := ring.listed.Load(); listed == nil || started.Before(*listed) {
				t.Errorf("the timeout started at %v, but the keys were loaded at %v", started, listed)
			}
		})
	}
}

func TestMayBoot(t *testing.T) {
	on := Endpoint{User: "u", Address: "a", Port: 22}
	refused := &net.OpError{Op: "dial", Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	for _, tc := range []struct {
		err  error
		want bool
	}{
		{&attemptError{at: stepReach, on: on, err: refused}, true},
		{&attemptError{at: stepReach, on: on, err: context.DeadlineExceeded}, true},
		{&attemptError{at: stepReach, on: on, err: &ssh.OpenChannelError{Reason: ssh.ConnectionFailed}}, true},
		{&attemptError{at: stepReach, on: on, err: &ssh.OpenChannelError{Reason: ssh.Prohibited}}, false},
		{&attemptError{at: stepReach, on: on, err: &net.DNSError{IsNotFound: true}}, false},
		{&attemptError{at: stepReach, on: on, err: errors.New("something else")}, false},
		{&attemptError{at: stepHello, on: on, err: &net.OpError{Op: "read", Err: syscall.ECONNRESET}}, true},
		{&attemptError{at: stepKey, on: on, err: &HostKeyError{}}, false},
		{&attemptError{at: stepLogin, on: on, err: fmt.Errorf("%w: no", ErrAuth)}, false},
		{refused, false},
	} {
		if got := mayBeBooting(tc.err); got != tc.want {
			t.Errorf("%v: got %v", tc.err, got)
		}
	}
}

func TestJump(t *testing.T) {
	first, second, machine := startServer(t, serverOptions{}), startServer(t, serverOptions{}), startServer(t, serverOptions{})
	cfg := machine.config()
	cfg.Jump = []Endpoint{first.endpoint(), second.endpoint()}
	h := newHost(t, cfg)
	// Each hop is reached through the previous one.
	if got, want := output(t, h, `echo "${SSH_CONNECTION##* }"`), fmt.Sprint(machine.Port); got != want {
		t.Errorf("it is the machine at port %s, want %s", got, want)
	}
	for i, s := range []*server{first, second, machine} {
		if n := s.Accepted.Load(); n != 1 {
			t.Errorf("server %d accepted %d connections, want 1", i, n)
		}
	}

	t.Run("a platform's advice is only for the machine", func(t *testing.T) {
		cfg := cfg
		cfg.LoginAdvice = func(key string) string { return "List " + key + " in an attribute." }
		cfg.Key = Key{PEM: newKey(t).PEM}
		wantError(t, newHost(t, cfg).Connect(t.Context()), ErrAuth, "List the configured private key in an attribute.")
		refusing := first.endpoint()
		refusing.Key = cfg.Key
		cfg.Jump = []Endpoint{refusing}
		wantError(t, newHost(t, cfg).Connect(t.Context()), ErrAuth, "authorized_keys")
	})
	t.Run("its host key is checked", func(t *testing.T) {
		cfg := cfg
		bad := first.endpoint()
		bad.HostKey.Given = []string{newKey(t).Line()}
		cfg.Jump = []Endpoint{bad}
		before := machine.Accepted.Load()
		wantError(t, newHost(t, cfg).Connect(t.Context()), ErrHostKey, first.HostKeys[0].Fingerprint())
		if machine.Accepted.Load() != before {
			t.Error("the machine was reached despite the jump host's wrong key")
		}
	})
	t.Run("the machine's host key is checked behind it", func(t *testing.T) {
		cfg := cfg
		cfg.HostKey.Given = []string{newKey(t).Line()}
		wantError(t, newHost(t, cfg).Connect(t.Context()), ErrHostKey, machine.HostKeys[0].Fingerprint())
	})
	t.Run("Unverified applies only to the machine", func(t *testing.T) {
		cfg := cfg
		cfg.HostKey = HostKey{Unverified: true}
		if err := newHost(t, cfg).Connect(t.Context()); err != nil {
			t.Error(err)
		}
		bad := first.endpoint()
		bad.HostKey.Given = []string{newKey(t).Line()}
		cfg.Jump = []Endpoint{bad}
		wantError(t, newHost(t, cfg).Connect(t.Context()), ErrHostKey)
	})
	t.Run("it cannot reach the machine", func(t *testing.T) {
		cfg := cfg
		cfg.Port = refusingPort(t)
		wantError(t, newHost(t, cfg).Connect(within(t)), ErrUnreachable)
	})
}

func TestConfig(t *testing.T) {
	good := Config{Endpoint: Endpoint{User: "u", Address: "a", HostKey: HostKey{Files: []string{"f"}}}}
	if _, err := New(good); err != nil {
		t.Fatal(err)
	}
	for field, spoil := range map[string]func(*Config){
		"user":             func(c *Config) { c.User = "" },
		"address":          func(c *Config) { c.Address = "a:22/" },
		"port":             func(c *Config) { c.Port = 70000 },
		"host key":         func(c *Config) { c.HostKey = HostKey{} },
		"known_hosts":      func(c *Config) { c.HostKey = HostKey{Record: true} },
		"jump[0].user":     func(c *Config) { c.Jump = []Endpoint{{}} },
		"jump[0].host key": func(c *Config) { c.Jump = []Endpoint{{User: "u", Address: "a"}} },
	} {
		cfg := good
		spoil(&cfg)
		_, err := New(cfg)
		wantError(t, err, ErrConfig, field)
	}
}

func TestClosed(t *testing.T) {
	s := startServer(t, serverOptions{})
	h := newHost(t, s.config())
	if err := h.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := h.Close(); err != nil {
		t.Fatal(err)
	}
	_, err := h.Run(t.Context(), Command{Args: []string{"true"}})
	wantError(t, err, ErrClosed)
}

// Try does not wait for a booting machine.
func TestTry(t *testing.T) {
	s := startServer(t, serverOptions{})
	r := startRelay(t, s.Port)
	r.Down.Store(true)
	var tried atomic.Int32
	r.OnAccept(func() { tried.Add(1) })
	cfg := through(r, s.config())
	cfg.BootTimeout = 0 // two minutes
	h := newHost(t, cfg)
	wantError(t, h.Try(within(t)), ErrUnreachable)
	if n := tried.Load(); n != 1 {
		t.Errorf("got %d connection attempts, want 1", n)
	}
	r.Down.Store(false)
	if err := h.Try(within(t)); err != nil {
		t.Fatal(err)
	}
	if got := output(t, h, "echo well"); got != "well" {
		t.Errorf("got %q", got)
	}
}

// An attempt waits for a slot of Config.Attempts and releases it afterwards.
func TestAttempts(t *testing.T) {
	s := startServer(t, serverOptions{})
	cfg := s.config()
	cfg.Attempts = make(chan struct{}, 1)
	cfg.Attempts <- struct{}{} // held by another host
	h := newHost(t, cfg)
	ctx, cancel := context.WithTimeout(t.Context(), 50_000_000)
	defer cancel()
	wantError(t, h.Connect(ctx), ErrTimeout)
	if n := s.Accepted.Load(); n != 0 {
		t.Errorf("%d attempts were made", n)
	}
	<-cfg.Attempts
	if err := h.Connect(t.Context()); err != nil {
		t.Fatal(err)
	}
	if len(cfg.Attempts) != 0 {
		t.Error("the slot was not released")
	}
}

// agentWithDSA lists a DSA key before its other keys, as OpenSSH's agent may.
type agentWithDSA struct{ agent.Agent }

func (a agentWithDSA) List() ([]*agent.Key, error) {
	keys, err := a.Agent.List()
	dsa := &agent.Key{Format: "ssh-dss", Blob: ssh.Marshal(struct{ Type, P, Q, G, Y string }{"ssh-dss", "p", "q", "g", "y"})}
	return append([]*agent.Key{dsa}, keys...), err
}

func TestUnsupportedKeysOfAnAgentAreSkipped(t *testing.T) {
	ring := agent.NewKeyring()
	socket := listenAsAgent(t, agentWithDSA{ring})
	unusable, err := loadFromAgent(socket)
	if err == nil {
		unusable.close() // the agent's cleanup waits for its connections
	}
	if !errors.Is(err, ErrNoKey) || !strings.Contains(err.Error(), "unsupported types") {
		t.Errorf("with only a DSA key: %v", err)
	}
	if err := ring.Add(agent.AddedKey{PrivateKey: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}); err != nil {
		t.Fatal(err)
	}
	c, err := loadFromAgent(socket)
	if err != nil {
		t.Fatal(err)
	}
	defer c.close()
	if len(c.signers) != 1 || c.signers[0].PublicKey().Type() != ssh.KeyAlgoED25519 {
		t.Errorf("the keys are %v", c.signers)
	}
}
