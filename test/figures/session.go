// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/cpuload"
)

var (
	errBusy     = errors.New("the machine is not idle")
	errNoResult = errors.New("the benchmark printed no result")
	errRejected = errors.New("too many runs were rejected")
)

// A session measures parts.
type session struct {
	bin          string // the directory of the programs
	out          string // the root for records and pages
	origin       origin
	smoke, force bool
}

func progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%s figures: %s\n", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// measure continues after a step has failed, unless the machine is busy or ctx is canceled.
func (s *session) measure(ctx context.Context, selected []part) error {
	var total time.Duration
	for _, p := range selected {
		progress("%-11s takes about %v", p.name, p.takes())
		total += p.takes()
	}
	progress("about %v in total, for commit %s on %v", total, s.origin.Commit, s.origin.Machine)
	var failed error
	for _, p := range selected {
		rec, err := loadRecord(s.out, p.name)
		if err != nil {
			return errors.Join(failed, err)
		}
		if s.force || !s.origin.continues(rec.origin) {
			rec = record{origin: s.origin}
			rec.Smoke = s.smoke
		}
		for _, st := range p.steps {
			if rec.has(st.name) {
				progress("%s, %s: already measured with this binary; FORCE=1 measures it again", p.name, st.name)
				continue
			}
			if err := s.measureStep(ctx, p, st, &rec); err != nil {
				progress("%s, %s: %v", p.name, st.name, err)
				failed = errors.Join(failed, fmt.Errorf("%s, %s: %w", p.name, st.name, err))
			}
			if errors.Is(failed, errBusy) || ctx.Err() != nil {
				return errors.Join(failed, ctx.Err())
			}
		}
	}
	return failed
}

// measureStep adds a step to its part's record, and saves the record and the pages. It also saves a step that ends with
// errRejected, so that the page gives the reason and a resumed command does not repeat it.
func (s *session) measureStep(ctx context.Context, p part, st step, rec *record) error {
	want, reject := st.runs, func(r run) string { return rejection(r, st.needsSpareCPU) }
	if s.smoke {
		want, reject = 1, func(run) string { return "" }
	} else if err := awaitIdle(ctx); err != nil {
		return err
	}
	progress("%s, %s: starting, about %v", p.name, st.name, st.takes)
	start := time.Now()
	runs, rejected, failed := collect(want, func(missing int) ([]run, error) { return s.invoke(ctx, st, missing) }, reject)
	for _, why := range rejected {
		progress("%s, %s: a run was rejected: %s", p.name, st.name, why)
	}
	if failed != nil && !errors.Is(failed, errRejected) {
		return failed
	}
	for _, r := range runs {
		for _, k := range slices.Sorted(maps.Keys(r.Errors)) {
			progress("%s, %s: %s had errors: %s", p.name, st.name, k, r.Errors[k])
		}
	}
	rec.add(st.name, runs, rejected)
	if err := errors.Join(rec.save(s.out, p.name), writePages(".", s.out)); err != nil {
		return err
	}
	progress("%s, %s: saved after %v", p.name, st.name, time.Since(start).Round(time.Second))
	return failed
}

// invoke runs a step's benchmark once. Its progress goes to standard error.
func (s *session) invoke(ctx context.Context, st step, runs int) ([]run, error) {
	args := []string{"-holdfast", filepath.Join(s.bin, "holdfast"), "-json"}
	if st.program == benchProgram {
		args = append(args, "-peers", "-etcd", filepath.Join(s.bin, "etcdpeer"))
	}
	if st.runsFlag != "" {
		args = append(args, st.runsFlag, fmt.Sprint(runs))
	}
	if args = append(args, strings.Fields(st.args)...); s.smoke {
		args = append(args, strings.Fields(st.smokeArgs)...)
	}
	argv := append([]string{filepath.Join(s.bin, st.program)}, args...)
	if st.countsTraffic {
		argv = inOwnNetwork(argv)
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // so that it stops its nodes
	out, err := cmd.Output()
	exit, exited := errors.AsType[*exec.ExitError](err)
	if reported := st.reportsFailures && exited && exit.ExitCode() == 1 && ctx.Err() == nil; err != nil && !reported {
		return nil, fmt.Errorf("%s: %w", st.program, err)
	}
	all, err := st.parse(out)
	if err != nil {
		return nil, fmt.Errorf("the output of %s: %w", st.program, err)
	}
	return all, nil
}

// inOwnNetwork returns a command line that runs argv in a new network namespace, with the MTU of Ethernet. Servers test their
// links with full packets, so the loopback interface's default of 64 KiB would double the traffic of an idle cluster.
func inOwnNetwork(argv []string) []string {
	return append([]string{"unshare", "--net", "sh", "-c", `ip link set lo up mtu 1500 && exec "$@"`, "sh"}, argv...)
}

// awaitIdle waits for one idle second. It allows half a minute, in which the kernel may clean up after the last step.
func awaitIdle(ctx context.Context) error {
	var busy float64
	for range 30 {
		before, err := cpuload.Read()
		if err != nil {
			return err
		}
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
		after, err := cpuload.Read()
		if busy = after.BusySince(before); err != nil || busy < idleBelow {
			return err
		}
	}
	return fmt.Errorf("%w: its CPUs are %.0f %% busy: stop other programs, and run the command again", errBusy, 100*busy)
}

// checkNeeds fails before anything is measured if a part could not run.
func checkNeeds(selected []part) error {
	for _, p := range selected {
		for _, st := range p.steps {
			needsRoot := st.program == benchProgram || st.program == peaksProgram || st.countsTraffic
			if needsRoot && os.Geteuid() != 0 {
				return fmt.Errorf("the part %s needs root, for its disks, networks or CPU quotas: use sudo, or select other parts with PARTS", p.name)
			}
			needsConsul := st.program == discoveryProgram || st.program == peaksProgram
			_, err := exec.LookPath("consul")
			if needsConsul && err != nil {
				return fmt.Errorf("the part %s needs Consul: %w: put it on PATH, or select other parts with PARTS", p.name, err)
			}
		}
	}
	return nil
}
