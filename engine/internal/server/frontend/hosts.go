// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"bufio"
	"bytes"
	"io"
	"net/netip"
	"os"
	"strings"
)

// loopbackNames returns the names that /etc/hosts maps to loopback addresses, or nil if the file is unreadable. A web
// page cannot rebind these names, so they are safe to accept in the Host header.
func loopbackNames() []string {
	b, err := os.ReadFile("/etc/hosts")
	if err != nil {
		return nil
	}
	return parseLoopbackNames(bytes.NewReader(b))
}

func parseLoopbackNames(hosts io.Reader) (names []string) {
	for lines := bufio.NewScanner(hosts); lines.Scan(); {
		line, _, _ := strings.Cut(lines.Text(), "#")
		words := strings.Fields(line)
		if len(words) < 2 {
			continue
		}
		if ip, err := netip.ParseAddr(words[0]); err == nil && ip.IsLoopback() {
			names = append(names, words[1:]...)
		}
	}
	return names
}
