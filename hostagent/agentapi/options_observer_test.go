// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestObserverKeysNeedNoRestart(t *testing.T) {
	from, to := goodSpec(), goodSpec()
	to.ObserverKeys = []string{"ssh-ed25519 AAAA ci"}
	if changes := Diff(from, to); len(changes) != 1 || changes[0].Restart {
		t.Errorf("adding a key: %v", changes)
	}
}

func TestRedacted(t *testing.T) {
	spec := func(value string) *Spec {
		s := goodSpec()
		s.Provision = []Step{
			{Name: "content", File: &FileStep{Path: "/a", Content: value}},
			{Name: "template", File: &FileStep{Path: "/b", Template: value, Vars: map[string]string{"v": value, "empty": ""}}},
			{Name: "inline", Shell: &ShellStep{Inline: []string{value}, Env: map[string]string{"V": value}}},
			{Name: "script", Shell: &ShellStep{Script: value, Interpreter: []string{"/usr/bin/env", "V=" + value, "/bin/sh"}}},
		}
		return s
	}
	have := spec("hunter2")
	if text, err := json.Marshal(have.Redacted()); err != nil || strings.Contains(string(text), "hunter2") {
		t.Errorf("%s, %v", text, err)
	}
	for _, want := range []*Spec{spec("hunter2"), spec("other"), goodSpec()} {
		if diff := cmp.Diff(Diff(have, want), Diff(have.Redacted(), want)); diff != "" {
			t.Errorf("(-original +redacted):\n%s", diff)
		}
	}
	if diff := cmp.Diff(spec("hunter2"), have); diff != "" {
		t.Errorf("the original was changed:\n%s", diff)
	}
}
