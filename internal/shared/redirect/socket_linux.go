// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// The messages of sock_diag(7):
//
//	request   family | protocol | extensions | padding | states (4) | id (48)
//	response  family | state | timer | retransmits | id (48) | expires (4) | unread (4) | unacknowledged (4) | uid (4) | inode (4) | attributes
//	id        local port (2) | remote port (2) | local address (16) | remote address (16) | interface (4) | cookie (8)
const (
	diagResponseSize = 72
	// diagInfo is the attribute with the struct tcp_info.
	diagInfo = 2
	// diagStates selects listeners, and the connections on which a request can still arrive.
	diagStates = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_RECV | 1<<unix.BPF_TCP_LISTEN
)

func diagRequest(id socketID) []byte {
	b := []byte{id.family, unix.IPPROTO_TCP, 1 << (diagInfo - 1), 0}
	b = binary.NativeEndian.AppendUint32(b, diagStates)
	return append(b, id.raw[:]...)
}

func parseSocket(b []byte) (s socket, ok bool) {
	if len(b) < diagResponseSize {
		return s, false
	}
	s.id = socketID{family: b[0], raw: [48]byte(b[4:])}
	address := func(ip, port []byte) netip.AddrPort {
		addr := netip.AddrFrom16([16]byte(ip)).Unmap()
		if s.id.family == unix.AF_INET {
			addr = netip.AddrFrom4([4]byte(ip))
		}
		return netip.AddrPortFrom(addr, binary.BigEndian.Uint16(port))
	}
	s.local = address(b[8:], b[4:])
	s.remote = address(b[24:], b[6:])
	s.listening = b[1] == unix.BPF_TCP_LISTEN
	s.queued = binary.NativeEndian.Uint32(b[56:]) + binary.NativeEndian.Uint32(b[60:])
	s.inode = binary.NativeEndian.Uint32(b[68:])

	// The size of the struct depends on the kernel. A connection in its handshake has none, and so appears to be active.
	var info unix.TCPInfo
	padded := make([]byte, unsafe.Sizeof(info))
	copy(padded, attribute(b[diagResponseSize:], diagInfo))
	millis := func(offset uintptr) time.Duration {
		return time.Duration(binary.NativeEndian.Uint32(padded[offset:])) * time.Millisecond
	}
	s.sinceSent = millis(unsafe.Offsetof(info.Last_data_sent))
	s.sinceReceived = millis(unsafe.Offsetof(info.Last_data_recv))
	s.sinceAck = millis(unsafe.Offsetof(info.Last_ack_recv))
	s.sent = binary.NativeEndian.Uint64(padded[unsafe.Offsetof(info.Bytes_acked):])
	s.received = binary.NativeEndian.Uint64(padded[unsafe.Offsetof(info.Bytes_received):])
	return s, true
}

// listSockets returns the listeners and connections of this network namespace.
func listSockets() (all []socket, err error) {
	n, err := dialNetlink(unix.NETLINK_SOCK_DIAG)
	if errors.Is(err, unix.EAFNOSUPPORT) {
		return nil, fmt.Errorf("%w; add AF_NETLINK to RestrictAddressFamilies in the unit", err)
	}
	if err != nil {
		return nil, err
	}
	defer n.close()
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		err := n.request(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_DUMP, diagRequest(socketID{family: family}), func(b []byte) {
			if s, ok := parseSocket(b); ok {
				all = append(all, s)
			}
		})
		if err != nil {
			return nil, fmt.Errorf("list the TCP sockets: %w", err)
		}
	}
	return all, nil
}

// closeSocket resets a connection if may still holds for its current state, which it reads immediately before. It reports
// whether it did. A connection that no longer exists is no error.
func closeSocket(id socketID, may func(socket) bool) (bool, error) {
	n, err := dialNetlink(unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return false, err
	}
	defer n.close()
	request := diagRequest(id)
	closes := false
	err = n.request(unix.SOCK_DIAG_BY_FAMILY, unix.NLM_F_ACK, request, func(b []byte) {
		s, ok := parseSocket(b)
		closes = ok && !s.listening && may(s)
	})
	if err == nil && closes {
		err = n.request(unix.SOCK_DESTROY, unix.NLM_F_ACK, request, func([]byte) {})
	}
	switch {
	case err == nil:
		return closes, nil
	case errors.Is(err, unix.ENOENT), errors.Is(err, unix.ESTALE):
		return false, nil
	case errors.Is(err, unix.EOPNOTSUPP):
		return false, errCannotClose
	}
	return false, fmt.Errorf("close a connection: %w", err)
}
