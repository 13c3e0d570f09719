// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/socket"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/portlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/tlsgate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/fastpath"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/redirect"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/sockerr"
)

// UnixScheme is the prefix of an address that is the path of a Unix socket.
const UnixScheme = "unix://"

// handshakeWait is how long a TLS handshake may wait for CPU time. With half a CPU, a burst of 3,000 takes more than 10 seconds.
const handshakeWait = 30 * time.Second

// Listeners add listeners to a node's first one of each protocol, or disable those.
type Listeners struct {
	// HTTP, HTTPS and DNS are additional addresses, as host:port. HTTP and HTTPS also accept unix://PATH.
	HTTP, HTTPS, DNS []string
	// NoHTTP and NoHTTPS disable HTTPAddress and HTTPSAddress.
	NoHTTP, NoHTTPS bool
	// TLS, if set, configures the HTTPS listeners in place of the node's Security. Those in HTTPS then work without one.
	TLS *tls.Config
	// Certificate, if set, returns the certificate that TLS currently presents, so that its expiry is reported. It must not block.
	Certificate func() *x509.Certificate
	// Authority is like Certificate, for the CA in its chain that expires first.
	Authority func() *x509.Certificate
	// Gossip is a second host:port of the server port, for nodes that join at Consul's gossip port.
	Gossip string
	// Inherited has the addresses of a Consul agent, which the node opens when Inherit is called.
	Inherited []redirect.Route
	// Plaintext allows listeners without TLS on addresses other than loopback.
	Plaintext bool
	// Socket applies to the Unix sockets.
	Socket SocketPermissions
	// InProcess, if set, also serves the API. It is for clients in the node's own process, and the node closes it.
	InProcess net.Listener
}

// SocketPermissions are the permissions of a Unix socket. Zero values keep those that the process creates it with.
type SocketPermissions struct {
	Mode     fs.FileMode
	UID, GID *int
}

// An apiAddress is where the HTTP API listens.
type apiAddress struct {
	address string
	secured bool
}

func (a apiAddress) error(err error) error {
	if a.secured {
		return listenError("HTTPS API", a.address, "ports.https", err)
	}
	return listenError("HTTP API", a.address, "ports.http", err)
}

func (o *Options) apiAddresses() (all []apiAddress) {
	add := func(first string, disabled bool, more []string, secured bool) {
		if !disabled {
			all = append(all, apiAddress{first, secured})
		}
		for _, address := range more {
			all = append(all, apiAddress{address, secured})
		}
	}
	if o.Security != nil || o.Listeners.TLS != nil {
		add(o.HTTPSAddress, o.Listeners.NoHTTPS || o.Security == nil, o.Listeners.HTTPS, true)
	}
	add(o.HTTPAddress, o.Listeners.NoHTTP, o.Listeners.HTTP, false)
	return all
}

// listenAPI opens all listeners of the HTTP API, and then serves them.
func (f *Frontend) listenAPI(cfg wiring.Config) error {
	addresses := f.opts.apiAddresses()
	var opened []net.Listener
	for _, a := range addresses {
		ln, err := f.opts.listen(a.address)
		if err != nil {
			return a.error(err)
		}
		opened = append(opened, f.accept(ln, a.secured))
	}
	for i, a := range addresses {
		ln, first := opened[i], &f.httpAddr
		if a.secured {
			first = &f.httpsAddr
		}
		unix := strings.HasPrefix(a.address, UnixScheme) // browsers cannot reach it, so any host name is allowed
		if *first == "" && !unix {
			*first = ln.Addr().String()
		}
		f.serveClients(cfg, ln, a.secured || unix)
	}
	f.serveInherited(cfg)
	if ln := f.opts.Listeners.InProcess; ln != nil {
		s := f.newHTTP(cfg, true)
		f.conns.Attach(s, false)
		f.serve(fastpath.New(s, nil), f.sockets.Listen(ln))
	}
	return nil
}

