// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provision

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/provision/upload"
)

// A site is a host and the local files of its steps, in one directory.
type site struct {
	t    *testing.T
	dir  string
	host *Host
}

func newSite(t *testing.T) *site {
	dir := t.TempDir()
	return &site{t: t, dir: dir, host: NewHost(dir+"/record", "n1")}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) write(name, content string) {
	s.t.Helper()
	s.must(upload.MakeDirs(filepath.Dir(s.dir + "/" + name)))
	s.must(os.WriteFile(s.dir+"/"+name, []byte(content), 0o644))
}

func (s *site) expect(name, want string) {
	s.t.Helper()
	if got, err := os.ReadFile(s.dir + "/" + name); err != nil || string(got) != want {
		s.t.Errorf("%s: got %q, %v, want %q", name, got, err, want)
	}
}

func (s *site) file(name, source, path string) agentapi.Step {
	return agentapi.Step{Name: name, File: &agentapi.FileStep{Source: s.dir + "/" + source, Path: s.dir + path}}
}

func (s *site) shell(name, command string) agentapi.Step {
	return agentapi.Step{Name: name, Shell: &agentapi.ShellStep{Script: command, Dir: s.dir}}
}

// apply uploads and runs steps as an apply does. It returns the steps that sent files, and those that ran.
func (s *site) apply(given ...agentapi.Step) (sent, ran string, err error) {
	s.t.Helper()
	sources, err := upload.ReadAll(s.t.Context(), given)
	s.must(err)
	steps, err := FromSpec(sources.Pin(given), nil)
	s.must(err)
	plan, err := s.host.Plan(steps)
	s.must(err)
	for i, step := range given {
		to := func(ctx context.Context, stream io.Reader, _ int64) ([]int, error) {
			return s.host.Receive(ctx, step.Name, step.Destination(), stream)
		}
		if step.Uploads() && plan[i].Runs() {
			s.must(sources[step.Name].Send(s.t.Context(), to, func(string) { sent += step.Name + " " }))
		}
	}
	res, err := s.host.Run(s.t.Context(), steps, nil)
	if err == nil {
		plan, err := s.host.Plan(steps)
		left, _ := os.ReadDir(s.host.Uploads)
		if err != nil || !plan.Empty() || len(left) > 0 {
			s.t.Errorf("after the run: %v, inboxes %v, plan:\n%s", err, left, plan)
		}
	}
	return strings.TrimSpace(sent), strings.Join(res.Done, " "), err
}

func (s *site) applies(wantSent, wantRan string, steps ...agentapi.Step) {
	s.t.Helper()
	if sent, ran, err := s.apply(steps...); err != nil || sent != wantSent || ran != wantRan {
		s.t.Errorf("sent %q, ran %q, %v; want %q and %q", sent, ran, err, wantSent, wantRan)
	}
}

func TestUploadStep(t *testing.T) {
	s := newSite(t)
	s.write("local/a", "1")
	step, later := s.file("up", "local/", "/opt"), s.shell("later", "true")
	s.applies("up", "up later", step, later)
	s.applies("", "", step, later)

	s.write("opt/a", "edited")
	s.applies("up", "up later", step, later)
	s.expect("opt/a", "1")

	s.write("elsewhere/a", "1")
	s.applies("", "", s.file("up", "elsewhere/", "/opt"), later)

	s.write("record/files/up.json", "damaged")
	s.applies("", "up later", step, later)
}

// A step that only reads an upload gets each new version. It also gets the file again after a boot has emptied /tmp.
func TestUploadThatIsOnlyRead(t *testing.T) {
	t.Setenv("TMPDIR", "/tmp")
	t.Setenv("GOTMPDIR", "/tmp")
	s := newSite(t)
	step, install := s.file("up", "local", "/f"), s.shell("install", "cp f installed")
	for _, version := range []string{"1", "2"} {
		s.write("local", version)
		s.applies("up", "up install", step, install)
		s.expect("installed", version)
	}
	s.must(os.Remove(s.dir + "/f"))
	s.applies("", "", step, install)
	s.applies("up", "up install", step, s.shell("install", "cp f other"))

	s.must(os.Remove(s.dir + "/f"))
	s.applies("up", "up", step) // no step uses it, so it is wanted for itself
}

// Packer's users upload a file to /tmp, and install it in a later step. Without run.adopt, the plan is never empty. Without
// forceSpans, a new file is not installed, and an edited step does not find the file.
func TestMovedFile(t *testing.T) {
	for _, uploads := range []string{"up", ""} {
		s := newSite(t)
		file := func(content string) agentapi.Step {
			s.write("local", content)
			if uploads == "" {
				return agentapi.Step{Name: "up", File: &agentapi.FileStep{Path: s.dir + "/tmp/f", Content: content}}
			}
			return s.file("up", "local", "/tmp/f")
		}
		use, clean, last := s.shell("use", "cp tmp/f installed"), s.shell("clean", "rm tmp/f"), s.shell("last", "true")
		s.applies(uploads, "up use clean last", file("1"), use, clean, last)
		s.applies("", "", file("1"), use, clean, last)
		span := map[string]string{"": "up use clean", "up": "up use clean last"}[uploads]
		s.applies(uploads, span, file("2"), use, clean, last)
		s.expect("installed", "2")

		use = s.shell("use", "cp tmp/f other")
		s.applies(uploads, span, file("2"), use, clean, last)
		s.expect("other", "2")
		s.applies("", "last", file("2"), use, clean, s.shell("last", ": edited"))

		s.applies("", "", file("2"), use) // a removal runs nothing
		s.applies(uploads, "up use move", file("2"), use, s.shell("move", "mv tmp/f moved"))
		s.expect("moved", "2")
	}
}

