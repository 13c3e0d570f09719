// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cli

import (
	"context"
	"flag"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

// examples returns the command lines in text, with continuation lines joined.
func examples(text string) (lines []string) {
	text = regexp.MustCompile(`\\\n\s*`).ReplaceAllString(text, "")
	for _, m := range regexp.MustCompile(`(?m)^ *\$ (.*)$`).FindAllStringSubmatch(text, -1) {
		// Strip the remark that may follow an example after three or more spaces.
		lines = append(lines, regexp.MustCompile(`\s{3,}.*$`).ReplaceAllString(m[1], ""))
	}
	return lines
}

// TestExamplesParse checks that every example in the help texts and the documentation uses only options that its
// command defines, in positions where the parser accepts them.
func TestExamplesParse(t *testing.T) {
	texts := map[string]string{}
	for name, c := range commands() {
		texts["holdfast "+name+" -help"] = c.HelpText()
	}
	err := filepath.WalkDir("../..", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() || filepath.Ext(path) != ".md" {
			return err
		}
		b, err := os.ReadFile(path)
		texts[path] = string(b)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	directories := strings.NewReplacer(".holdfast ", " ", "-holdfast ", " ") // their names end like the command's
	seen := 0
	for where, text := range texts {
		for _, line := range examples(text) {
			_, call, ok := strings.Cut(directories.Replace(line), "holdfast ")
			isArgument := strings.Contains(line, "install holdfast") || strings.HasPrefix(line, "gcloud compute networks ")
			if !ok || isArgument {
				continue
			}
			words := strings.Fields(regexp.MustCompile(`'[^']*'`).ReplaceAllString(call, "word"))
			if i := slices.IndexFunc(words, func(w string) bool { return strings.ContainsAny(w, "|&<>#;") }); i >= 0 {
				words = words[:i]
			}
			seen++
			if why := parseError(t, words); why != "" {
				t.Errorf("%s: $ %s: %s", where, line, why)
			}
		}
	}
	if seen < 70 {
		t.Errorf("found only %d examples, want at least 70", seen)
	}
}

// parseError returns what the parser reports about a command line. The command itself is not run.
func parseError(t *testing.T, words []string) string {
	t.Helper()
	all := commands()
	if all[strings.Join(words, " ")].Synopsis != "" || len(words) == 0 {
		return ""
	}
	for name, c := range all {
		if define := c.Define; define != nil {
			c.Define = func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
				define(env, flags)
				return func(context.Context, []string) error { return nil }
			}
			all[name] = c
		}
	}
	var stderr strings.Builder
	all.Run(t.Context(), words, command.Env{Stdout: io.Discard, Stderr: &stderr, Getenv: func(string) string { return "" }})
	return stderr.String()
}

// The parser finds a subcommand only through its parent.
func TestEveryCommandHasAParent(t *testing.T) {
	all := commands()
	for name := range all {
		if parent, _, ok := strings.CutLast(name, " "); ok && all[parent].Synopsis == "" {
			t.Errorf("%q has no entry for %q", name, parent)
		}
	}
}

// runExamples implements "examples COMMAND". It runs every example of the command's help in a shell. An example may
// fail because of the cluster's contents, but never because of its syntax. An engine that an example starts keeps
// running until the script finishes.
func runExamples(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) == 0 {
		ts.Fatalf("usage: examples COMMAND")
	}
	name := strings.Join(args, " ")
	here := strings.NewReplacer(
		"10.0.0.1:8300", "127.0.0.1:"+ts.Getenv("SERVER_PORT"), "10.0.0.1", "127.0.0.1", "127.0.0.2:8500", ts.Getenv("HOLDFAST_HTTP_ADDR"),
		"127.0.0.1:8500", ts.Getenv("HOLDFAST_HTTP_ADDR"), "/data/1", "data",
		"holdfast start", "holdfast start --http-addr=127.0.0.1:"+ts.Getenv("HTTP_PORT")+" --https-addr=127.0.0.1:"+ts.Getenv("HTTPS_PORT"),
	)
	lines := examples(commands()[name].HelpText())
	if len(lines) == 0 {
		ts.Fatalf("the help of %s has no example", name)
	}
	for _, line := range lines {
		cmd := exec.Command("sh", "-c", here.Replace(line)) // killAll kills the remaining processes
		cmd.Dir, cmd.Env = ts.MkAbs("."), []string{"PATH=" + ts.Getenv("PATH"), "WORK=" + ts.Getenv("WORK"), "HOLDFAST_HTTP_ADDR=" + ts.Getenv("HOLDFAST_HTTP_ADDR")}
		cmd.Env = append(cmd.Env, "HOLDFAST_HTTP_TOKEN_FILE="+ts.Getenv("HOLDFAST_HTTP_TOKEN_FILE"))
		if strings.HasPrefix(line, "holdfast start") {
			ts.Check(cmd.Start())
			go func() { _ = cmd.Wait() }() // killed when the script finishes
			until(ts, false, []string{"leader", "holdfast", "status"})
			continue
		}
		if strings.Contains(line, "-ca-file") {
			cmd.Env = append(cmd.Env, "HOLDFAST_HTTP_ADDR=127.0.0.1:"+ts.Getenv("HTTPS_PORT"))
		}
		out, err := cmd.CombinedOutput()
		ts.Logf("$ %s\n%s", line, out)
		if err != nil && !expectedClusterErrors.Match(out) {
			ts.Fatalf("the example of holdfast %s -help fails: %s: %v", name, line, err)
		}
	}
}

// expectedClusterErrors matches the errors that are expected from a cluster with only one node and one key.
var expectedClusterErrors = regexp.MustCompile(`ModifyIndex is not|no such partition "p2"|node "b" not found`)