// accept adds the layers of the HTTP API to a listener.
func (f *Frontend) accept(ln net.Listener, secured bool) net.Listener {
	if !secured {
		return f.acceptWith(ln, nil)
	}
	ln = f.acceptWith(ln, f.httpsConfig())
	if learned := f.revocations.learned; learned != nil {
		return heldListener{ln, learned}
	}
	return ln
}

// acceptWith is accept for any configuration of TLS, or for none.
func (f *Frontend) acceptWith(ln net.Listener, secured *tls.Config) net.Listener {
	ln = portlimit.Watch(ln, f.Budget())
	if secured == nil {
		return f.sockets.Listen(ln)
	}
	ln = tlsgate.Listen(ln, tlsgate.Options{Gate: f.admit.Gate(), Ledger: f.Budget(), Timeout: handshakeWait})
	return tls.NewListener(f.sockets.Listen(ln), secured)
}

func (o *Options) listen(address string) (net.Listener, error) {
	if path, ok := strings.CutPrefix(address, UnixScheme); ok {
		return listenUnix(path, o.Listeners.Socket)
	}
	if o.ListenHTTP != nil {
		return o.ListenHTTP(address)
	}
	return net.Listen("tcp", address)
}

// listenUnix replaces a socket that a crashed process left behind, but no other file and no socket that is in use.
func listenUnix(path string, p SocketPermissions) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil {
		if info.Mode().Type() != fs.ModeSocket {
			return nil, errors.New("the file exists and is not a socket")
		}
		conn, err := net.Dial("unix", path)
		if err == nil {
			_ = conn.Close() // Listen reports the address as in use
		} else if errors.Is(err, sockerr.Refused) {
			_ = os.Remove(path) // Listen reports a socket that remains
		}
	}
	ln, err := net.Listen("unix", path)
	if err != nil {
		return nil, err
	}
	id := func(n *int) int {
		if n == nil {
			return -1
		}
		return *n
	}
	if p.UID != nil || p.GID != nil { // Windows refuses even a call that changes nothing
		err = os.Lchown(path, id(p.UID), id(p.GID))
	}
	if err == nil && p.Mode != 0 {
		err = os.Chmod(path, p.Mode)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("setting the permissions of the socket: %w", err), ln.Close())
	}
	return ln, nil
}

func listenError(what, addr, field string, err error) error {
	return fmt.Errorf("listening for %s on %s: %w: is another engine running? Stop it, or choose another %s", what, addr, err, field)
}

// serverPortError is listenError for ServerAddress, which is the gossip port on a client node with Consul's defaults.
func (o *Options) serverPortError(err error) error {
	if o.ServerAddress == o.Listeners.Gossip {
		return listenError("gossip", o.ServerAddress, "ports.serf_lan", err)
	}
	return listenError("server RPC", o.ServerAddress, "ports.server", err)
}

// portChecker returns a function that checks whether listen could open an address. A nil listen is TCP.
func portChecker(listen func(string) (net.Listener, error)) func(string) error {
	if listen == nil {
		return socket.CheckBind
	}
	return func(address string) error {
		ln, err := listen(address)
		if err != nil {
			return err
		}
		return ln.Close()
	}
}

// CheckPorts reports a port that is in use, without accepting connections on it.
func (f *Frontend) CheckPorts() error {
	cfg := &f.opts
	checkHTTP := portChecker(cfg.ListenHTTP)
	checkServer := socket.CheckBind
	if _, tcp := cfg.Network.(peernet.TCP); !tcp {
		checkServer = portChecker(cfg.Network.Listen)
	}
	if err := checkServer(cfg.ServerAddress); err != nil {
		return cfg.serverPortError(err)
	}
	for _, a := range cfg.apiAddresses() {
		if strings.HasPrefix(a.address, UnixScheme) {
			continue
		}
		if err := checkHTTP(a.address); err != nil {
			return a.error(err)
		}
	}
	return nil
}
