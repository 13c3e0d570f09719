// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// This file is the fallback for servers that do not push their status: those that have no room for streams, and those of other
// datacenters, which are reached through their public API.

const (
	readyPath = "/_status/ready"
	// pollInterval separates two probes. After a change of health, the interval grows to it from recheckInterval.
	pollInterval = 900 * time.Millisecond
	// detailInterval is how often a client node also reads the raft configuration, and tests the path with large packets.
	detailInterval = 5 * time.Second
	// pollTime is how long a server is polled before it is asked to push again.
	pollTime = time.Minute
)

// poll returns why the server is down, or nil after pollTime.
func (w *watcher) poll() error {
	var detailed time.Time
	interval := retry.Backoff{Min: recheckInterval}
	for end := time.Now().Add(pollTime); time.Now().Before(end); {
		start := time.Now()
		h, err := w.relay.check(w.ctx, w.link.server)
		last := w.snapshot()
		v := verdict{health: h, peers: last.peers}
		switch {
		case err != nil && last.responded.Before(start):
			return err
		case err != nil: // an overloaded server drops connections, and moving all its requests would overload the next one
			v.health = last.health
		case h != last.health || last.suspect || last.pathErr != nil || time.Since(detailed) >= detailInterval:
			detailed = start
			v = w.addDetails(v, &last, start)
		}
		w.report(v)
		if v.health != last.health {
			interval.Reset()
		}
		interval.Max = pollInterval
		if h != ready { // such a probe takes two requests
			interval.Max = 2 * pollInterval
		}
		retry.Sleep(w.ctx, recheckInterval)
		retry.SleepOrWake(w.ctx, interval.Next()-recheckInterval, w.recheck)
		w.stopIfUnused()
		if w.ctx.Err() != nil {
			return w.ctx.Err()
		}
	}
	return nil
}

// addDetails completes the verdict of a probe that was sent at start.
func (w *watcher) addDetails(v verdict, last *link, start time.Time) verdict {
	r := w.relay
	r.mu.Lock()
	permanent := r.mu.permanent
	r.mu.Unlock()
	var peers []string
	if permanent && r.get(w.ctx, last.server, "/v1/status/peers", &peers) == nil {
		v.peers = peers
	}
	if r.Conns == nil || v.health != ready {
		return v
	}
	v.pathErr = last.pathErr
	if time.Since(start) < promptWithin {
		v.pathErr = w.testPath(last)
	}
	if !errors.Is(v.pathErr, errLargePackets) && w.snapshot().responded.After(start) {
		v.pathErr = nil // requests do arrive
	}
	if v.pathErr != nil {
		v.health = notReady
	}
	return v
}

// testPath returns why requests cannot reach a server that responds to probes, or nil.
func (w *watcher) testPath(last *link) error {
	ctx, cancel := context.WithTimeout(w.ctx, probeTimeout)
	defer cancel()
	// Without streams, requests need new connections, which a firewall may block. Those are tested only after a failure,
	// because a burst of handshakes delays them too.
	if !last.suspect && last.pathErr == nil {
		ctx = withPurpose(ctx, forProbe)
	}
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }})
	padded := jsonclient.Client{Transport: w.relay.Transport, Header: http.Header{paddingHeader: {padding}}, MaxBytes: maxKept}
	_, err := padded.Get(ctx, w.relay.probeURL(last.server, readyPath))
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

// check probes a server. The error is why a server is down.
func (r *Relay) check(ctx context.Context, server string) (health, error) {
	switch err := r.get(ctx, server, readyPath, nil); {
	case err == nil:
		return ready, nil
	case !errors.As(err, new(*jsonclient.StatusError)):
		return down, err
	}
	var leader string
	switch err := r.get(ctx, server, "/v1/status/leader", &leader); {
	case err != nil && !errors.As(err, new(*jsonclient.StatusError)):
		return down, err
	case leader == "":
		return leaderless, nil
	}
	return notReady, nil
}

func (r *Relay) probeURL(server, path string) string {
	return cmp.Or(r.Scheme, "http") + "://" + server + path
}

// get sends a request without a token to one server, and decodes the response into out unless that is nil.
func (r *Relay) get(ctx context.Context, server, path string, out any) error {
	ctx, cancel := context.WithTimeout(withPurpose(ctx, forProbe), probeTimeout)
	defer cancel()
	resp, err := jsonclient.Client{Transport: r.Transport, MaxBytes: maxKept}.Get(ctx, r.probeURL(server, path))
	if err != nil {
		return err
	}
	r.observe(server, resp.Header)
	return resp.Decode(out)
}
