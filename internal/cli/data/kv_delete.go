// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package data

import (
	"cmp"
	"context"
	"flag"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

var kvDeleteCommand = command.Command{
	Synopsis: "Delete a key, or all keys with a prefix",
	Usage:    "[options] KEY",
	Help: `Deletes a key. A missing key is not an error. On a terminal, -recurse "" prompts before it deletes
all keys.

  $ holdfast kv delete config/greeting
  $ holdfast kv delete -recurse config/
  $ holdfast kv delete -cas -modify-index 42 config/greeting`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var o kvDelete
		o.Define(env, flags)
		o.DefinePartition(flags)
		o.defineCAS(flags)
		flags.BoolVar(&o.recurse, "recurse", false, "delete every key with the prefix KEY")
		flags.BoolVar(&o.force, "force", false, "skip the confirmation before deleting all keys")
		return o.run
	},
}

type kvDelete struct {
	command.Target
	cas
	recurse, force bool
}

func (o *kvDelete) run(ctx context.Context, args []string) error {
	if len(args) != 1 {
		return command.Usage("expected one KEY, got %d", len(args))
	}
	if err := o.check(); err != nil {
		return err
	}
	if o.recurse && o.on {
		return command.Usage("-recurse and -cas are mutually exclusive")
	}
	if o.recurse && args[0] == "" && !o.force && o.Env.Interactive() {
		if err := o.Env.Confirm(fmt.Sprintf("Delete ALL keys of the partition %s?", cmp.Or(o.Partition, "default")), "yes"); err != nil {
			return err
		}
	}
	c, ctx, done, err := o.Client(ctx)
	if err != nil {
		return err
	}
	defer done()
	w := api.Write{Partition: o.Partition}
	switch {
	case o.recurse:
		err = c.DeleteTree(ctx, args[0], w)
	case o.on:
		var ok bool
		if ok, err = c.DeleteCAS(ctx, args[0], o.index, w); err == nil && !ok {
			err = fmt.Errorf("did not delete %s: its ModifyIndex is not %d", args[0], o.index)
		}
	default:
		err = c.Delete(ctx, args[0], w)
	}
	if err != nil {
		return err
	}
	if o.recurse {
		printable.Fprintf(o.Env.Stdout, "Success! Deleted keys with prefix: %s\n", args[0])
	} else {
		printable.Fprintf(o.Env.Stdout, "Success! Deleted key: %s\n", args[0])
	}
	return nil
}
