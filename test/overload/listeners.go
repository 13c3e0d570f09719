// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"cmp"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"net"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/ports"
)

// A listener is a socket of every node in the cluster.
type listener struct {
	ports.Listener
	port int
}

// listeners returns every listener of holdfast engine. Those that the benchmark itself does not use get consecutive ports.
func listeners() (all []listener) {
	byKey := map[string]int{"ports.server": 8300, "ports.http": 8500, "ports.https": 8501}
	for i, l := range ports.Listeners() {
		if l.Protocol == ports.WAN {
			continue
		}
		byKey[l.Key] = cmp.Or(byKey[l.Key], 8600+i)
		all = append(all, listener{l, byKey[l.Key]})
	}
	return all
}

func (l *listener) address(ip string) string { return fmt.Sprint(ip, ":", l.port) }

// enable sets the listener's port in a node's configuration.
func (l *listener) enable(config map[string]any) {
	name, key, _ := strings.Cut(l.Key, ".")
	block, ok := config[name].(map[string]any)
	if !ok {
		block = map[string]any{}
		config[name] = block
	}
	block[key] = l.port
}

// The largest messages lack their end, so that a node has to keep them.
var (
	largestHTTP = "GET /_status/ready HTTP/1.1\r\nHost: localhost\r\n" + largeHeaders[0]
	// largestHello announces a TLS ClientHello of 64 KiB, in records of 16 KiB.
	largestHello = "\x16\x03\x01\x40\x00\x01\x00\xff\xff" + padding[:16<<10-4] + strings.Repeat("\x16\x03\x01\x40\x00"+padding[:16<<10], 3)
	largestDNS   = "\xff\xff" + padding[:60_000]

	// dnsQuery requests the SRV records of the seeded service, and accepts a response of 64 KiB.
	dnsQuery = "\x00\x01\x00\x00\x00\x01\x00\x00\x00\x00\x00\x01" + "\x05" + readName + "\x07service\x06consul\x00\x00\x21\x00\x01" +
		"\x00\x00\x29\xff\xff\x00\x00\x00\x00\x00\x00"
	dnsQueries  = strings.Repeat(string(binary.BigEndian.AppendUint16(nil, uint16(len(dnsQuery))))+dnsQuery, 16)
	httpQueries = strings.Repeat("GET /_status/ready HTTP/1.1\r\nHost: localhost\r\n\r\n", 16)
)

// clientHello returns the first message of a TLS handshake.
var clientHello = sync.OnceValue(func() string {
	client, server := net.Pipe()
	var wg sync.WaitGroup
	wg.Go(func() {
		_ = tls.Client(client, &tls.Config{ServerName: "localhost", MinVersion: tls.VersionTLS13}).Handshake() // fails at Close
	})
	b := make([]byte, 16<<10)
	n, _ := server.Read(b) // a pipe delivers one write at a time, and fails only when it is closed
	_ = server.Close()
	wg.Wait()
	return string(b[:n])
})

// message returns what a connection to the listener sends in a generated load. An unknown protocol gets arbitrary bytes.
func (l *listener) message(load string) request {
	largest, queries := padding[:60_000], padding[:100]
	switch l.Protocol {
	case ports.HTTP, ports.Health:
		largest, queries = largestHTTP, httpQueries
	case ports.HTTPS:
		largest, queries = largestHello, httpQueries
	case ports.Peer, ports.WAN:
		largest, queries = largestHello, clientHello() // nothing else is possible without a node's certificate
	case ports.DNS:
		if largest, queries = largestDNS, dnsQueries; l.Network == "udp" {
			queries = dnsQuery
		}
	}
	switch load {
	case largestRequest:
		return request{head: largest, prompt: len(largest)}
	case unreadResponse:
		return request{head: queries, prompt: len(queries)}
	case slowestSender:
		return request{head: largest, prompt: 1}
	}
	return request{}
}
