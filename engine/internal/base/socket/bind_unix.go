// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build unix

package socket

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
)

// CheckBind returns the error that listening on a TCP address would return, such as "address already in use". It binds
// a socket without listening, so a client that connects meanwhile is refused, not reset.
func CheckBind(address string) error {
	checked := errors.New("checked")
	config := net.ListenConfig{Control: func(network, resolved string, conn syscall.RawConn) error {
		result := checked
		err := conn.Control(func(fd uintptr) {
			if to := sockaddr(network, resolved); to != nil {
				if err := syscall.Bind(int(fd), to); err != nil {
					result = os.NewSyscallError("bind", err)
				}
			}
		})
		return errors.Join(err, result) // any error stops Listen before it listens
	}}
	if _, err := config.Listen(context.Background(), "tcp", address); !errors.Is(err, checked) {
		return err
	}
	return nil
}

// sockaddr returns nil for an address without an IP or with a zone, which is left to the real listener.
func sockaddr(network, address string) syscall.Sockaddr {
	a, err := netip.ParseAddrPort(address)
	switch {
	case err != nil || a.Addr().Zone() != "":
		return nil
	case network == "tcp4":
		return &syscall.SockaddrInet4{Port: int(a.Port()), Addr: a.Addr().As4()}
	}
	return &syscall.SockaddrInet6{Port: int(a.Port()), Addr: a.Addr().As16()}
}
