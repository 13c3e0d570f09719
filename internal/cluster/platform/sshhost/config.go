// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// EnvironmentKey is the environment variable that may hold a private key in PEM form.
const EnvironmentKey = "HOLDFAST_SSH_PRIVATE_KEY"

// Config describes how to connect to a machine.
type Config struct {
	Endpoint
	// Jump lists the jump hosts in connection order. Each has its own user, key and host key.
	Jump []Endpoint
	// Proxy, if set, connects to the first of Jump, or else to the machine.
	Proxy ProxyCommand
	// ProxyEnv, if not nil, returns further environment variables for each run of Proxy. They may hold a credential.
	ProxyEnv func(context.Context) ([]string, error)
	// RouteAdvice, if not empty, replaces the general advice for a machine that cannot be reached.
	RouteAdvice string
	// LoginAdvice, if not nil, replaces the advice to edit authorized_keys if the machine, rather than a jump host, refuses the
	// login. key describes where the private key came from.
	LoginAdvice func(key string) string
	// Dial, if set, replaces the network of the operating system.
	Dial Dialer

	// AttemptTimeout limits one attempt to connect and log in, including all jump hosts. The default is 15 s, or 30 s
	// with a Proxy. It starts once the private keys are loaded.
	AttemptTimeout time.Duration
	// BootTimeout is how long to retry a machine that refuses connections or does not respond, since it may be booting.
	// The default is 2 min. A negative value disables retries.
	BootTimeout time.Duration
	// UserCreatedAtBoot is set if the machine creates its users during boot. Authentication failures are then also retried for
	// BootTimeout.
	UserCreatedAtBoot bool
	Keepalive         Keepalive
	// Attempts, if set, is a semaphore for connection attempts. Hosts behind one jump host share it, because sshd
	// randomly drops connections once ten are unauthenticated (MaxStartups). It is never closed.
	Attempts chan struct{}
	// Tunnels, if set, limits how many of the hosts that share it are connected.
	Tunnels *Tunnels
	// Repeats is how many times an idempotent operation is retried after a lost connection. The default is 2. A
	// negative value disables retries.
	Repeats int

	// Bridge returns a remote command that connects its standard input and output to a Unix socket. It is run as root
	// if the user cannot open the socket. If Bridge is nil, dialling such a socket fails with ErrSocketDenied.
	Bridge func(socket string) []string
	// Forced is set if the server runs a fixed command for this user, which connects to one socket as Bridge would. DialUnix
	// then uses only that command, and Run fails with ErrReadOnly.
	Forced bool
	// Secrets are redacted from all errors.
	Secrets []string
	// Progress, if not nil, receives a line while waiting for the machine and when an upload starts. It may be called
	// concurrently.
	Progress func(string)
}

// Dialer is like net.Dialer.DialContext.
type Dialer func(ctx context.Context, network, address string) (net.Conn, error)

// Endpoint is an SSH server, the user on it, and the keys of both.
type Endpoint struct {
	User string
	// Address is a name or an IP address, without a port.
	Address string
	Port    int // default 22
	Key     Key
	HostKey HostKey
	// Instance is for the placeholders of a ProxyCommand.
	Instance Instance
}

// Key selects the private key. The first field that is set is used. If all are empty, the key comes from
// EnvironmentKey, or else from the agent at SSH_AUTH_SOCK and the default files in ~/.ssh.
type Key struct {
	PEM  []byte
	File string // "~/" is the home directory
	// AgentSocket is the socket of an ssh-agent. All its keys are offered.
	AgentSocket string
	// Passphrase decrypts PEM or File.
	Passphrase string
	// Except lists public keys, as lines of authorized_keys, whose private keys are not used.
	Except []string
}

// HostKey lists the acceptable host keys. The server must present one of them.
type HostKey struct {
	// Given holds known_hosts lines (whose host names are ignored), lines from ssh_host_*_key.pub, or fingerprints
	// ("SHA256:…"). A fingerprint does not include the key type. If the server has several keys and the pinned one is
	// not the type that OpenSSH prefers, write "ssh-rsa SHA256:…".
	Given []string
	// Files are known_hosts files; "~/" is the home directory.
	Files []string
	// Record appends an unknown machine's key to the first of Files, which means trust on first use.
	Record bool
	// Alias, if set, names the machine in Files independently of its address, like OpenSSH's HostKeyAlias. Keys are recorded
	// under it. A key that is listed for the address is still accepted, but does not prevent a new machine's key from being recorded.
	Alias string
	// PinStore, if not nil, receives the accepted key. A key that is pinned in it overrides the keys in Files, but not Given.
	PinStore *PinStore
	// Again, if not nil, fetches a replacement for Given. It is for machines that generate their keys during boot and
	// publish them one by one. While the machine presents an unlisted key, Again is called and the connection is
	// retried, for at most keysBound and BootTimeout. Calls are never concurrent.
	Again func(context.Context) ([]string, error)
	// Unverified accepts any key. The connection must then carry no secret, and its responses must not be trusted.
	Unverified bool
}

