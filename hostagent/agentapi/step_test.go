// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// A plan shows which attributes of steps differ, without their values, and shows a changed order. The test fails
// without hide (values appear) and without reordered (no change is reported).
func TestDiffSteps(t *testing.T) {
	base := func() []Step {
		return []Step{
			{Name: "motd", File: &FileStep{Path: "/etc/motd", Template: "hello {{.who}}", Vars: map[string]string{"who": "you"}, Mode: "0644"}},
			{Name: "tune", Timeout: "5m", Shell: &ShellStep{Inline: []string{"sysctl -w a=1", "true"}, Env: map[string]string{"A": "1"}, SecretEnv: map[string]string{"PW": "db"}}},
		}
	}
	for _, tc := range []struct {
		name string
		edit func(s *Spec)
		want []Change
	}{
		{"nothing", func(*Spec) {}, nil},
		{"a template", func(s *Spec) { s.Provision[0].File.Template = "bye {{.who}}" }, []Change{
			{Attribute: "provision.motd.file.template", From: Hidden, To: Hidden}}},
		{"commands", func(s *Spec) { s.Provision[1].Shell.Inline = []string{"sysctl -w a=1,true"} }, []Change{
			{Attribute: "provision.tune.shell.inline", From: Hidden, To: Hidden}}},
		{"a long value", func(s *Spec) { s.Provision[1].Shell.Env["A"] = strings.Repeat("x", 81) }, []Change{
			{Attribute: "provision.tune.shell.env.A", From: Hidden, To: Hidden}}},
		{"an added empty value", func(s *Spec) { s.Provision[1].Shell.Env["B"] = "" }, []Change{
			{Attribute: "provision.tune.shell.env.B", From: "", To: Hidden}}},
		{"another secret", func(s *Spec) { s.Provision[1].Shell.SecretEnv["PW"] = "db2" }, []Change{
			{Attribute: "provision.tune.shell.secret_env.PW", From: Hidden, To: Hidden}}},
		{"the order", func(s *Spec) { s.Provision[0], s.Provision[1] = s.Provision[1], s.Provision[0] }, []Change{
			{Attribute: "provision", From: "motd, tune", To: "tune, motd"}}},
		{"a removed step", func(s *Spec) { s.Provision = s.Provision[:1] }, []Change{
			{Attribute: "provision.tune.shell.env.A", From: Hidden, To: ""},
			{Attribute: "provision.tune.shell.inline", From: Hidden, To: ""},
			{Attribute: "provision.tune.shell.secret_env.PW", From: Hidden, To: ""},
			{Attribute: "provision.tune.timeout", From: Hidden, To: ""}}},
	} {
		from, to := goodSpec(), goodSpec()
		from.Provision, to.Provision = base(), base()
		tc.edit(to)
		if diff := cmp.Diff(append([]Change{}, tc.want...), Diff(from, to)); diff != "" {
			t.Errorf("%s:\n%s", tc.name, diff)
		}
		if r := RestartRequired(from, to); len(r) > 0 {
			t.Errorf("%s: a restart for %v", tc.name, r)
		}
		if text := fmt.Sprint(Diff(nil, to)); strings.Contains(text, "sysctl") || strings.Contains(text, "hello") || strings.Contains(text, "5m") {
			t.Errorf("%s: a text is shown: %s", tc.name, text)
		}
	}
}

// Agents of version 0.1.0 include the values of steps, which String must remove.
func TestOperationOfAnOlderAgent(t *testing.T) {
	for text, want := range map[string]string{
		"step enrol differs: shell.env.TOKEN one; 1 → two, shell.user a → b":            "provision: step enrol differs",
		"run step enrol again: it failed at 12:00; shell.env.TOKEN one → two":           "provision: run step enrol again: it failed at 12:00",
		"run step enrol again: its file was changed on disk: mode 0644 instead of 0600": "provision: run step enrol again: its file was changed on disk: mode 0644 instead of 0600",
		"run step enrol: it has never run here":                                         "provision: run step enrol: it has never run here",
	} {
		if got := (Operation{Part: PartProvision, Text: text}).String(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestSecretsAreNotPrinted(t *testing.T) {
	r := SpecRequest{Secrets: Secrets{"db": "hunter2"}}
	for _, format := range []string{"%v", "%+v", "%#v", "%s", "%q"} {
		for _, v := range []any{r, &r, r.Secrets} {
			if got := fmt.Sprintf(format, v); strings.Contains(got, "hunter2") {
				t.Errorf("%s of %T: %s", format, v, got)
			}
		}
	}
}
