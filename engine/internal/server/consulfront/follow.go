// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/jsonclient"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const (
	// maxMoveBytes limits the response that has the move.
	maxMoveBytes = 64 << 10
	// contactInterval is the pause between two checks of the contact with the servers.
	contactInterval = time.Second
	// absenceLimit is how long the node may be without a server before it considers that it has missed the switch.
	absenceLimit = 5 * time.Second
)

var phases = []migrateproto.Phase{
	migrateproto.NoMove, migrateproto.Preparing, migrateproto.Switching, migrateproto.Switched, migrateproto.Returning, migrateproto.Finalized,
}

// follow keeps the move current until ctx is canceled.
func (f *Front) follow(ctx context.Context) {
	pauses := retry.Backoff{Min: 50 * time.Millisecond, Max: time.Second}
	for ctx.Err() == nil {
		started := time.Now()
		move, err := f.readMove(ctx)
		if err != nil {
			f.log.Debug("cannot read the phase of the move", "error", err)
			f.stopFollowing()
			pauses.Wait(ctx)
			continue
		}
		if f.learn(move) || time.Since(started) >= pauses.Max {
			pauses.Reset()
			continue
		}
		pauses.Wait(ctx) // a server that drains does not wait
	}
}

// readMove waits for the next move. After a loss of contact it does not wait, because the response shows that nothing was missed.
func (f *Front) readMove(ctx context.Context) (move migrateproto.Move, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	url := "http://cluster" + migrateproto.MovePath
	f.mu.Lock()
	if f.mu.following {
		url += fmt.Sprintf("?index=%d&wait=%s", f.mu.move.Revision, migrateproto.MoveWait)
	}
	f.mu.poll = cancel
	f.mu.Unlock()
	err = jsonclient.Client{Transport: f.cfg.Servers, MaxBytes: maxMoveBytes}.Read(ctx, url, &move)
	if err == nil && !slices.Contains(phases, move.Phase) {
		err = fmt.Errorf("this binary does not support the phase %.40q", move.Phase)
	}
	return move, err
}

// learn records a server's response, and reports whether it has changed anything.
func (f *Front) learn(move migrateproto.Move) (news bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	news = !f.mu.following
	f.mu.following = true
	f.mu.missed = false
	if move.Revision <= f.mu.move.Revision || f.mu.phase == migrateproto.Finalized {
		f.rerouteLocked()
		return news
	}
	if f.mu.phase.ServedByConsul() && !move.Phase.ServedByConsul() {
		f.cfg.Opened()
	}
	f.log.Info("the move from Consul has a new phase", "phase", move.Phase, "former", f.mu.phase)
	f.enterLocked(move)
	return true
}

// stopFollowing records that the node may miss a change of the move.
func (f *Front) stopFollowing() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.following {
		f.mu.following = false
		f.mu.poll()
	}
}

// watchContact tests Consul's fence while the node forwards to Consul and cannot learn the phase, until ctx is canceled.
func (f *Front) watchContact(ctx context.Context) {
	for contact := time.Now(); retry.Sleep(ctx, contactInterval); {
		if !f.cfg.HasServer() {
			f.stopFollowing()
		}
		f.mu.Lock()
		following, forwards := f.mu.following, f.mu.phase.ServedByConsul()
		f.mu.Unlock()
		switch {
		case following:
			contact = time.Now()
		case forwards && time.Since(contact) >= absenceLimit:
			f.probeFence(ctx)
		}
	}
}

func (f *Front) probeFence(ctx context.Context) {
	fenced, err := f.cfg.Agent.fenced(ctx)
	if err != nil {
		f.log.Debug("cannot test whether Consul is fenced", "error", err)
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	missed := fenced && !f.mu.following
	if missed && !f.mu.missed {
		f.log.Error("refusing reads: Consul is fenced, and no Holdfast server reports the phase of the move")
	}
	f.mu.missed = missed
	f.rerouteLocked()
}
