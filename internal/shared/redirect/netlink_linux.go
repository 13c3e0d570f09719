// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"encoding/binary"
	"errors"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// A netlink is a connection to one subsystem of the kernel. It serves one request at a time.
type netlink struct {
	fd     int
	buffer []byte
}

func dialNetlink(protocol int) (*netlink, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, protocol)
	if err != nil {
		return nil, os.NewSyscallError("open a netlink socket", err)
	}
	return &netlink{fd: fd, buffer: make([]byte, 64<<10)}, nil
}

func (n *netlink) close() { _ = unix.Close(n.fd) } // nothing is buffered

// request sends a message, and passes the body of each response to visit, which must not keep it. flags is NLM_F_DUMP or
// NLM_F_ACK, so that the kernel marks the end.
func (n *netlink) request(kind, flags uint16, body []byte, visit func([]byte)) error {
	header := make([]byte, unix.NLMSG_HDRLEN)
	binary.NativeEndian.PutUint32(header, uint32(len(header)+len(body))) // requests are short
	binary.NativeEndian.PutUint16(header[4:], kind)
	binary.NativeEndian.PutUint16(header[6:], flags|unix.NLM_F_REQUEST)
	if err := unix.Sendto(n.fd, slices.Concat(header, body), 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	for {
		size, err := unix.Read(n.fd, n.buffer)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return err
		}
		messages, err := syscall.ParseNetlinkMessage(n.buffer[:size])
		if err != nil {
			return err
		}
		for _, m := range messages {
			if m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR {
				return errorOf(m.Data)
			}
			visit(m.Data)
		}
	}
}

// errorOf decodes the negated error number with which the last response starts.
func errorOf(body []byte) error {
	if len(body) < 4 || binary.NativeEndian.Uint32(body) == 0 {
		return nil
	}
	return unix.Errno(-binary.NativeEndian.Uint32(body))
}

// attribute returns the value of the first attribute of a kind in a list, or nil. Each is
//
//	length (2 bytes, with this header) | kind (2 bytes) | value | padding to 4 bytes
func attribute(list []byte, kind uint16) []byte {
	for len(list) >= unix.NLA_HDRLEN {
		length := int(binary.NativeEndian.Uint16(list))
		if length < unix.NLA_HDRLEN || length > len(list) {
			return nil
		}
		if binary.NativeEndian.Uint16(list[2:])&^(unix.NLA_F_NESTED|unix.NLA_F_NET_BYTEORDER) == kind {
			return list[unix.NLA_HDRLEN:length]
		}
		list = list[min(len(list), (length+3)&^3):]
	}
	return nil
}
