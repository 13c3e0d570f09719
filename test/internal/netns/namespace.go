// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package netns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

const (
	threadNamespace = "/proc/thread-self/ns/net"
	device          = "tun0"
	mtu             = 9000
)

// Host is a network namespace with one address.
type Host struct {
	Addr           netip.Addr
	namespace, tun *os.File
}

func newHost(addr netip.Addr) (*Host, error) {
	h := &Host{Addr: addr}
	err := onThread(func() (err error) {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		if h.namespace, err = os.Open(threadNamespace); err != nil {
			return err
		}
		h.tun, err = openTUN(addr)
		return err
	})
	if err != nil {
		h.close()
		return nil, fmt.Errorf("creating a network namespace with a TUN device: %w", err)
	}
	return h, nil
}

func (h *Host) close() { _, _ = h.tun.Close(), h.namespace.Close() } // neither has data to flush

// Do calls f in the host's namespace. Sockets and processes that f creates stay there.
func (h *Host) Do(f func() error) error {
	return onThread(func() error {
		if err := unix.Setns(int(h.namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			return err
		}
		return f()
	})
}

// DialContext connects from the host to an IP address. Connections to the host itself are never delayed or cut.
func (h *Host) DialContext(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = h.Do(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// onThread calls f on a locked thread, and then restores the thread's namespace.
func onThread(f func() error) error {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	original, err := os.Open(threadNamespace)
	if err != nil {
		return err
	}
	defer original.Close()
	err = f()
	if failed := unix.Setns(int(original.Fd()), unix.CLONE_NEWNET); failed != nil {
		runtime.LockOSThread() // no other goroutine may use this thread
		return errors.Join(err, failed)
	}
	return err
}

// openTUN creates and configures the interfaces of the current namespace.
func openTUN(addr netip.Addr) (*os.File, error) {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(socket)
	tun, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	up := func(r *unix.Ifreq) { r.SetUint16(unix.IFF_UP) }
	for _, step := range []struct {
		fd      int
		name    string
		request uint
		set     func(*unix.Ifreq)
	}{
		{tun, device, unix.TUNSETIFF, func(r *unix.Ifreq) { r.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI) }},
		{socket, device, unix.SIOCSIFADDR, func(r *unix.Ifreq) { _ = r.SetInet4Addr(addr.AsSlice()) }},
		{socket, device, unix.SIOCSIFNETMASK, func(r *unix.Ifreq) { _ = r.SetInet4Addr(net.CIDRMask(24, 32)) }},
		{socket, device, unix.SIOCSIFMTU, func(r *unix.Ifreq) { r.SetUint32(mtu) }},
		{socket, device, unix.SIOCSIFFLAGS, up},
		{socket, "lo", unix.SIOCSIFFLAGS, up},
	} {
		r, err := unix.NewIfreq(step.name)
		if err == nil {
			step.set(r)
			err = unix.IoctlIfreq(step.fd, step.request, r)
		}
		if err != nil {
			return nil, errors.Join(err, unix.Close(tun))
		}
	}
	return os.NewFile(uintptr(tun), device), nil
}
