// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
)

// shutdownTimeout limits the engine's graceful shutdown. The host agent waits longer than this before it kills the
// engine.
const shutdownTimeout = 8 * time.Second

// shutdown stops the engine gracefully. It returns early with an error after a timeout, or on a second SIGINT or
// SIGTERM.
func shutdown(n runningNode, signals <-chan os.Signal) error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	done := make(chan error, 1) // buffered, so that the goroutine can exit after an early return
	go func() { done <- n.Shutdown(ctx) }()
	for {
		select {
		case err := <-done:
			if err != nil {
				return fmt.Errorf("the engine did not stop cleanly: %w", err)
			}
			return nil
		case sig := <-signals:
			if sig != syscall.SIGHUP {
				return fmt.Errorf("terminated by a second signal (%v) before the engine had stopped", sig)
			}
		case <-time.After(shutdownTimeout + time.Second):
			return fmt.Errorf("the engine did not stop within %v: a disk may be stalled", shutdownTimeout)
		}
	}
}

// leaveTimeout is how long a node may take to leave, as in Consul.
const leaveTimeout = 15 * time.Second

// leave removes the node from its cluster before shutdown. A second SIGINT or SIGTERM abandons the wait.
func leave(ctx context.Context, n runningNode, log hclog.Logger, signals <-chan os.Signal) error {
	ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
	defer cancel()
	done := make(chan error, 1) // buffered, so that the goroutine can exit after an early return
	go func() { done <- n.Leave(ctx) }()
	for {
		select {
		case err := <-done:
			if err != nil {
				log.Warn("this node did not leave completely: it will rejoin in its current role", "because", err)
			}
			return nil
		case sig := <-signals:
			if sig != syscall.SIGHUP {
				return fmt.Errorf("terminated by a second signal (%v) before the node had left", sig)
			}
		}
	}
}
