// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/pace"
)

const (
	// probeVariable is set in the environment of the process that runs a probe.
	probeVariable = "HOLDFAST_DISCOVERY_PROBE"
	probeRate     = 10 // per second
	// probeClients take turns, so that a write is sent when it is due even if the previous ones are still in flight. With a
	// single client, writes of 200 ms would add up to a delay of seconds that no write has spent at a node.
	probeClients = 1000
)

// A probe writes an unrelated key at a steady rate. It runs in its own process, because in the load's process it would wait
// for the scheduler behind thousands of watchers.
type probe struct {
	IP, Token string
	Timeout   time.Duration
}

// A probeResult summarizes the writes of a probe.
type probeResult struct {
	Slowest time.Duration
	Errors  []string
	Wrong   []string // see errWrong
}

// start returns when the probe is writing. The caller must call stop, which waits for the writes in flight.
func (p probe) start(ctx context.Context) (stop func() (probeResult, error), err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, self)
	cmd.Env, cmd.Stderr = append(os.Environ(), probeVariable+"=1"), os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	results := json.NewDecoder(out)
	if err := errors.Join(json.NewEncoder(in).Encode(p), results.Decode(&probeResult{})); err != nil {
		return nil, errors.Join(err, in.Close(), cmd.Wait())
	}
	return func() (r probeResult, err error) {
		err = errors.Join(in.Close(), results.Decode(&r), cmd.Wait())
		return r, err
	}, nil
}

// runProbeIfRequested does not return in a process that probe.start has started.
func runProbeIfRequested() {
	if os.Getenv(probeVariable) == "" {
		return
	}
	if err := serveProbe(context.Background(), os.Stdin, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "discovery: writing the unrelated key:", err)
		os.Exit(1)
	}
	os.Exit(0)
}

// serveProbe reads a probe, and runs it until its input ends. It prints an empty result when it has started, and the real
// one at the end.
func serveProbe(ctx context.Context, in io.Reader, out io.Writer) error {
	var p probe
	if err := json.NewDecoder(in).Decode(&p); err != nil {
		return err
	}
	writer := caller{client: &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: probeClients}}, node: &node{name: p.IP, ip: p.IP}, token: p.Token}
	results := json.NewEncoder(out)
	var started error
	r, err := writeSteadily(ctx, p.Timeout, func(ctx context.Context) error {
		return writer.write(ctx, "/v1/kv/app/unrelated", fmt.Append(nil, time.Now().UnixNano()))
	}, func() {
		started = results.Encode(probeResult{})
		_, _ = io.Copy(io.Discard, in) // an error also ends the input
	})
	return errors.Join(err, started, results.Encode(r))
}

// writeSteadily calls write at probeRate until wait returns. A write's latency counts from when it was due.
func writeSteadily(ctx context.Context, timeout time.Duration, write func(context.Context) error, wait func()) (r probeResult, err error) {
	var mu sync.Mutex
	plan := pace.Plan{Clients: probeClients, Rate: probeRate, Timeout: timeout}
	writes, err := pace.Start(ctx, plan, func(ctx context.Context, _, _ int) error { return write(ctx) }, func(op pace.Op) {
		mu.Lock()
		defer mu.Unlock()
		r.Slowest = max(r.Slowest, op.Latency())
		if errors.Is(op.Err, errWrong) {
			r.Wrong = append(r.Wrong, op.Err.Error())
		} else if op.Err != nil {
			r.Errors = append(r.Errors, op.Err.Error())
		}
	})
	if err != nil {
		return r, err
	}
	wait()
	writes.Stop(timeout)
	return r, nil
}
