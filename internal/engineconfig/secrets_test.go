// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestSecretsFromFilesAndVariables(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("SECRET-1\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	input := func(text string) Input {
		getenv := func(name string) string { return map[string]string{"TOKEN": "SECRET-2"}[name] }
		return Input{Fragments: []string{onLoopback, strings.ReplaceAll(text, "FILE", fmt.Sprintf("%q", file))}, Getenv: getenv}
	}
	build := func(s *Source) (*Config, error) { return s.File.Config() }

	in := input(`acl { enabled = true tokens { master_file = FILE agent_env = "TOKEN" } }
		service { name = "a" token_file = FILE meta { token_env = "TOKEN" } checks = [{ ttl = "1s" token_env = "TOKEN" }] }`)
	s, err := in.Load()
	if err != nil {
		t.Fatal(err)
	}
	c, err := build(s)
	if err != nil {
		t.Fatal(err)
	}
	if want := (ACLTokens{InitialManagement: "SECRET-1", Agent: "SECRET-2"}); c.Access.Tokens != want {
		t.Errorf("the tokens are %+v, want %+v", c.Access.Tokens, want)
	}
	const service = "map[checks:[map[token:SECRET-2 ttl:1s]] meta:[map[token_env:TOKEN]] name:a token:SECRET-1]"
	if got := fmt.Sprint(c.Definitions.Services[0].Block); got != service {
		t.Errorf("the service is %s, want %s", got, service)
	}
	if reported := fmt.Sprint(s.Running()); strings.Contains(reported, "SECRET") {
		t.Errorf("the engine reports a secret: %s", reported)
	}
	for _, k := range in.Validate(build).Keys {
		if k.Verdict != Obeyed {
			t.Errorf("%+v", k)
		}
	}

	for text, key := range map[string]string{
		`encrypt_env = "SECRET"`:                       "encrypt_env",
		`encrypt_file = "SECRET"`:                      "encrypt_file",
		`encrypt_file = 1`:                             "encrypt_file",
		`encrypt = "SECRET" encrypt_env = "TOKEN"`:     "encrypt_env",
		`encrypt_file = FILE encrypt_env = "TOKEN"`:    "encrypt_file",
		`watches = [{ type = "key" token_env = "X" }]`: "watches.token_env",
	} {
		if _, err := input(text).Load(); refusedKey(err) != key || strings.Contains(err.Error(), "SECRET") {
			t.Errorf("%s: got %v, want an error about %s", text, err, key)
		}
	}
}
