// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"context"
	"flag"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Show builds a command that fetches one value from a node, and prints it as text or as JSON.
func Show[T any](t *Target, flags *flag.FlagSet, ask func(context.Context, *api.Client) (T, error), person func(T) error) func(context.Context, []string) error {
	asJSON := flags.Bool("json", false, "print JSON")
	return func(ctx context.Context, args []string) error {
		if err := NoArgs(args); err != nil {
			return err
		}
		c, ctx, done, err := t.Client(ctx)
		if err != nil {
			return err
		}
		defer done()
		v, err := ask(ctx, c)
		if err != nil {
			return err
		}
		if *asJSON {
			return PrintJSON(t.Env.Stdout, v)
		}
		return person(v)
	}
}

// Change is a command without arguments that changes something.
func (t *Target) Change(do func(context.Context, *api.Client) error) func(context.Context, []string) error {
	return func(ctx context.Context, args []string) error {
		if err := NoArgs(args); err != nil {
			return err
		}
		c, ctx, done, err := t.Client(ctx)
		if err != nil {
			return err
		}
		defer done()
		return do(ctx, c)
	}
}