// Keepalive configures the detection of an unresponsive machine.
type Keepalive struct {
	// Interval is the time between keepalive requests. The default is 3 s.
	Interval time.Duration
	// Dead is how long the machine may send nothing before the connection is closed. The default is 10 s.
	Dead time.Duration
}

func (c Config) withDefaults() Config {
	if len(c.Proxy) > 0 {
		c.AttemptTimeout = cmp.Or(c.AttemptTimeout, 30*time.Second) // the proxy has to start, and often to authenticate
	}
	c.AttemptTimeout = cmp.Or(c.AttemptTimeout, 15*time.Second)
	c.BootTimeout = cmp.Or(c.BootTimeout, 2*time.Minute)
	c.Keepalive.Interval = cmp.Or(c.Keepalive.Interval, 3*time.Second)
	c.Keepalive.Dead = cmp.Or(c.Keepalive.Dead, 10*time.Second)
	c.Repeats = cmp.Or(c.Repeats, 2)
	c.Port = cmp.Or(c.Port, 22)
	jump := make([]Endpoint, len(c.Jump))
	for i, e := range c.Jump {
		e.Port = cmp.Or(e.Port, 22)
		jump[i] = e
	}
	c.Jump = jump
	if c.Progress == nil {
		c.Progress = func(string) {}
	}
	return c
}

func (c Config) validate() error {
	for i, e := range append([]Endpoint{c.Endpoint}, c.Jump...) {
		where := ""
		if i > 0 {
			where = fmt.Sprintf("jump[%d].", i-1)
		}
		if field, err := e.validate(); err != nil {
			return &problem.Cause{What: "a machine cannot be reached over SSH with this configuration",
				Err: fmt.Errorf("%w: %s%s: %w", ErrConfig, where, field, err), Next: "Correct it; this step changed nothing."}
		}
	}
	if len(c.Proxy) == 0 {
		return nil
	}
	first := c.Endpoint
	if len(c.Jump) > 0 {
		first = c.Jump[0]
	}
	if _, err := c.Proxy.expand(first); err != nil {
		return &problem.Cause{What: "the proxy command cannot be used", Err: fmt.Errorf("%w: %w", ErrConfig, err),
			Next: "Correct the command, or configure a separate provider for these machines. This step changed nothing."}
	}
	return nil
}

var (
	errEmpty      = errors.New("it is empty")
	errCharacters = errors.New("it contains invalid characters")
	errPort       = errors.New("it is not a port from 1 to 65535")
	errUnpinned   = errors.New("no host key is configured: specify the key, its fingerprint, or a known_hosts file")
	errRecord     = errors.New("recording the host key on first use requires a known_hosts file")
)

// validate returns the name and error of the first invalid field.
func (e Endpoint) validate() (string, error) {
	switch {
	case e.User == "":
		return "user", errEmpty
	case strings.ContainsAny(e.User, " \t\r\n\x00"):
		return "user", fmt.Errorf("%q: %w", e.User, errCharacters)
	case e.Address == "":
		return "address", errEmpty
	case strings.ContainsAny(e.Address, " \t\r\n\x00/@[]"):
		return "address", fmt.Errorf("%q: %w", e.Address, errCharacters)
	case e.Port < 1 || e.Port > 65535:
		return "port", fmt.Errorf("%d: %w", e.Port, errPort)
	case e.HostKey.Record && len(e.HostKey.Files) == 0:
		return "host key", errRecord
	case len(e.HostKey.Given) == 0 && len(e.HostKey.Files) == 0 && !e.HostKey.Unverified:
		return "host key", errUnpinned
	}
	for _, line := range e.HostKey.Given {
		if _, err := parsePin(line); err != nil {
			return "host key", err
		}
	}
	return "", nil
}

// target returns the host and port to dial.
func (e Endpoint) target() string { return net.JoinHostPort(e.Address, strconv.Itoa(e.Port)) }

// name returns user@host:port, for messages.
func (e Endpoint) name() string { return e.User + "@" + e.target() }
