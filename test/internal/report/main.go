// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command report reads the output of `go test -json`. It prints one line per package and the output of tests that
// failed, and appends the skipped tests to a file, one per line: the reason, a tab, and the test. It also prints
// the progress of a package that runs for a long time.
//
// Usage:
//
//	go test -json ./... | report FILE
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "report:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 {
		return errors.New("usage: go test -json | report FILE")
	}
	skipped, err := os.OpenFile(args[0], os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return err
	}
	return errors.Join(report(os.Stdin, os.Stdout, skipped), skipped.Close())
}

// event is a line of input; see `go doc test2json`.
type event struct {
	Action, Package, Test, Output string
	Time                          time.Time
}

// progressInterval is the minimum time between two lines about the progress of a package.
const progressInterval = 2 * time.Minute

// progress is how far the tests of one package have come.
type progress struct {
	finished int       // including subtests
	printed  time.Time // the time of the last line, or else of the package's first event
}

// record counts a test that has finished, and prints a line if one is due.
func (p *progress) record(e event, out io.Writer) {
	if e.Test == "" || (e.Action != "pass" && e.Action != "fail") {
		return
	}
	p.finished++
	if e.Time.Sub(p.printed) >= progressInterval {
		p.printed = e.Time
		fmt.Fprintf(out, "... \t%s\t%d finished, most recently %s\n", e.Package, p.finished, e.Test)
	}
}

func report(in io.Reader, out, skipped io.Writer) error {
	// Output of tests that have not finished, by package and test. The package's own is that of test "".
	running := map[string]map[string][]string{}
	packages := map[string]*progress{}
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var e event
		if json.Unmarshal(lines.Bytes(), &e) != nil {
			fmt.Fprintln(out, lines.Text())
			continue
		}
		if running[e.Package] == nil {
			running[e.Package] = map[string][]string{}
			packages[e.Package] = &progress{printed: e.Time}
		}
		packages[e.Package].record(e, out)
		tests := running[e.Package]
		output := tests[e.Test]
		switch e.Action {
		case "build-output":
			fmt.Fprint(out, e.Output)
		case "output":
			if !noise.MatchString(e.Output) {
				tests[e.Test] = append(output, e.Output)
			}
		case "pass":
			if e.Test == "" && len(output) > 0 {
				fmt.Fprint(out, output[len(output)-1])
			}
			tests[""] = append(tests[""], afterVerdict(output)...)
			delete(tests, e.Test)
		case "skip":
			if e.Test != "" { // otherwise a package without tests
				fmt.Fprintf(skipped, "%s\t%s.%s\n", skipReason(output), path.Base(e.Package), e.Test)
			}
			delete(tests, e.Test)
		case "fail":
			delete(tests, e.Test)
			if e.Test == "" { // a panic or timeout leaves tests unfinished
				for _, name := range slices.Sorted(maps.Keys(tests)) {
					fmt.Fprint(out, strings.Join(tests[name], ""))
				}
			}
			fmt.Fprint(out, strings.Join(output, ""))
			if e.Test != "" {
				fmt.Fprint(out, recap(output))
			}
		}
	}
	return lines.Err()
}

var (
	noise  = regexp.MustCompile(`^(=== (RUN|PAUSE|CONT|NAME) |\[(DEBUG|INFO)\] freeport: )`)
	logged = regexp.MustCompile(`^\s+\S+\.go:\d+: (.+)`)
	// A message of the test's own file, as opposed to one of a harness.
	asserted = regexp.MustCompile(`^\s+\S+_test\.go:\d+: `)
)

// afterVerdict returns the output that follows the last line of a test that has passed. It belongs to the package: if the process
// exits early, go test attributes its last words to the test that finished before.
func afterVerdict(output []string) []string {
	verdict := slices.IndexFunc(output, func(line string) bool { return strings.HasPrefix(line, "--- PASS: ") })
	if verdict < 0 {
		return nil
	}
	return output[verdict+1:]
}

// recap repeats the messages of a failed test if a long log follows them, so that the end of the output has the reason.
func recap(output []string) string {
	const visible, repeated = 10, 3
	var messages, headings []string
	last := 0
	for i, line := range output {
		switch {
		case !asserted.MatchString(line):
		case strings.HasSuffix(line, ":\n"):
			headings = append(headings, line)
		default:
			messages = append(messages, line)
			headings = nil
			last = i
		}
	}
	if len(output)-last <= visible {
		return ""
	}
	if len(headings) > 0 { // the first may be the reason, and the others those of the logs that the cleanup prints
		messages = append(messages, headings[0])
	}
	return strings.Join(messages[max(0, len(messages)-repeated):], "")
}

// skipReason is the last message that a test logged. A script logs its transcript after the reason, starting with WORK.
func skipReason(output []string) string {
	for _, line := range slices.Backward(output) {
		if m := logged.FindStringSubmatch(line); m != nil && !strings.HasPrefix(m[1], "WORK=") {
			return m[1]
		}
	}
	return "no reason given"
}
