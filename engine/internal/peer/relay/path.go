// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
	verdict "github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Probes are small, so they still succeed if a link loses large packets. A server therefore counts as ready only if it also
// responds to a padded request.

const (
	// pathInterval is how often that is tested. A failed request or test causes another test with the next probe.
	pathInterval = 5 * time.Second
	// paddingBytes exceeds the usual MTU. It is small because every client node of a cluster sends it.
	paddingBytes = 2 << 10
)

var errLargePackets = errors.New("large packets are lost, although small ones arrive")

// testPath returns why requests cannot reach a server that responds to probes, or nil. last is the previous result.
func (r *Relay) testPath(server string, last probe) error {
	ctx, cancel := context.WithTimeout(r.Context, probeTimeout)
	defer cancel()
	// Without streams, requests need new connections, which a firewall may block. Those are tested only after a failure,
	// because a burst of handshakes delays them too.
	if !last.suspect && last.pathErr == nil {
		ctx = withPurpose(ctx, forProbe)
	}
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	padding := strings.Repeat("X", paddingBytes) // HTTP/2's Huffman code does not shorten this letter
	padded := jsonclient.Client{Transport: r.Transport, Header: http.Header{paddingHeader: {padding}}, MaxBytes: maxKept}
	_, err := padded.Get(ctx, r.probeURL(server, readyPath))
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil && (connected.Load() || errors.Is(last.pathErr, errLargePackets)): // a handshake has large packets too
		return errLargePackets
	case !connected.Load():
		return fmt.Errorf("new connections fail, although an established one works: %w", err)
	}
	return fmt.Errorf("a large request failed, although a small one succeeded: %w", err)
}

// Problems reports the failing links from a client node to its servers.
func (m *Members) Problems() (found []api.Problem) {
	const next = "Check the routes, MTU, firewall rules and certificates between them"
	m.Relay.mu.Lock()
	defer m.Relay.mu.Unlock()
	for _, server := range slices.Sorted(maps.Keys(m.Relay.mu.probes)) {
		if p := m.Relay.mu.probes[server]; p.pathErr != nil && time.Since(p.at) < 2*probeTTL {
			found = append(found, api.Problem{
				What: fmt.Sprintf("the link from node %s to the server at %s fails", m.Node, server), Why: p.pathErr.Error(), Next: next, Failing: !m.Ready(),
			})
		}
	}
	if !m.reached.Load() {
		found = append(found, api.Problem{What: fmt.Sprintf("the links from node %s to all servers fail", m.Node), Why: "no server responds", Next: next, Failing: true})
	}
	for i := range found {
		found[i].Kind = string(verdict.LinkFailed)
	}
	return found
}
