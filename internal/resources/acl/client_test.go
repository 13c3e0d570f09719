// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// An API error is reported at the attribute that caused it, with a remedy.
func TestAPIProblem(t *testing.T) {
	for _, c := range []struct {
		status            int
		body, field, next string
	}{
		{400, `No such ACL policy: "ops"`, "policies", "holdfast_acl_policy.NAME.id"},
		{400, `No such ACL role: "ops"`, "roles", "holdfast_acl_role.NAME.id"},
		{500, "Invalid SecretID: it is in use by another token", "secret_id_wo", "a unique secret"},
		{500, `Invalid Role: A Role with Name "ops" already exists`, "name", "another name"},
		{401, "ACL support disabled", "", "acl.enabled"},
		{403, "Permission denied", "", "HOLDFAST_HTTP_TOKEN"},
		{404, "Requested role does not exist: ACL not found", "", "plan again"},
	} {
		p := apiProblem("The role could not be created", fmt.Errorf("wrapped: %w", &api.Error{Status: c.status, Body: c.body}))
		if p.Field != c.field || !strings.Contains(p.Why, c.body) || !strings.Contains(p.Next, c.next) {
			t.Errorf("%s: %+v", c.body, p)
		}
	}
}

// Each of several queued changes has the whole timeout. It fails if exclusively waits for the lock within do. No request is sent.
func TestQueuedChangesHaveTheirOwnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := base{env: &env.Env{}}
		endpoints := types.MapValueMust(types.StringType, map[string]attr.Value{"a": types.StringValue("http://127.0.0.1:1")})
		results := make(chan error, 3)
		for range cap(results) {
			go func() {
				w := Where{ClusterID: types.StringValue("c"), Endpoints: endpoints}
				results <- b.exclusively(t.Context(), &w, tokenKind, func(ctx context.Context, _ *api.Client) error {
					time.Sleep(requestTimeout - time.Second)
					return ctx.Err()
				})
			}()
		}
		for range cap(results) {
			if err := <-results; err != nil {
				t.Error(err)
			}
		}
	})
}

// A cluster that hangs costs the queued changes one timeout together, and a later change is attempted again. It fails if
// Exclusively does not count timeouts. No request is sent.
func TestQueuedChangesFailAfterATimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := base{env: &env.Env{}}
		endpoints := types.MapValueMust(types.StringType, map[string]attr.Value{"a": types.StringValue("http://127.0.0.1:1")})
		change := func(fn func(context.Context, *api.Client) error) error {
			return b.exclusively(t.Context(), &Where{ClusterID: types.StringValue("c"), Endpoints: endpoints}, tokenKind, fn)
		}
		hang := func(ctx context.Context, _ *api.Client) error {
			<-ctx.Done()
			return fmt.Errorf("%w: %w", api.ErrOutcomeUnknown, ctx.Err())
		}
		start := time.Now()
		results := make(chan error, 10)
		for range cap(results) {
			go func() { results <- change(hang) }()
		}
		skipped := 0
		for range cap(results) {
			if errors.Is(<-results, env.ErrNotAttempted) {
				skipped++
			}
		}
		if took := time.Since(start); took != requestTimeout || skipped != cap(results)-1 {
			t.Errorf("it took %v, and %d changes were not attempted", took, skipped)
		}
		if err := change(func(context.Context, *api.Client) error { return nil }); err != nil {
			t.Errorf("a later change: %v", err)
		}
	})
}
