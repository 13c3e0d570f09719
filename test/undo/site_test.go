// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package undo

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/history"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/keys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/operator"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/sessions"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/transfer"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/test/cluster"
)

const rootToken = "root"

// A site is a cluster, whose clients call one server.
type site struct {
	*cluster.Cluster
	t                  *testing.T
	address, tokenFile string
}

// newSite starts servers whose clocks are off by the given times.
func newSite(t *testing.T, o cluster.Options, clocks map[string]time.Duration) *site {
	o.Configure = func(cfg *node.Config) {
		cfg.Restrictions.ACL = node.ACLConfig{Enabled: true, Deny: true, InitialManagementToken: rootToken}
		offset := clocks[cfg.Node]
		cfg.TimeOfDay = func() time.Time { return time.Now().Add(offset) }
	}
	s := &site{Cluster: cluster.New(t, o), t: t, tokenFile: filepath.Join(t.TempDir(), "token")}
	s.must(os.WriteFile(s.tokenFile, []byte(rootToken), 0o600))
	s.address = s.Node(s.Leader("default")).HTTPAddr()
	for store := range max(o.Stores, 1) {
		s.eventually("holdfast kv history -partition " + node.PartitionName(store) + " any")
	}
	return s
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) client(token string) *api.Client {
	c, err := api.New(api.Config{Addresses: []string{s.address}, Header: map[string][]string{"X-Consul-Token": {token}}})
	s.must(err)
	s.t.Cleanup(c.Close)
	return c
}

// token returns a new token that may write a prefix, and use sessions.
func (s *site) token(prefix string) api.ACLToken {
	admin, ctx := s.client(rootToken), s.t.Context()
	rules := fmt.Sprintf(`key_prefix %q { policy = "write" } session_prefix "" { policy = "write" }`, prefix)
	policy, err := admin.SetACLPolicy(ctx, api.ACLPolicy{Name: strings.ReplaceAll(prefix, "/", "-"), Rules: rules})
	s.must(err)
	token, err := admin.CreateACLToken(ctx, api.ACLToken{Policies: []api.ACLLink{{ID: policy.ID}}})
	s.must(err)
	return token
}

// try runs a command line without quotes as an operator, and returns all its output.
func (s *site) try(line string) (string, error) { return s.tryAs(s.tokenFile, line) }

func (s *site) tryAs(tokenFile, line string) (string, error) {
	var out strings.Builder
	args := append(strings.Fields(line)[1:], "-http-addr", s.address, "-token-file", tokenFile)
	env := command.Env{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Getenv: func(string) string { return "" }}
	commands := command.NewSet(history.Commands(), keys.Commands(), operator.Commands(), sessions.Commands(), transfer.Commands())
	if code := commands.Run(s.t.Context(), args, env); code != 0 {
		return "", fmt.Errorf("%s: %s", line, out.String())
	}
	return out.String(), nil
}

func (s *site) eventually(line string) (out string) {
	s.t.Helper()
	cluster.Eventually(s.t, line, func() (err error) {
		out, err = s.try(line)
		return err
	})
	return out
}

var undoHint = regexp.MustCompile(`To undo .*: (holdfast .*)`)

// advice returns the last undo that a command prints.
func (s *site) advice(line string) (undo string) {
	s.t.Helper()
	cluster.Eventually(s.t, "the advice of "+line, func() error {
		out := s.eventually(line)
		matches := undoHint.FindAllStringSubmatch(out, -1)
		if matches == nil {
			return errors.New(out)
		}
		undo = matches[len(matches)-1][1]
		return nil
	})
	return undo
}
