// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package harness

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// EnableACLs turns on default-deny ACLs in a running cluster, and returns when every node enforces them. The UUID secret
// becomes the management token. nodes say how to reach each node without a token; the first one must be a server. Each
// step is retried for up to limit.
func EnableACLs(ctx context.Context, nodes []api.Config, secret string, limit time.Duration) error {
	owner := nodes[0]
	owner.Header = http.Header{"X-Consul-Token": {secret}}
	bootstrap := func(ctx context.Context, c *api.Client) error {
		_, err := c.BootstrapACLs(ctx, secret)
		return err
	}
	steps := []step{
		{"enabling ACLs", owner, setting("acl.enabled", "true")},
		{"bootstrapping ACLs", nodes[0], bootstrap},
		{"setting the default policy", owner, setting("acl.default_policy", "deny")},
	}
	for _, node := range nodes {
		steps = append(steps, step{"checking the default policy", node, checkDenied})
	}
	for _, s := range steps {
		if err := s.run(ctx, limit); err != nil {
			return fmt.Errorf("%s at %v: %w", s.what, s.at.Addresses, err)
		}
	}
	return nil
}

// A step is a request that is repeated until it succeeds.
type step struct {
	what string
	at   api.Config
	try  func(context.Context, *api.Client) error
}

// run uses a client of its own, so that no connection remains open during a measurement.
func (s step) run(ctx context.Context, limit time.Duration) error {
	c, err := api.New(s.at)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = wait.Poll(ctx, 50*time.Millisecond, limit, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
		defer cancel()
		return s.try(ctx, c)
	})
	return err
}

func setting(name, value string) func(context.Context, *api.Client) error {
	return func(ctx context.Context, c *api.Client) error {
		return c.SetSettings(ctx, map[string]*string{name: &value})
	}
}

// checkDenied uses a stale read, so that a follower decides by its own state.
func checkDenied(ctx context.Context, anonymous *api.Client) error {
	_, _, err := anonymous.Get(ctx, "anonymous", api.Read{Consistency: api.Stale})
	if refusal, ok := errors.AsType[*api.Error](err); ok && refusal.Status == http.StatusForbidden {
		return nil
	}
	return errors.Join(errors.New("an anonymous read is not denied"), err)
}
