// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulfront

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Mirror copies the machine's services, checks and tokens between the agent and the node. Its errors are sentences for operators.
type Mirror interface {
	// Adopt makes the node's state that of the agent. If it has read the agent, an error is only about what it has left out.
	Adopt(context.Context) (read bool, err error)
	// Return is the reverse. It is idempotent.
	Return(context.Context) error
}

// Services are the node's own.
type Services interface {
	// SetPassive stops or starts their checks.
	SetPassive(bool)
	// Report replaces the keys that the move adds to the node's metadata. It does not block.
	Report(meta map[string]string)
}

const (
	// roundInterval is the pause between two rounds of the keeper, and minRoundInterval the one that a write shortens it to.
	roundInterval    = 2 * time.Second
	minRoundInterval = 200 * time.Millisecond
	// adoptTimeout limits an ordinary call of Adopt, and returnTimeout one of Return.
	adoptTimeout  = 30 * time.Second
	returnTimeout = time.Minute
	// handoverTime limits the steps that a handover can do without.
	handoverTime = time.Second
	// returnPatience is how long all writes wait for Return. It is below the shortest TTL of a session.
	returnPatience = 3 * time.Second
	// bypassInterval is the pause between two searches for bypasses, unless the last one has found any.
	bypassInterval = 10 * time.Second
	// maxProblemBytes is the limit of a value in a node's metadata.
	maxProblemBytes = 512
)

var errAgentBusy = errors.New("the Consul agent has not completed a change of its services, for which this node waits before it takes them over: see the agent's log")

// A keeper keeps the machine's services with the cluster that serves, the file current, and holdfast migrate informed. One
// goroutine owns it, so Adopt and Return never overlap.
type keeper struct {
	front    *Front
	mirror   Mirror
	services Services

	saved     record
	adopted   bool   // the node has had the agent's state since its start
	edition   uint64 // of the agent when Adopt last read it, or 0
	mirrorErr error  // of the last Adopt or Return
	bypass    string
	bypassDue time.Time
	reported  map[string]string
}

// run returns when the move is over and recorded, or when ctx is canceled.
func (k *keeper) run(ctx context.Context) {
	f := k.front
	for ctx.Err() == nil {
		f.mu.Lock()
		move, owner, step := f.mu.move, f.mu.owner, f.mu.step.ctx
		f.mu.Unlock()
		round, cancel := context.WithCancel(ctx)
		stop := context.AfterFunc(step, cancel)
		k.round(round, move, owner)
		if retry.Sleep(round, minRoundInterval) {
			retry.SleepOrWake(round, roundInterval-minRoundInterval, f.written)
		}
		stop()
		cancel()
		if k.saved.Move.Phase == migrateproto.Finalized && k.saved.Owner == migrateproto.Holdfast {
			return
		}
	}
}

// round does what a move requires. ctx is canceled when the move changes.
func (k *keeper) round(ctx context.Context, move migrateproto.Move, owner migrateproto.Cluster) {
	k.save(move, owner)
	byConsul := move.Phase.ServedByConsul()
	switch {
	case byConsul && owner == migrateproto.Consul:
		k.adopt(ctx, adoptTimeout)
	case byConsul:
		k.giveBack(ctx, move)
	case owner == migrateproto.Consul:
		k.takeOver(ctx, move)
	case move.Phase == migrateproto.Returning:
		k.tryReturn(ctx) // in every round, because it also renews the agent's TTL checks, which get no heartbeats
	default:
		k.mirrorErr = nil
	}
	if move.Phase != migrateproto.Finalized {
		k.findBypasses(ctx)
	}
	if ctx.Err() == nil {
		k.report()
	}
}

func (k *keeper) adopt(ctx context.Context, limit time.Duration) {
	bounded, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	edition, _ := k.front.edition()
	read, err := k.mirror.Adopt(bounded)
	if ctx.Err() != nil {
		return
	}
	k.mirrorErr = err
	k.adopted = k.adopted || err == nil
	if read {
		k.edition = edition
	}
}

// current reports whether Adopt has read the agent since the last write to it.
func (k *keeper) current() bool {
	edition, settled := k.front.edition()
	return settled && edition == k.edition
}

