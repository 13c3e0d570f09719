// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"encoding/binary"
	"testing"

	"golang.org/x/sys/unix"
)

func appendAttribute(list []byte, kind uint16, value []byte) []byte {
	list = binary.NativeEndian.AppendUint16(list, uint16(unix.NLA_HDRLEN+len(value)))
	list = binary.NativeEndian.AppendUint16(list, kind)
	list = append(list, value...)
	return append(list, make([]byte, -len(value)&3)...)
}

// No message makes the parsers panic.
func FuzzParse(f *testing.F) {
	addresses := appendAttribute(appendAttribute(nil, attrSource4, []byte{127, 0, 0, 1}), attrDest4, []byte{127, 0, 0, 2})
	ports := appendAttribute(nil, attrProtocol, []byte{unix.IPPROTO_TCP})
	ports = appendAttribute(appendAttribute(ports, attrSourcePort, []byte{1, 0}), attrDestPort, []byte{2, 0})
	direction := appendAttribute(appendAttribute(nil, attrAddresses, addresses), attrPorts, ports)
	f.Add(appendAttribute(appendAttribute([]byte{unix.AF_INET, 0, 0, 0}, attrOriginal, direction), attrReply, direction))
	f.Add(appendAttribute(make([]byte, diagResponseSize), diagInfo, make([]byte, 8)))
	f.Fuzz(func(t *testing.T, message []byte) {
		parseSocket(message)
		parseFlow(message)
	})
}
