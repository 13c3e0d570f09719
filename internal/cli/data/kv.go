// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package data

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

const kvHelp = `Read and write keys of a cluster, as consul kv does.

  $ holdfast kv put config/greeting hello
  $ holdfast kv get config/greeting
  $ holdfast kv export config/ > config.json
  $ holdfast kv delete config/greeting
  $ holdfast kv import @config.json`

// leadingSlashNote returns a note that a leading slash is part of the key, which users often overlook. It returns "" if the note
// does not apply.
func leadingSlashNote(key string) string {
	without := strings.TrimLeft(key, "/")
	if without == key || without == "" {
		return ""
	}
	return fmt.Sprintf("Note: %q and %q are different keys.", key, without)
}

// cas holds the flags of a check-and-set.
type cas struct {
	on    bool
	index uint64
}

func (c *cas) defineCAS(flags *flag.FlagSet) {
	flags.BoolVar(&c.on, "cas", false, "check-and-set: proceed only if the key's ModifyIndex equals -modify-index")
	flags.Uint64Var(&c.index, "modify-index", 0, "the `index` for -cas; 0 means that the key must not exist")
}

func (c *cas) check() error {
	if !c.on && c.index != 0 {
		return command.Usage("-modify-index requires -cas")
	}
	return nil
}

var kvDeleteCommand = command.Command{
	Synopsis: "Delete a key, or all keys with a prefix",
	Usage:    "[options] KEY",
	Help: `Deletes a key. A missing key is not an error. On a terminal, -recurse "" prompts before it deletes
all keys.

  $ holdfast kv delete config/greeting
  $ holdfast kv delete -recurse config/
  $ holdfast kv delete -cas -modify-index 42 config/greeting`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		var o kvDelete
		o.Define(env, flags)
		o.DefinePartition(flags)
		o.defineCAS(flags)
		flags.BoolVar(&o.recurse, "recurse", false, "delete every key with the prefix KEY")
		flags.BoolVar(&o.force, "force", false, "skip the confirmation before deleting all keys")
		return command.WithArg("KEY", o.run)
	},
}

type kvDelete struct {
	command.Target
	cas
	recurse, force bool
}

func (o *kvDelete) run(ctx context.Context, key string) error {
	if err := o.check(); err != nil {
		return err
	}
	if o.recurse && o.on {
		return command.Usage("-recurse and -cas are mutually exclusive")
	}
	if o.recurse && key == "" && !o.force && o.Env.Interactive() {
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
		err = c.DeleteTree(ctx, key, w)
	case o.on:
		var ok bool
		if ok, err = c.DeleteCAS(ctx, key, o.index, w); err == nil && !ok {
			err = fmt.Errorf("did not delete %s: its ModifyIndex is not %d", key, o.index)
		}
	default:
		err = c.Delete(ctx, key, w)
	}
	if err != nil {
		return err
	}
	if o.recurse {
		printable.Fprintf(o.Env.Stdout, "Success! Deleted keys with prefix: %s\n", key)
	} else {
		printable.Fprintf(o.Env.Stdout, "Success! Deleted key: %s\n", key)
	}
	return nil
}
