// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command outage measures a cluster whose data disks and boot disks all stall, while its side disks stay healthy.
//
// It runs three engines under host agents, with TLS and default-deny ACLs. Each has its own boot, data and side disk
// (package faultdisk). The boot disk holds the program, the agent's directory with the certificates and logs, and /etc, in
// which the servers look up each other's names. Its page cache is evicted before the stall.
//
//	warm-up ─▶ stall ─┬─▶ the disks respond ─▶ failback ─────┬─▶ verify every key
//	                  └─▶ power cut ─▶ restart ─▶ recovery ──┘
//
// It needs root. The disks are in memory unless -image-dir is set, and need about six times the volume of the writes. The
// exit status is 1 if a target is missed, and 2 if the measurement failed.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/faultdisk"
)

type settings struct {
	binary, imageDir           string
	warmUp, duration, powerCut time.Duration
	logs                       bool
	rate, size                 int
}

func main() {
	var o settings
	flag.StringVar(&o.binary, "binary", "bin/holdfast", "`path` of the program to measure")
	flag.StringVar(&o.imageDir, "image-dir", "", "store the disks in this `directory` instead of in memory")
	flag.DurationVar(&o.warmUp, "warm-up", 30*time.Second, "how long to write before the stall")
	flag.DurationVar(&o.duration, "duration", 10*time.Minute, "how long the disks stall")
	flag.DurationVar(&o.powerCut, "power-cut", 0, "end the stall after this time by cutting the power of all machines")
	flag.IntVar(&o.rate, "rate", 2000, "writes per second")
	flag.IntVar(&o.size, "size", 1024, "`bytes` per value")
	flag.BoolVar(&o.logs, "logs", false, "print the end of all logs, also after a success")
	flag.Parse()
	if flag.NArg() > 0 || o.rate < 1 || o.size < versionSize || o.duration <= 0 || o.powerCut < 0 || o.powerCut > o.duration {
		fmt.Fprintf(os.Stderr, "-rate and -duration must be positive, -size at least %d, and -power-cut within -duration\n", versionSize)
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	r, err := run(ctx, o, os.Stderr)
	stop()
	if r != nil {
		r.print(os.Stdout)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "Error:", err)
		os.Exit(2)
	}
	if len(r.missed()) > 0 {
		os.Exit(1)
	}
}

// recoveryTimeout limits the failback, and the start after a power cut.
const recoveryTimeout = 15 * time.Minute

// servingTimeout is how long the stall is extended for a cluster that does not serve at its end.
const servingTimeout = 2 * time.Minute

// run returns what it measured until any error. The result is nil if the stall did not start.
func run(ctx context.Context, o settings, progress io.Writer) (r *result, err error) {
	if err := faultdisk.Available(); err != nil {
		return nil, err
	}
	began := time.Now()
	say := func(format string, args ...any) {
		fmt.Fprintf(progress, "%6s  %s\n", time.Since(began).Round(time.Second), fmt.Sprintf(format, args...))
	}
	c := &cluster{}
	defer func() {
		if o.logs || err != nil && ctx.Err() == nil || r != nil && len(r.missedGuarantees()) > 0 {
			c.printLogs(progress)
		}
		err = errors.Join(err, c.close())
	}()
	say("starting three machines")
	if err := c.create(ctx, o); err != nil {
		return nil, err
	}
	l := startLoad(ctx, c, o)
	defer l.stop()
	m := &monitor{cluster: c, load: l, say: say}
	say("warming up for %v at %d writes/s of %d bytes", o.warmUp, o.rate, o.size)
	if err := m.watchFor(ctx, o.warmUp); err != nil {
		return nil, err
	}
	if err := c.each(func(n *machine) error { return n.boot.Evict() }); err != nil {
		return nil, err
	}
	if err := m.setBaseline(ctx); err != nil {
		return nil, err
	}

	r = &result{powerCut: o.powerCut > 0, stalledFor: o.duration}
	if r.powerCut {
		r.stalledFor = o.powerCut
	}
	defer func() { r.observations = m.observations }()
	say("stalling all boot and data disks for %v", r.stalledFor)
	l.record(&r.stall)
	if err := c.setFault(faultdisk.Fault{Stall: true}); err != nil {
		return r, err
	}
	if err := m.watchFor(ctx, r.stalledFor); err != nil {
		return r, err
	}
	if r.notServing = retry(ctx, servingTimeout, observeInterval, func() error { return m.servingFromSideDisks(ctx) }); ctx.Err() != nil {
		return r, ctx.Err()
	}
	if r.notServing != nil {
		for _, n := range c.machines {
			n.printThreads(progress, m.baseline[n.index].engine.PID)
		}
	}

	ended := time.Now()
	if r.powerCut {
		say("cutting the power")
		l.record(new(writes)) // writes fail from here on, but those that are acknowledged must still survive
		if err := c.cutPower(); err != nil {
			return r, err
		}
		l.stop()
		ended = time.Now()
		err = c.powerOn(ctx)
	} else {
		say("the disks respond again")
		l.record(&r.failback)
		if err = c.setFault(faultdisk.Fault{}); err == nil {
			err = m.watchUntil(ctx, recoveryTimeout, m.failedBack)
		}
		l.stop()
	}
	if err != nil {
		return r, fmt.Errorf("waiting for the cluster to recover: %w", err)
	}
	r.recovery = time.Since(ended)
	say("verifying the keys")
	r.lost, err = l.verify(ctx)
	r.verified = err == nil
	return r, err
}
