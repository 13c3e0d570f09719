// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"errors"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// The backoff between the starts of an engine that has a corrupt file.
const (
	minRepairDelay = 500 * time.Millisecond
	maxRepairDelay = 10 * time.Second
)

// repairWait exceeds maxRepairDelay and the host agent's longest backoff, so that the waits of two damaged servers overlap.
const repairWait = 15 * time.Second

// startRepairing is startNode, but returns errStopped if a signal ends the wait for a repair.
func startRepairing(ctx context.Context, c *engineconfig.Config, cfg node.Config) (runningNode, error) {
	signaled, stop := signal.NotifyContext(ctx, syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	cfg.RepairWait = repairWait
	cfg.AbortRepair = signaled.Done()
	started, err := startNode(ctx, c, cfg)
	if errors.Is(err, node.ErrRepairPending) && signaled.Err() != nil {
		return nil, errStopped
	}
	return started, err
}

// A restartError means that the engine has stopped for a cause that a later start removes: a corrupt file, or a rebuilt cluster.
type restartError struct{ error }

// startFailed returns the error of an engine that did not start. If a repair is pending, an engine with an agent exits,
// and the agent restarts it and shows the reason in its status. An engine without an agent retries in the same process.
func startFailed(c *engineconfig.Config, err error) error {
	switch {
	case errors.Is(err, errListed):
		return err
	case errors.Is(err, node.ErrRepairPending) && !hasAgent(c):
		return restartError{err}
	case errors.Is(err, node.ErrRepairPending):
		return &problem.Cause{What: "the engine cannot start yet", Why: err.Error(), Next: "The agent keeps restarting it."}
	}
	return cannotStart(err, hasAgent(c))
}

// restartAfter stops an engine that has failed because of a corrupt file, so that it can start again. The shutdown times
// out if raft is waiting for a write that the corrupt log will never complete. In that case the process exits if it has an
// agent, and otherwise executes its own binary again.
func restartAfter(cause error, c *engineconfig.Config, n runningNode, signals <-chan os.Signal) error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	if n.Shutdown(ctx) == nil {
		return restartError{cause}
	}
	for len(signals) > 0 {
		if <-signals != syscall.SIGHUP {
			return cause
		}
	}
	if program, err := os.Executable(); err == nil && !hasAgent(c) {
		cause = errors.Join(cause, syscall.Exec(program, os.Args, os.Environ()))
	}
	return &problem.Cause{What: "the engine failed", Why: cause.Error(), Next: "Its next start repairs the file."}
}

// hasAgent reports whether a host agent wrote the configuration, and so restarts the engine.
func hasAgent(c *engineconfig.Config) bool { return len(c.StoreIDs) > 0 }

// restartForRepairs calls serve until it returns something other than a restartError, or a signal stops the process.
// waiting is called before each pause.
func restartForRepairs(ctx context.Context, signals <-chan os.Signal, log hclog.Logger, waiting func(), serve func(again bool) error) error {
	err := serve(false)
	for delay := minRepairDelay; ; delay = min(2*delay, maxRepairDelay) {
		cause, ok := errors.AsType[restartError](err)
		if !ok {
			return err
		}
		if errors.Is(cause.error, node.ErrRebuilt) {
			log.Warn(cause.Error())
		} else {
			log.Error("the engine does not serve, and will start again", "in", delay, "error", cause.error)
		}
		waiting()
		select {
		case <-time.After(delay):
		case sig := <-signals:
			if sig != syscall.SIGHUP {
				return nil
			}
		case <-ctx.Done():
			return nil
		}
		err = serve(true)
	}
}
