// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"testing"
)

func TestReplaceAPITokens(t *testing.T) {
	dir := t.TempDir()
	c := &Config{PersistTokens: true, DefaultToken: "configured", DeclaredDNSToken: "declared"}
	c.Start()
	next := tokenSet{TokenAgent: "agent", TokenDNS: "dns"}
	if err := errors.Join(c.LoadTokens(dir), c.SetToken(TokenDefault, "set"), c.ReplaceAPITokens(next)); err != nil {
		t.Fatal(err)
	}
	if got := c.APITokens(); !maps.Equal(got, tokenSet{TokenAgent: "agent"}) || c.Token(TokenDefault) != "configured" {
		t.Errorf("the tokens are %v, and the default is %q", got, c.Token(TokenDefault))
	}

	file := filepath.Join(dir, TokensFile)
	if err := errors.Join(os.Remove(file), c.ReplaceAPITokens(next)); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(file); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("equal tokens were written again: %v", err)
	}
}
