// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestReport(t *testing.T) {
	output := func(test, text string) event {
		return event{Action: "output", Package: "example/p", Test: test, Output: text}
	}
	end := func(test, action string) event { return event{Action: action, Package: "example/p", Test: test} }
	for name, tc := range map[string]struct {
		events       []event
		out, skipped string
	}{
		"a package that passes is one line": {
			events: []event{output("TestA", "log\n"), end("TestA", "pass"), output("", "PASS\n"), output("", "ok p\n"), end("", "pass")},
			out:    "ok p\n",
		},
		"only the failed test's output is shown": {
			events: []event{output("TestA", "=== RUN   TestA\n"), output("TestA", "wrong\n"), output("TestB", "fine\n"), end("TestB", "pass"),
				end("TestA", "fail"), output("", "FAIL p\n"), end("", "fail")},
			out: "wrong\nFAIL p\n",
		},
		"the reason is repeated after a long log": {
			events: slices.Concat([]event{output("TestA", "    a_test.go:7: wrong\n"), output("TestA", "    a_test.go:9: its log:\n")},
				slices.Repeat([]event{output("TestA", "log\n")}, 20),
				[]event{end("TestA", "fail")}),
			out: "    a_test.go:7: wrong\n    a_test.go:9: its log:\n" + strings.Repeat("log\n", 20) + "    a_test.go:7: wrong\n    a_test.go:9: its log:\n",
		},
		"a reason with its own log is repeated, but no later heading": {
			events: slices.Concat([]event{output("TestA", "    a_test.go:7: exit status 1:\n")},
				slices.Repeat([]event{output("TestA", "    a_test.go:9: its log:\n")}, 20),
				[]event{end("TestA", "fail")}),
			out: "    a_test.go:7: exit status 1:\n" + strings.Repeat("    a_test.go:9: its log:\n", 20) + "    a_test.go:7: exit status 1:\n",
		},
		"a test that never finishes is shown": {
			events: []event{output("TestA", "panic: test timed out\n"), output("", "FAIL p\n"), end("", "fail")},
			out:    "panic: test timed out\nFAIL p\n",
		},
		"the reason for an early exit is shown": {
			events: []event{output("TestA", "--- PASS: TestA\n"), output("TestA", "time stands still\n"), end("TestA", "pass"),
				output("", "FAIL p\n"), end("", "fail")},
			out: "time stands still\nFAIL p\n",
		},
		"a compiler error is shown": {
			events: []event{{Action: "build-output", Output: "undefined: x\n"}},
			out:    "undefined: x\n",
		},
		"skipped tests have reasons": {
			events: []event{output("TestA", "    a_test.go:3: setup\n"), output("TestA", "    a_test.go:7: needs root\n"), output("TestA", "--- SKIP: TestA\n"),
				end("TestA", "skip"), end("TestB", "skip")},
			skipped: "needs root\tp.TestA\nno reason given\tp.TestB\n",
		},
		"a script's transcript is not its reason": {
			events:  []event{output("TestA", "    cmd.go:3: too long\n"), output("TestA", "    testscript.go:7: WORK=/tmp/a\n"), end("TestA", "skip")},
			skipped: "too long\tp.TestA\n",
		},
		"a package without tests is not skipped": {events: []event{output("", "? p [no test files]\n"), end("", "skip")}},
	} {
		t.Run(name, func(t *testing.T) {
			var in, out, skipped strings.Builder
			for _, e := range tc.events {
				if err := json.NewEncoder(&in).Encode(e); err != nil {
					t.Fatal(err)
				}
			}
			if err := report(strings.NewReader(in.String()), &out, &skipped); err != nil {
				t.Fatal(err)
			}
			if out.String() != tc.out || skipped.String() != tc.skipped {
				t.Errorf("printed %q and skipped %q, want %q and %q", &out, &skipped, tc.out, tc.skipped)
			}
		})
	}
}

func TestProgressOfLongPackages(t *testing.T) {
	const in = `{"Time":"2000-01-01T00:00:00Z","Action":"start","Package":"slow"}
{"Time":"2000-01-01T00:01:59Z","Action":"pass","Package":"slow","Test":"TestA/1"}
{"Time":"2000-01-01T00:02:00Z","Action":"skip","Package":"slow","Test":"TestA/2"}
{"Time":"2000-01-01T00:02:00Z","Action":"pass","Package":"slow","Test":"TestA/3"}
{"Time":"2000-01-01T00:03:00Z","Action":"start","Package":"quick"}
{"Time":"2000-01-01T00:03:59Z","Action":"fail","Package":"slow","Test":"TestA"}
{"Time":"2000-01-01T00:04:00Z","Action":"pass","Package":"quick","Test":"TestQ"}
{"Time":"2000-01-01T00:04:00Z","Action":"pass","Package":"slow","Test":"TestB"}
{"Time":"2000-01-01T00:09:00Z","Action":"fail","Package":"slow"}
`
	const want = "... \tslow\t2 finished, most recently TestA/3\n" +
		"... \tslow\t4 finished, most recently TestB\n"
	var out, skipped strings.Builder
	if err := report(strings.NewReader(in), &out, &skipped); err != nil {
		t.Fatal(err)
	}
	if out.String() != want {
		t.Errorf("got %q, want %q", out.String(), want)
	}
}
