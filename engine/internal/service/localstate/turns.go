// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/keyedsem"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/probe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// The ledger divides descriptors and memory among clients. Without ACLs, however, all applications on a machine are one
// client. So a client's checks also take turns among themselves, in two lanes of which one service may fill half. A run
// starts in the quick lane. If it takes longer than quickRun, it moves to the slow lane or, if that is full, is abandoned
// and waits there. Checks that hang thus delay a healthy one only briefly, and only at first.
//
// An abandoned or evicted run has no result, and is repeated.

const (
	quickRun = time.Second
	// maxTimeout limits the Timeout of a network check that was registered through the API.
	maxTimeout = 5 * time.Minute
	// maxLane is the number of concurrent runs in a lane if the ledger allows more.
	maxLane = 4096
	// A client may start paceRuns runs per paceWindow, which limits the CPU time of its checks.
	paceRuns   = 50
	paceWindow = 100 * time.Millisecond
)

type lane struct {
	client budget.Client
	slow   bool
}

type serviceLane struct {
	lane
	service string
}

type queues struct {
	lanes    keyedsem.Queues[lane]
	services keyedsem.Queues[serviceLane]
	pace     keyedsem.Queues[budget.Client]
}

// A runner is something that runs repeatedly. One goroutine uses it.
type runner struct {
	client      budget.Client
	service     string
	descriptors int
	slow        bool // the last run took longer than quickRun
}

// laneWidth gives the network checks in a lane a quarter of the descriptors, or an eighth of the memory.
func laneWidth(limit budget.Cost) int {
	width := maxLane
	if limit.Descriptors > 0 {
		width = min(width, limit.Descriptors/8)
	}
	if limit.Bytes > 0 {
		width = int(min(int64(width), limit.Bytes/8/probe.BaseMemory))
	}
	return max(width, 2)
}

// enter waits for a place in a lane. If ctx is done, it takes only a free one.
func (a *Agent) enter(ctx context.Context, r *runner, slow bool) (leave func(), err error) {
	l, width := lane{r.client, slow}, laneWidth(a.cfg.Ledger.Usage(0).Limit)
	leaveService, err := a.queues.services.Take(ctx, serviceLane{l, r.service}, width/2)
	if err != nil {
		return nil, err
	}
	leaveLane, err := a.queues.lanes.Take(ctx, l, width)
	if err != nil {
		leaveService()
		return nil, err
	}
	return func() { leaveLane(); leaveService() }, nil
}

// payer returns who is charged for a run. That is the node while the client holds more than 3/4 of a resource, which
// its network checks alone cannot reach. The ledger evicts nothing of a client for that same client, so one that leaks
// connections would otherwise freeze the status of its checks, and without ACLs of all checks on the machine.
func (a *Agent) payer(client budget.Client) budget.Client {
	held, limit := a.cfg.Ledger.Held(client), a.cfg.Ledger.Usage(0).Limit
	if limit.Bytes > 0 && held.Bytes > limit.Bytes/4*3 || limit.Descriptors > 0 && held.Descriptors > limit.Descriptors/4*3 {
		return budget.Node(a.cfg.Node)
	}
	return client
}

// work is one run. It must return soon after ctx is done. grow is probe.Prober.Grow.
type work func(ctx context.Context, grow func(int64) error)

// runInTurn calls do until one call was not interrupted, or ctx is done. It calls waiting with the time since which the
// run is due, and with the zero time when the run starts on time.
func (a *Agent) runInTurn(ctx context.Context, r *runner, waiting func(since time.Time), do work) {
	if a.cfg.Started != nil {
		select {
		case <-a.cfg.Started:
		case <-ctx.Done():
		}
	}
	for due, done := time.Now(), false; !done && ctx.Err() == nil; {
		waiting(due)
		done = a.attempt(ctx, r, func(ctx context.Context, grow func(int64) error) {
			if time.Since(due) < quickRun {
				waiting(time.Time{})
			}
			do(ctx, grow)
		})
	}
}

// attempt waits for a turn and calls do. It reports whether that call was made, and not interrupted.
func (a *Agent) attempt(ctx context.Context, r *runner, do work) bool {
	leave, err := a.enter(ctx, r, r.slow)
	if err != nil {
		return false
	}
	defer func() { leave() }()
	paced, err := a.queues.pace.Take(ctx, r.client, paceRuns)
	if err != nil {
		return false
	}
	time.AfterFunc(paceWindow, paced)
	if ctx.Err() != nil {
		return false
	}

	run, interrupt := context.WithCancel(ctx)
	defer interrupt()
	holding, err := a.cfg.Ledger.Hold(a.payer(r.client), budget.Request, budget.Cost{Bytes: probe.BaseMemory, Descriptors: r.descriptors}, interrupt)
	if err != nil {
		retry.Sleep(ctx, quickRun) // in its place, so that the checks behind it do not try too
		return false
	}
	moved := make(chan struct{}) // closed when the timer's function has returned
	late := time.AfterFunc(quickRun, func() {
		defer close(moved)
		if r.slow {
			return
		}
		now, cancel := context.WithCancel(ctx)
		cancel()
		if leaveSlow, err := a.enter(now, r, true); err != nil {
			interrupt()
		} else {
			leave()
			leave = leaveSlow
		}
	})
	do(run, func(total int64) error {
		err := holding.Resize(budget.Cost{Bytes: total, Descriptors: r.descriptors})
		if err != nil {
			interrupt()
		}
		return err
	})
	holding.Release()
	slow := !late.Stop()
	if slow {
		<-moved
	}
	r.slow = slow
	if run.Err() != nil && !slow {
		retry.Sleep(ctx, quickRun) // the ledger is full
	}
	return run.Err() == nil
}
