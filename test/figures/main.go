// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command figures measures the current build with the other benchmarks, and writes the generated parts of
// docs/reference/performance.md, contributing/benchmarks.md and README.md, and the picture of a stall. `make figures`
// runs it.
//
// The pages consist of parts (parts.go), and a part of steps. A step repeats one benchmark until enough runs are
// accepted (judge.go). Its runs are then saved in the part's file in data/, with the commit and the machine, and the
// pages are rendered from these files alone (render.go). A step that was already measured with the same binary on the
// same machine is skipped, even if its runs were rejected, so an interrupted command resumes.
//
// The exit code is 1 if a step could not be measured. The other steps still run.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
)

// dataDir holds the committed records, relative to the root of the repository.
const dataDir = "test/figures/data"

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := execute(ctx)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "figures:", err)
		os.Exit(1)
	}
}

func execute(ctx context.Context) error {
	bin := flag.String("bin", "bin/figures", "`directory` with the programs of make figures")
	names := flag.String("parts", "", "comma-separated `names` of parts (default all)")
	force := flag.Bool("force", false, "also measure the steps that already have runs of this binary")
	smoke := flag.String("smoke", "", "try the benchmarks with one short run each, reject none, and write the results to this `directory`")
	renderOnly := flag.Bool("render", false, "write the pages from the saved runs, and measure nothing")
	flag.Parse()
	if flag.NArg() > 0 {
		return fmt.Errorf("unknown argument %q: see -help", flag.Arg(0))
	}
	if _, err := os.Stat(performancePage); err != nil {
		return fmt.Errorf("%w: run this in the root of the repository", err)
	}
	s := &session{out: ".", smoke: *smoke != "", force: *force}
	if s.smoke {
		s.out = *smoke
	}
	if *renderOnly {
		return writePages(".", s.out)
	}
	selected, err := selectParts(*names)
	if err != nil {
		return err
	}
	if s.bin, err = filepath.Abs(*bin); err != nil {
		return err
	}
	if err := checkNeeds(selected); err != nil {
		return err
	}
	if s.origin, err = currentOrigin(ctx, s.bin); err != nil {
		return err
	}
	return errors.Join(s.measure(ctx, selected), writePages(".", s.out))
}
