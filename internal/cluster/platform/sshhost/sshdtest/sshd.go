// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package sshdtest runs OpenSSH's server for tests, and provides a TCP relay that injects faults. Both stop when the
// test finishes.
//
// sshd is started once per connection, as by inetd. The test therefore owns the port, need not wait for startup, and
// can count connections.
package sshdtest

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/rsa"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/crypto/ssh"
)

// Key is a key pair.
type Key struct {
	Signer ssh.Signer
	PEM    []byte
	Raw    any
}

// NewKey generates an ed25519 key.
func NewKey(t testing.TB) Key {
	t.Helper()
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	return keyOf(t, private)
}

// NewRSAKey generates an RSA key.
func NewRSAKey(t testing.TB) Key {
	t.Helper()
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	return keyOf(t, private)
}

func keyOf(t testing.TB, private any) Key {
	t.Helper()
	block, err := ssh.MarshalPrivateKey(private, "test")
	if err != nil {
		t.Fatal(err)
	}
	signer, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return Key{Signer: signer, PEM: pem.EncodeToMemory(block), Raw: private}
}

// Line returns the public key in authorized_keys format.
func (k Key) Line() string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(k.Signer.PublicKey())))
}

// Fingerprint returns the key's SHA256 fingerprint.
func (k Key) Fingerprint() string { return ssh.FingerprintSHA256(k.Signer.PublicKey()) }

// Server is one sshd on a port of 127.0.0.1.
type Server struct {
	Dir      string
	Port     int
	User     string
	Key      Key // the authorized client key
	HostKeys []Key
	Accepted atomic.Int32 // connections so far
	logFile  string
	listener net.Listener
	wg       sync.WaitGroup
	mu       struct {
		sync.Mutex
		running map[*exec.Cmd]bool
		closing bool
	}
}

// Options configures a Server.
type Options struct {
	HostKeys []Key    // defaults to one ed25519 key
	Path     string   // PATH for remote commands
	Lines    []string // extra lines for sshd_config
	Port     int
	// Enter is a command prefix under which sshd runs, such as nsenter.
	Enter []string
}

// Setup creates the directory that sshd requires, and is meant for TestMain. The directory is never removed, because
// another run may be using it.
func Setup() {
	if os.Geteuid() == 0 {
		_ = os.Mkdir("/run/sshd", 0o755)
	}
}

// Program returns the path of sshd, or skips the test if it is not installed.
func Program(t testing.TB) string {
	t.Helper()
	for _, path := range []string{"/usr/sbin/sshd", "/usr/local/sbin/sshd"} {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	t.Skip("no sshd: install openssh-server (scripts/deps.sh) to run this")
	return ""
}

// Start starts a server that accepts the user who runs the test.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	program := Program(t)
	me, err := user.Current()
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Dir: t.TempDir(), User: me.Username, Key: NewKey(t), HostKeys: o.HostKeys}
	if s.HostKeys == nil {
		s.HostKeys = []Key{NewKey(t)}
	}
	s.mu.running = map[*exec.Cmd]bool{}
	config := fmt.Sprintf("UsePAM no\nStrictModes no\nPidFile none\nPasswordAuthentication no\nKbdInteractiveAuthentication no\nPermitRootLogin prohibit-password\nAuthorizedKeysFile %s\nLogLevel VERBOSE\n",
		s.Write(t, "authorized_keys", s.Key.Line()+"\n"))
	for i, k := range s.HostKeys {
		config += "HostKey " + s.Write(t, fmt.Sprintf("host_key_%d", i), string(k.PEM)) + "\n"
	}
	// SHLVL=2 keeps bash from reading the user's .bashrc, which it does only in a top-level shell under sshd.
	config += "SetEnv SHLVL=2"
	if o.Path != "" {
		config += " PATH=" + o.Path // sshd uses only the first SetEnv line
	}
	config += "\n"
	config += strings.Join(o.Lines, "\n") + "\n"
	file := s.Write(t, "sshd_config", config)
	if out, err := exec.Command(program, "-t", "-f", file).CombinedOutput(); err != nil {
		t.Fatalf("sshd rejects its configuration: %v: %s", err, out)
	}
	if s.listener, err = net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", o.Port)); err != nil {
		t.Fatal(err)
	}
	s.Port = portOf(s.listener)
	log, err := os.Create(filepath.Join(s.Dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	s.logFile = log.Name()
	command := append(append([]string(nil), o.Enter...), program, "-i", "-e", "-f", file)
	s.wg.Go(func() { s.serve(t, command, log) })
	t.Cleanup(func() {
		_ = s.listener.Close()
		s.mu.Lock()
		s.mu.closing = true
		for cmd := range s.mu.running {
			_ = cmd.Process.Kill()
		}
		s.mu.Unlock()
		s.wg.Wait()
		_ = log.Close()
		if t.Failed() {
			t.Logf("sshd log:\n%s", s.Log())
		}
	})
	return s
}

// Log returns what sshd has logged so far, or nothing if its log cannot be read.
func (s *Server) Log() string {
	text, _ := os.ReadFile(s.logFile)
	return string(text)
}

func (s *Server) serve(t testing.TB, command []string, log *os.File) {
	for {
		conn, err := s.listener.Accept()
		if err != nil {
			return
		}
		s.Accepted.Add(1)
		f, err := fileOf(conn)
		_ = conn.Close() // f is a duplicate of the socket
		if err != nil {
			t.Error(err)
			return
		}
		cmd := exec.Command(command[0], command[1:]...)
		cmd.Stdin, cmd.Stdout, cmd.Stderr = f, f, log
		s.mu.Lock()
		if !s.mu.closing {
			if err := cmd.Start(); err != nil {
				t.Error(err)
			} else {
				s.mu.running[cmd] = true
				s.wg.Go(func() {
					_ = cmd.Wait() // fails when a client disconnects
					s.mu.Lock()
					delete(s.mu.running, cmd)
					s.mu.Unlock()
				})
			}
		}
		s.mu.Unlock()
		_ = f.Close()
	}
}

func portOf(l net.Listener) int {
	address, _ := l.Addr().(*net.TCPAddr) // always true for a TCP listener
	return address.Port
}

func fileOf(conn net.Conn) (*os.File, error) {
	tcp, _ := conn.(*net.TCPConn) // always true for a TCP listener
	return tcp.File()
}

// Write creates a file in the server's directory and returns its path.
func (s *Server) Write(t testing.TB, name, content string) string {
	t.Helper()
	path := filepath.Join(s.Dir, name)
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// Stubs writes shell scripts to a directory, and returns a PATH in which they come first.
func Stubs(t testing.TB, programs map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, script := range programs {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return dir + ":/usr/sbin:/usr/bin:/sbin:/bin"
}
