// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

const (
	reconnectPoll = 20 * time.Millisecond
	// A failed follower is dialed every minRedial while its port is closed, which costs almost nothing. After any other error
	// the interval doubles up to maxRedial, which is also the timeout of an attempt.
	minRedial = 50 * time.Millisecond
	maxRedial = time.Second
	// closedPause is how long a closed transport takes to fail an append or a snapshot.
	closedPause = 10 * time.Millisecond
)

// awaitFollower withholds a failed append from raft until the follower accepts a connection or acknowledges a heartbeat.
// Raft doubles its backoff with each failure, up to 10 s, and does not cut it short when the follower returns.
func (t *Transport) awaitFollower(id raft.ServerID, addr raft.ServerAddress, req *raft.AppendEntriesRequest) {
	if isHeartbeat(req) || t.replicates == nil {
		return
	}
	tick := time.NewTicker(reconnectPoll)
	defer tick.Stop()
	failed := time.Now()
	for dialed, pause := failed, minRedial; t.replicates(id, req.Term) && t.lease.ackOf(id).Sent.Before(failed); {
		if t.HasGivenUp(req.Term) {
			return
		}
		if t.dial != nil && time.Since(dialed) >= pause {
			dialed = time.Now()
			switch err := t.redial(peernet.Peer{ID: string(id), Addr: string(addr)}); {
			case err == nil:
				return
			case errors.Is(err, syscall.ECONNREFUSED):
				pause = minRedial
			default:
				pause = min(2*pause, maxRedial)
			}
		}
		select {
		case <-tick.C:
		case <-t.ctx.Done():
			return
		}
	}
}

// despiteRestart repeats a request of an election that fails promptly. The idle connections to a server that has restarted are
// broken, and each fails one request.
func (t *Transport) despiteRestart(request func() error) error {
	start := time.Now()
	err := request()
	for retries := raftPool; err != nil && retries > 0 && time.Since(start) < t.leaseTime; retries-- {
		err = request()
	}
	return err
}

// pauseIfClosed replaces the backoff that raft skips during its shutdown. A leadership transfer that is still pending would
// otherwise retry in a busy loop, and log every failure, until the transfer times out.
func (t *Transport) pauseIfClosed() {
	if t.ctx.Err() != nil {
		time.Sleep(closedPause)
	}
}

// redial opens the connection for the next append.
func (t *Transport) redial(to peernet.Peer) error {
	ctx, cancel := context.WithCancel(t.ctx)
	defer cancel()
	defer time.AfterFunc(maxRedial, cancel).Stop() // a deadline would not end the handshake with a frozen follower
	c, err := t.connect(ctx, to)
	if err == nil {
		t.appends.keep(to, c)
	}
	return err
}
