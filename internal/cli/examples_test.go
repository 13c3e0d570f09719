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

// examples are the command lines of a text, those that go on in the next line whole.
func examples(text string) (lines []string) {
	text = regexp.MustCompile(`\\\n\s*`).ReplaceAllString(text, "")
	for _, m := range regexp.MustCompile(`(?m)^ *\$ (.*)$`).FindAllStringSubmatch(text, -1) {
		// What is said of an example stands behind it, in brackets or far off.
		lines = append(lines, regexp.MustCompile(`\s{3,}.*$`).ReplaceAllString(m[1], ""))
	}
	return lines
}

// Every example of a help text and of the documents has options that its command
// knows, where it looks for them. That of holdfast cert had them behind KEY and VALUE.
func TestExamplesParse(t *testing.T) {
	texts := map[string]string{}
	for name, c := range commands() {
		texts["holdfast "+name+" -help"] = c.Help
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
	seen := 0
	for where, text := range texts {
		for _, line := range examples(text) {
			_, call, ok := strings.Cut(strings.ReplaceAll(line, ".holdfast ", " "), "holdfast ") // the first is a directory
			if !ok || strings.Contains(line, "install holdfast") {
				continue
			}
			words := strings.Fields(regexp.MustCompile(`'[^']*'`).ReplaceAllString(call, "word"))
			if i := slices.IndexFunc(words, func(w string) bool { return strings.ContainsAny(w, "|&<>#;") }); i >= 0 {
				words = words[:i]
			}
			seen++
			if why := wrong(t, words); why != "" {
				t.Errorf("%s: $ %s: %s", where, line, why)
			}
		}
	}
	if seen < 70 {
		t.Errorf("%d examples were found: there are more", seen)
	}
}

// wrong returns what the parser reports about a command line. The command itself is not run.
func wrong(t *testing.T, words []string) string {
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
		if i := strings.LastIndexByte(name, ' '); i > 0 && all[name[:i]].Synopsis == "" {
			t.Errorf("%q has no entry for %q", name, name[:i])
		}
	}
}

// runExamples is examples COMMAND: every example of the command's help is run in
// a shell. One may be refused for what the cluster holds, and never for how it is
// written. An engine that one starts runs until the script ends.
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
	lines := examples(commands()[name].Help)
	if len(lines) == 0 {
		ts.Fatalf("the help of %s has no example", name)
	}
	for _, line := range lines {
		cmd := exec.Command("sh", "-c", here.Replace(line)) //nolint:noctx // killAll ends what is left
		cmd.Dir, cmd.Env = ts.MkAbs("."), []string{"PATH=" + ts.Getenv("PATH"), "WORK=" + ts.Getenv("WORK"), "HOLDFAST_HTTP_ADDR=" + ts.Getenv("HOLDFAST_HTTP_ADDR")}
		cmd.Env = append(cmd.Env, "HOLDFAST_HTTP_TOKEN_FILE="+ts.Getenv("HOLDFAST_HTTP_TOKEN_FILE"))
		if strings.HasPrefix(line, "holdfast start") {
			ts.Check(cmd.Start())
			go func() { _ = cmd.Wait() }() // the script's end kills it
			until(ts, false, []string{"leader", "holdfast", "status"})
			continue
		}
		if strings.Contains(line, "-ca-file") {
			cmd.Env = append(cmd.Env, "HOLDFAST_HTTP_ADDR=127.0.0.1:"+ts.Getenv("HTTPS_PORT"))
		}
		out, err := cmd.CombinedOutput()
		ts.Logf("$ %s\n%s", line, out)
		if err != nil && !ofTheCluster.Match(out) {
			ts.Fatalf("the example of holdfast %s -help fails: %s: %v", name, line, err)
		}
	}
}

// ofTheCluster are refusals for what a cluster of one node with one key holds.
var ofTheCluster = regexp.MustCompile(`ModifyIndex is not|no such partition "p2"|node "b" not found`)
