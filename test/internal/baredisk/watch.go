// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package baredisk observes a disk without a store, to separate the latency of the machine from that of the store.
package baredisk

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"
)

// Latency is the time of one write of 256 bytes and its fdatasync, measured every 50 ms.
type Latency struct {
	P50   time.Duration `json:"p50_ns"`
	P99   time.Duration `json:"p99_ns"`
	Worst time.Duration `json:"worst_ns"`
}

const (
	interval  = 50 * time.Millisecond
	writeSize = 256
	fileSize  = 4 << 20
)

// Watch measures in a file in dir until ctx is canceled, and then sends one result.
func Watch(ctx context.Context, dir string) (done <-chan Latency, err error) {
	f, err := os.OpenFile(filepath.Join(dir, "probe"), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	if _, err := f.Write(make([]byte, fileSize)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if err := f.Sync(); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	out := make(chan Latency, 1) // from the goroutine below, once
	go func() {
		defer func() { _ = f.Close() }() // the file is never read
		var all []time.Duration
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for at := int64(0); ; at = (at + writeSize) % fileSize {
			select {
			case <-ctx.Done():
				out <- summarize(all)
				return
			case <-tick.C:
			}
			began := time.Now()
			_, err := f.WriteAt(make([]byte, writeSize), at)
			if err == nil {
				err = syscall.Fdatasync(int(f.Fd()))
			}
			if err == nil { // the nodes report disk errors
				all = append(all, time.Since(began))
			}
		}
	}()
	return out, nil
}

func summarize(all []time.Duration) Latency {
	if len(all) == 0 {
		return Latency{}
	}
	slices.Sort(all)
	last := len(all) - 1
	return Latency{P50: all[last/2], P99: all[last*99/100], Worst: all[last]}
}
