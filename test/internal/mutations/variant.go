// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// A variant runs the go command on the source, either as it is or with one mutation.
type variant struct {
	goCommand string
	dir       string // absolute; holds the overlay and the binary
	overlay   string // empty for the original source
	log       io.Writer
	hasBinary bool
}

// mutate makes all later commands use the mutated file. The checkout is not changed.
func (v *variant) mutate(m mutation) error {
	source, err := m.source()
	if err != nil {
		return err
	}
	original, err := filepath.Abs(m.file)
	if err != nil {
		return err
	}
	mutated := filepath.Join(v.dir, "mutated.go")
	if err := os.WriteFile(mutated, []byte(source), 0o644); err != nil {
		return err
	}
	overlay, err := json.Marshal(struct{ Replace map[string]string }{map[string]string{original: mutated}})
	if err != nil {
		return err
	}
	v.overlay = filepath.Join(v.dir, "overlay.json")
	return os.WriteFile(v.overlay, overlay, 0o644)
}

func (v *variant) binary() string {
	if v.overlay == "" {
		return filepath.Join(v.dir, "original", "holdfast")
	}
	return filepath.Join(v.dir, "mutated", "holdfast")
}

// command passes the overlay in GOFLAGS, so that it also applies to programs that a test builds.
func (v *variant) command(args ...string) *exec.Cmd {
	cmd := exec.Command(v.goCommand, args...)
	cmd.Env = append(os.Environ(), "HOLDFAST_BINARY="+v.binary())
	if v.overlay != "" {
		cmd.Env = append(cmd.Env, "GOFLAGS="+os.Getenv("GOFLAGS")+" '-overlay="+v.overlay+"'")
	}
	cmd.Stderr = v.log
	fmt.Fprintf(v.log, "$ go %s # mutated: %t\n", strings.Join(args, " "), v.overlay != "")
	return cmd
}

// An outcome is the result of the tests of one package.
type outcome struct {
	failed bool
	test   string // the first that failed, without subtests; empty if the process crashed or timed out
}

// test runs the tests of a package that match a pattern. It is an error if they cannot be built.
func (v *variant) test(t tier, importPath, pattern string) (outcome, error) {
	if t.needsBinary && !v.hasBinary {
		if err := v.command("build", "-o", v.binary(), "./cmd/holdfast").Run(); err != nil {
			return outcome{}, fmt.Errorf("building holdfast: %w", err)
		}
		v.hasBinary = true
	}
	cmd := v.command("test", "-vet=off", "-json", "-failfast", "-tags", t.tags,
		"-timeout", t.timeout.String(), fmt.Sprint("-short=", t.short), "-run", pattern, importPath)
	cmd.Env = append(cmd.Env, "HOLDFAST_SWEEP="+string(t.sweep))
	events, exit := cmd.Output()
	result, err := readEvents(events, v.log)
	if err == nil && exit != nil && !result.failed {
		err = fmt.Errorf("testing %s: %w", importPath, exit)
	}
	return result, err
}

// An event is a line of the output of go test -json.
type event struct {
	Action      string
	Test        string
	Output      string
	FailedBuild string
}

// readEvents returns the outcome of a run, and copies the tests' output to log.
func readEvents(events []byte, log io.Writer) (outcome, error) {
	var result outcome
	for line := range bytes.Lines(events) {
		var e event
		if err := json.Unmarshal(line, &e); err != nil {
			return outcome{}, fmt.Errorf("go test printed %q: %w", line, err)
		}
		fmt.Fprint(log, e.Output)
		if e.FailedBuild != "" {
			return outcome{}, fmt.Errorf("%w: %s", errBuild, e.FailedBuild)
		}
		if e.Action == "fail" && !result.failed {
			result.failed = true
			result.test, _, _ = strings.Cut(e.Test, "/")
		}
	}
	return result, nil
}