// takeOver makes the node the owner once it is current, because Return would remove from the agent what the node lacks. The file
// says so before the node accepts a registration: after a crash, Adopt would remove that.
func (k *keeper) takeOver(ctx context.Context, move migrateproto.Move) {
	f := k.front
	f.awaitAgentWrites(ctx, handoverTime)
	limit := adoptTimeout // a fenced agent does not respond while it tries to update the catalog
	if k.current() {
		limit = handoverTime
	}
	k.adopt(ctx, limit)
	if ctx.Err() != nil {
		return
	}
	if !k.current() {
		k.mirrorErr = cmp.Or(k.mirrorErr, errAgentBusy)
		return
	}
	if k.mirrorErr != nil {
		f.log.Warn("the last copy of the Consul agent's services has a problem", "error", k.mirrorErr)
	}
	k.mirrorErr = nil
	k.save(move, migrateproto.Holdfast)
	k.services.SetPassive(false)
	f.update(func(s *situation) { s.owner = migrateproto.Holdfast })
	f.log.Info("this node has taken over the services and checks of the Consul agent")
}

// giveBack makes the agent the owner. The file says so only after Return has succeeded, so a crash cannot make Adopt remove a service.
func (k *keeper) giveBack(ctx context.Context, move migrateproto.Move) {
	f := k.front
	release := func() {
		f.update(func(s *situation) {
			s.returnFailed = s.serving() == migrateproto.Consul && s.owner == migrateproto.Holdfast
		})
	}
	impatient := time.AfterFunc(returnPatience, release)
	defer impatient.Stop()
	if !k.tryReturn(ctx) {
		release()
		return
	}
	k.adopted = true
	k.edition = 0
	k.services.SetPassive(true)
	k.save(move, migrateproto.Consul)
	f.update(func(s *situation) {
		s.owner = migrateproto.Consul
		s.returnFailed = false
	})
	f.log.Info("this node has returned its services and checks to the Consul agent")
}

// tryReturn reports whether Return has succeeded before the move changed.
func (k *keeper) tryReturn(ctx context.Context) bool {
	k.front.awaitAgentWrites(ctx, handoverTime)
	bounded, cancel := context.WithTimeout(ctx, returnTimeout)
	defer cancel()
	err := k.mirror.Return(bounded)
	if ctx.Err() != nil {
		return false
	}
	k.mirrorErr = err
	return err == nil
}

// save writes the file if it is outdated. A failure does not stop the move, because the machine would have no cluster.
func (k *keeper) save(move migrateproto.Move, owner migrateproto.Cluster) {
	f := k.front
	f.mu.Lock()
	next := record{Version: fileVersion, Move: move, Owner: owner, Imported: f.mu.imported}
	f.mu.Unlock()
	if next == k.saved {
		return
	}
	err := next.store(f.cfg.Dir)
	if err == nil {
		k.saved = next
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.saveErr = err
}

func (k *keeper) findBypasses(ctx context.Context) {
	if time.Now().Before(k.bypassDue) {
		return
	}
	found := k.front.cfg.Bypasses(ctx)
	if ctx.Err() != nil {
		return
	}
	k.bypass = found
	k.bypassDue = time.Now().Add(bypassInterval)
	if found != "" {
		k.bypassDue = time.Now().Add(roundInterval)
	}
}

// report updates the node's metadata if anything has changed.
func (k *keeper) report() {
	f := k.front
	f.mu.Lock()
	s, saveErr := f.mu.situation, f.mu.saveErr
	// Consul retries a write that its fence has refused, for seconds. If the way back lifted the fence meanwhile, Consul would
	// apply the write over a later one. The way back waits until every node reports that Holdfast serves it.
	writesRemain := s.serving() == migrateproto.Holdfast && len(f.mu.forwarded) > 0
	f.mu.Unlock()
	meta := map[string]string{}
	problem := ""
	if !s.over() {
		problem = cmp.Or(textOf(k.mirrorErr), textOf(saveErr), f.cfg.Agent.obstacle, k.bypass)
	}
	if problem != "" {
		meta[migrateproto.MetaProblem] = strings.ToValidUTF8(problem[:min(len(problem), maxProblemBytes)], "")
	}
	if !s.over() && !writesRemain && (k.adopted || s.owner == migrateproto.Holdfast) {
		meta[migrateproto.MetaServedBy] = string(s.owner)
		meta[migrateproto.MetaRelease] = strconv.Itoa(int(build.Current))
	}
	if maps.Equal(meta, k.reported) {
		return
	}
	if problem != "" && meta[migrateproto.MetaProblem] != k.reported[migrateproto.MetaProblem] {
		f.log.Warn("this machine is not ready for the move from Consul", "reason", problem)
	}
	k.reported = meta
	k.services.Report(meta)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.unready = problem != ""
}

func textOf(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