// A step that fails after it has moved the file gets the file again.
func TestMovedByFailedStep(t *testing.T) {
	s := newSite(t)
	s.write("local", "1")
	step := s.file("up", "local", "/tmp/f")
	if _, _, err := s.apply(step, s.shell("move", "mv tmp/f moved; false")); err == nil {
		t.Fatal("the step succeeded")
	}
	s.applies("up", "up move", step, s.shell("move", "mv tmp/f moved"))
}

// What an earlier step does to the file of a later one is drift, and so is what had changed before a step ran.
func TestOnlyLaterStepsAreAdopted(t *testing.T) {
	s := newSite(t)
	file := agentapi.Step{Name: "f", File: &agentapi.FileStep{Path: s.dir + "/f", Content: "ours"}}
	s.applies("", "f", file)
	for _, given := range [][]agentapi.Step{{s.shell("before", "echo theirs >f"), file}, {file, s.shell("after", "true")}} {
		steps, err := FromSpec(given, nil)
		s.must(err)
		_, err = s.host.Resume(t.Context(), steps, nil)
		s.must(err)
		if plan, err := s.host.Plan(steps); err != nil || !strings.Contains(plan.String(), "rerun  f: its file was changed on disk: content") {
			t.Errorf("%v\n%s", err, plan)
		}
	}
}

// Without completeInboxes, the unchanged file is lost.
func TestEarlierStepDeletesTheDestination(t *testing.T) {
	s := newSite(t)
	s.write("local/a", "1")
	step := s.file("up", "local/", "/opt")
	s.applies("up", "up", step)
	clean := s.shell("clean", "rm -r opt")
	clean.Then = ThenAll
	s.applies("", "clean up", clean, step)
	s.expect("opt/a", "1")
}

func TestStepWithoutItsUpload(t *testing.T) {
	s := newSite(t)
	s.write("f", "kept")
	steps := []Step{{Name: "up", File: &File{Path: s.dir + "/f", Source: "f"}}}
	if err := Validate(steps); err == nil {
		t.Error("a source without a hash was accepted")
	}
	steps[0].SHA256 = strings.Repeat("0", 64)
	if _, err := s.host.Run(t.Context(), steps, nil); !errors.Is(err, upload.ErrNotUploaded) {
		t.Error(err)
	}
	s.expect("f", "kept")
	if _, err := s.host.Receive(t.Context(), "../up", "", strings.NewReader("")); err == nil || !strings.Contains(err.Error(), "not a valid name") {
		t.Error(err)
	}
}

func TestScripts(t *testing.T) {
	for name, tc := range map[string]struct {
		scripts, interpreter []string
		output, fails        string
	}{
		"in order, and one twice":       {scripts: []string{"echo a", "echo b", "echo a"}, output: "a\nb\na\n"},
		"no options without #!":         {scripts: []string{"false; echo \"[$UNSET]\""}, output: "[]\n"},
		"the options of #!":             {scripts: []string{"#! /bin/sh -e\necho a; false; echo b", "echo c"}, output: "a\n", fails: "/0: exit status 1"},
		"another language":              {scripts: []string{"#!/usr/bin/env cat\ntext"}, output: "#!/usr/bin/env cat\ntext\n"},
		"an interpreter":                {scripts: []string{"#!/bin/false\necho a"}, interpreter: []string{"/bin/sh"}, output: "a\n"},
		"the line endings of Windows":   {scripts: []string{"#!/bin/sh\r\nif true; then\r\necho a\r\nfi"}, output: "a\n"},
		"it reads an archive in itself": {scripts: []string{"tail -c 3 \"$0\" | od -An -tx1; exit\n\r\n\x00"}, output: " 0d 0a 00\n"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t)
			output := ""
			s.host.Output = func(_, line string) { output += line + "\n" }
			sh := &agentapi.ShellStep{Interpreter: tc.interpreter}
			for i, text := range tc.scripts {
				name := string(rune('0' + i))
				s.write(name, text)
				sh.Scripts = append(sh.Scripts, s.dir+"/"+name)
			}
			_, _, err := s.apply(agentapi.Step{Name: "s", Shell: sh})
			if (err == nil) != (tc.fails == "") || (err != nil && !strings.Contains(err.Error(), tc.fails)) {
				t.Errorf("got %v, want %q", err, tc.fails)
			}
			if strings.TrimSpace(output) != strings.TrimSpace(tc.output) {
				t.Errorf("output %q, want %q", output, tc.output)
			}
		})
	}
}

func TestScriptOfAnotherUser(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("requires root to switch users")
	}
	s := newSite(t)
	s.write("script", `test "$(id -un)" = nobody`)
	s.applies("s", "s", agentapi.Step{Name: "s", Shell: &agentapi.ShellStep{Scripts: []string{s.dir + "/script"}, User: "nobody"}})
}

func TestInterpreterOfCommands(t *testing.T) {
	s := newSite(t)
	step := s.shell("s", "false; true")
	step.Shell.Interpreter = []string{"/bin/sh"}
	s.applies("", "s", step)
	step.Shell.Interpreter = nil
	if _, _, err := s.apply(step); err == nil {
		t.Error("the step did not run again with -e")
	}
}
