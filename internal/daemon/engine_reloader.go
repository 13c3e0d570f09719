// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"errors"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/logs"
)

// nextConfig is the content of the configuration files at a reload, or why they cannot be used.
type nextConfig struct {
	config *config.Config
	sinks  *logs.Config
	err    error
}

// readNext reads the configuration files of the running node with the given name.
func readNext(name string, load func() (*config.Config, error)) nextConfig {
	next, err := load()
	if err != nil {
		return nextConfig{err: err}
	}
	if next.OwnName == name {
		next = next.WithOwnName()
	}
	sinks, err := readLogs(next)
	return nextConfig{next, sinks, err}
}

// A reloader reads the configuration in the background, so that an engine can still stop while the boot disk is stalled.
type reloader struct {
	requests chan chan<- error // each channel is buffered for its result
	// ready delivers the reloads in order. The receiver applies each one and sends back the result.
	ready   chan pendingReload
	stopped chan struct{} // closed by stop
	// stop refuses all waiting and later requests. It does not wait for a blocked read.
	stop func()
}

type pendingReload struct {
	next   nextConfig
	answer chan<- error
}

var errStopping = errors.New("the engine is stopping, and will read its configuration at the next start")

func startReloader(read func() nextConfig) *reloader {
	r := &reloader{requests: make(chan chan<- error, 1), ready: make(chan pendingReload), stopped: make(chan struct{})}
	r.stop = sync.OnceFunc(func() { close(r.stopped) })
	go r.run(read) // exits after stop, once the disk responds
	return r
}

func (r *reloader) run(read func() nextConfig) {
	for {
		select {
		case answer := <-r.requests:
			select {
			case r.ready <- pendingReload{read(), answer}:
			case <-r.stopped:
				return
			}
		case <-r.stopped:
			return
		}
	}
}

// requestAsync requests a reload without waiting. The result is only logged.
func (r *reloader) requestAsync() {
	select {
	case r.requests <- make(chan error, 1):
	default: // the queued request has not read the files yet
	}
}

// request requests a reload, and returns its result.
func (r *reloader) request(ctx context.Context) error {
	answer := make(chan error, 1)
	for requests := r.requests; ; {
		select {
		case requests <- answer:
			requests = nil
		case err := <-answer:
			return err
		case <-r.stopped:
			return errStopping
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
