// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package command

import (
	"context"
	"flag"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Call runs do with a client and a context from Client, and then releases both.
func (t *Target) Call(ctx context.Context, do func(context.Context, *api.Client) error) error {
	c, ctx, done, err := t.Client(ctx)
	if err != nil {
		return err
	}
	defer done()
	return do(ctx, c)
}

// Action returns the action of a command that takes no arguments and calls the API.
func (t *Target) Action(do func(context.Context, *api.Client) error) Action {
	return WithoutArgs(func(ctx context.Context) error { return t.Call(ctx, do) })
}

// Show defines -json, and returns the action of a command that takes no arguments and prints the result of request,
// either as JSON or with printText.
func Show[T any](t *Target, flags *flag.FlagSet, request func(context.Context, *api.Client) (T, error), printText func(io.Writer, T) error) Action {
	asJSON := flags.Bool("json", false, "print JSON")
	return t.Action(func(ctx context.Context, c *api.Client) error {
		v, err := request(ctx, c)
		if err != nil {
			return err
		}
		if *asJSON {
			return PrintJSON(t.Env.Stdout, v)
		}
		return printText(t.Env.Stdout, v)
	})
}
