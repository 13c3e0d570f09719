// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAgentTokens(t *testing.T) {
	for persist, want := range map[bool]string{false: "configured", true: "set"} {
		dir := t.TempDir()
		start := func() *Config {
			c := &Config{DefaultToken: "configured", PersistTokens: persist}
			c.Start()
			if err := c.LoadTokens(dir); err != nil {
				t.Fatal(err)
			}
			return c
		}
		c := start()
		copied := *c
		if err := c.SetToken(TokenDefault, "set"); err != nil {
			t.Fatal(err)
		}
		if dns, recovery := copied.Token(TokenDNS), copied.Token(TokenRecovery); dns != "set" || recovery != "" {
			t.Errorf("dns is %q, agent_recovery %q", dns, recovery)
		}
		c.ReloadTokens(&Config{DefaultToken: "configured", DNSToken: "new"})
		if reloaded, restarted := c.Token(TokenDefault), start().Token(TokenDefault); reloaded != "set" || restarted != want || c.Token(TokenDNS) != "new" {
			t.Errorf("persistence %t: %q after a reload, %q after a restart", persist, reloaded, restarted)
		}
	}
}

func TestAgentTokensFile(t *testing.T) {
	for text, want := range map[string]string{`{"version": 1, "tokens": {"dns": "x"}}`: "", `{"version": 2}`: "version 2", `{`: "delete the file"} {
		c, dir := &Config{PersistTokens: true}, t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, TokensFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c.Start()
		if err := c.LoadTokens(dir); want == "" && c.Token(TokenDNS) != "x" || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestReloadReplacesOnlyChangedTokens(t *testing.T) {
	edits := map[TokenKind]Config{
		TokenDefault: {DefaultToken: "new"}, TokenAgent: {AgentToken: "new"}, TokenRecovery: {RecoveryToken: "new"},
		TokenDNS: {DNSToken: "new"}, TokenRegistration: {RegistrationToken: "new"},
	}
	for edited, next := range edits {
		for kind := range edits {
			var c Config
			c.Start()
			if err := c.SetToken(kind, "set"); err != nil {
				t.Fatal(err)
			}
			c.ReloadTokens(&next)
			want := "set"
			if kind == edited {
				want = "new"
			}
			if got := c.Token(kind); got != want {
				t.Errorf("after an edit of %s, %s is %q, want %q", edited, kind, got, want)
			}
		}
	}
}

func TestDeclaredDNSTokenTakesPrecedence(t *testing.T) {
	c := Config{PersistTokens: true}
	c.Start()
	if err := errors.Join(c.LoadTokens(t.TempDir()), c.SetToken(TokenDNS, "earlier")); err != nil {
		t.Fatal(err)
	}
	c.ReloadTokens(&Config{DeclaredDNSToken: "declared"})
	err := c.SetToken(TokenDNS, "later")
	if got := c.Token(TokenDNS); got != "declared" || !errors.Is(err, ErrDeclared) {
		t.Errorf("the token is %q, and setting it returned %v", got, err)
	}
	c.ReloadTokens(&Config{})
	if got := c.Token(TokenDNS); got != "" {
		t.Errorf("removing the declaration revives the token %q", got)
	}
}
