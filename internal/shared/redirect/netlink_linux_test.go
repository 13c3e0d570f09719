// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"testing"

	"golang.org/x/sys/unix"
)

// No message makes the parsers panic, or yields a key without a direction, which would delete every flow.
func FuzzParse(f *testing.F) {
	addresses := appendAttribute(appendAttribute(nil, attrSource4, []byte{127, 0, 0, 1}), attrDest4, []byte{127, 0, 0, 2})
	ports := appendAttribute(nil, attrProtocol, []byte{unix.IPPROTO_UDP})
	ports = appendAttribute(appendAttribute(ports, attrSourcePort, []byte{1, 0}), attrDestPort, []byte{2, 0})
	direction := appendAttribute(appendAttribute(nil, attrAddresses, addresses), attrPorts, ports)
	f.Add(appendAttribute(appendAttribute([]byte{unix.AF_INET, 0, 0, 0}, attrOriginal, direction), attrReply, direction))
	f.Add(appendAttribute(make([]byte, diagResponseSize), diagInfo, make([]byte, 8)))
	f.Fuzz(func(t *testing.T, message []byte) {
		parseSocket(message)
		parsed, ok := parseFlow(message)
		if !ok {
			return
		}
		if from, to := parseDirection(attribute(parsed.key[flowHeaderSize:], attrOriginal)); from != parsed.from || to != parsed.to {
			t.Errorf("the key of %+v names %s and %s", parsed, from, to)
		}
	})
}
