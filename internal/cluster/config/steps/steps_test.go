// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package steps

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// Each error is reported at its attribute.
func TestProblems(t *testing.T) {
	shell := func(change func(*agentapi.Step)) agentapi.Step {
		s := agentapi.Step{Name: "packages", Shell: &agentapi.ShellStep{Inline: []string{"true"}}}
		change(&s)
		return s
	}
	file := func(change func(*agentapi.FileStep)) agentapi.Step {
		s := agentapi.Step{Name: "motd", File: &agentapi.FileStep{Path: "/etc/motd", Template: "hello {{ .token }}"}}
		change(s.File)
		return s
	}
	same := func(*agentapi.Step) {}
	for name, tc := range map[string]struct {
		steps []agentapi.Step
		want  []string // "attribute: part of the message"
	}{
		"nothing wrong": {steps: []agentapi.Step{shell(same), file(func(f *agentapi.FileStep) { f.SecretVars = map[string]string{"token": "t"} })}},
		"unknown node": {steps: []agentapi.Step{shell(func(s *agentapi.Step) { s.Only = []string{"a", "z"} })},
			want: []string{`provision.0.only.1: "z", which is not one of a, b`}},
		"a secret that is not given": {steps: []agentapi.Step{shell(func(s *agentapi.Step) { s.Shell.SecretEnv = map[string]string{"TOKEN": "u"} })},
			want: []string{`provision.0.shell.secret_env.TOKEN: provision_secrets has no such entry`}},
		"secret and plain": {steps: []agentapi.Step{shell(same), file(func(f *agentapi.FileStep) {
			f.Vars, f.SecretVars = map[string]string{"token": "x"}, map[string]string{"token": "t"}
		})}, want: []string{`provision.1.file.secret_vars.token: that is not a secret also exists`}},
		"two of one name":           {steps: []agentapi.Step{shell(same), shell(same)}, want: []string{"provision.1.name: "}},
		"an invalid timeout":        {steps: []agentapi.Step{shell(func(s *agentapi.Step) { s.Timeout = "soon" })}, want: []string{"provision.0.timeout: "}},
		"a source and a template":   {steps: []agentapi.Step{file(func(f *agentapi.FileStep) { f.Source = "motd" })}, want: []string{"provision.0.file.source: cannot be combined"}},
		"a source into a directory": {steps: []agentapi.Step{{Name: "s", File: &agentapi.FileStep{Path: "/etc/", Source: "motd"}}}},
		"content into a directory":  {steps: []agentapi.Step{{Name: "s", File: &agentapi.FileStep{Path: "/etc/", Content: "x"}}}, want: []string{"provision.0.file.path: not a clean"}},
		"scripts and commands":      {steps: []agentapi.Step{shell(func(s *agentapi.Step) { s.Shell.Scripts = []string{"a"} })}, want: []string{"provision.0.shell.inline: exactly one"}},
		"a relative interpreter":    {steps: []agentapi.Step{shell(func(s *agentapi.Step) { s.Shell.Interpreter = []string{"bash"} })}, want: []string{"provision.0.shell.interpreter: absolute"}},
		"an invalid mode":           {steps: []agentapi.Step{file(func(f *agentapi.FileStep) { f.Mode = "rw" })}, want: []string{"provision.0.file.mode: "}},
	} {
		t.Run(name, func(t *testing.T) {
			got := Problems(tc.steps, []string{"a", "b"}, []string{"t"})
			if len(got) != len(tc.want) {
				t.Fatalf("%+v", got)
			}
			for i, p := range got {
				at, says, _ := strings.Cut(tc.want[i], ": ")
				if p.Field != at || !strings.Contains(p.Why, says) || p.Next == "" {
					t.Errorf("%+v, want %s", p, tc.want[i])
				}
			}
		})
	}
	if got := Problems([]agentapi.Step{shell(func(s *agentapi.Step) { s.Only = []string{"z"} })}, nil, nil); len(got) > 0 {
		t.Errorf("nodes that are not known: %+v", got)
	}
}

func TestMisplacedContent(t *testing.T) {
	for name, tc := range map[string]struct {
		step Object
		want string
	}{
		"an empty file":           {step: Object{File: &File{Content: new("")}}},
		"a source":                {step: Object{File: &File{Source: new("a")}}},
		"an empty source":         {Object{File: &File{Source: new("")}}, "The file has no content"},
		"the name of a script":    {Object{Shell: &Shell{Script: new("install.sh")}}, "The script is a path"},
		"the path of a script":    {Object{Shell: &Shell{Script: new("./scripts/install.sh")}}, "The script is a path"},
		"a script on the machine": {step: Object{Shell: &Shell{Script: new("/opt/install.sh")}}},
		"a script in a directory": {step: Object{Shell: &Shell{Script: new("./install.sh"), Dir: new("/opt")}}},
	} {
		got := ""
		for _, p := range tc.step.Problems(0) {
			got += p.What
		}
		if got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
