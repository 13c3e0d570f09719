// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package data

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/cli/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/internal/consuldata"
)

var importCommand = command.Command{
	Synopsis: "Import the keys of a Consul cluster",
	Usage:    "[options] FILE",
	Help: `Imports keys, with values and flags, from the output of consul snapshot save or consul kv export.
Services, sessions, locks and ACLs in a snapshot are not imported.

The whole file is validated first. Nothing is written if it is corrupt, or if a key is too large or
already exists. Use -force to resume an interrupted import.

  $ holdfast import -dry-run consul.snap   (only count the keys)
  $ holdfast import consul.snap
  $ holdfast import -force keys.json`,
	Define: func(env *command.Env, flags *flag.FlagSet) func(context.Context, []string) error {
		var o importFile
		o.Define(env, flags)
		o.DefinePartition(flags)
		flags.BoolVar(&o.force, "force", false, "overwrite existing keys")
		flags.BoolVar(&o.dryRun, "dry-run", false, "check the file and the cluster, and write nothing")
		flags.BoolVar(&o.json, "json", false, "print JSON")
		return o.run
	},
}

type importFile struct {
	command.Target
	force, dryRun, json bool
}

func (o *importFile) run(ctx context.Context, args []string) error {
	if len(args) != 1 {
		return command.Usage("one FILE is needed, %d given", len(args))
	}
	f, err := os.Open(args[0])
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // it was only read
	file := command.Interruptible(ctx, f)
	c, _, done, err := o.Client(ctx)
	if err != nil {
		return err
	}
	defer done()

	keys := map[string]bool{}
	err = consuldata.Read(file, func(e consuldata.Entry) error {
		if keys[e.Key] {
			return fmt.Errorf("the key %q is in it twice", e.Key)
		}
		keys[e.Key] = true
		return nil
	})
	if err != nil {
		return unusable(args[0], err)
	}
	there, example, err := o.there(ctx, c, keys)
	if err != nil {
		return err
	}
	if there > 0 && !o.force {
		return &agentapi.Error{What: "nothing was imported", Why: fmt.Sprintf("the cluster has %d of the %d keys already, such as %q", there, len(keys), example),
			Next: "Give -force to overwrite them with those of the file."}
	}
	if o.dryRun {
		return o.report("can be imported", len(keys), there)
	}
	if _, err := f.Seek(0, 0); err != nil {
		return err
	}
	i := importer{env: o.Env, c: c, partition: o.Partition, create: !o.force, total: len(keys)}
	if err := i.run(ctx, func(key func(consuldata.Entry) error) error { return consuldata.Read(file, key) }); err != nil {
		return &agentapi.Error{What: fmt.Sprintf("the import ended early: %d of %d keys are written", i.done.Load(), len(keys)), Why: err.Error(),
			Next: "Run it again with -force to write them all.", Err: err}
	}
	return o.report("imported", len(keys), there)
}

// there counts the keys that the cluster has.
func (o *importFile) there(ctx context.Context, c *api.Client, keys map[string]bool) (n int, example string, err error) {
	names, _, err := c.Keys(ctx, "", "", api.Read{Partition: o.Partition})
	for _, name := range names {
		if keys[name] {
			if n++; n == 1 {
				example = name
			}
		}
	}
	return n, example, err
}

func (o *importFile) report(what string, keys, there int) error {
	if o.json {
		return command.PrintJSON(o.Env.Stdout, map[string]int{"keys": keys, "overwritten": there})
	}
	fmt.Fprintf(o.Env.Stdout, "Keys %s: %d", what, keys)
	if there > 0 {
		fmt.Fprintf(o.Env.Stdout, ", %d of them overwritten", there)
	}
	fmt.Fprintln(o.Env.Stdout)
	return nil
}

// unusable says what to do about a file that is refused.
func unusable(name string, err error) error {
	e := &agentapi.Error{What: "nothing was imported", Why: fmt.Sprintf("%s: %v", name, err), Err: err,
		Next: "Save it again with `consul snapshot save FILE` or `consul kv export > FILE`."}
	switch {
	case errors.Is(err, consuldata.ErrHoldfast):
		e.Next = "Use `holdfast snapshot restore`."
	case errors.Is(err, consuldata.ErrLimit):
		e.Next = "Change the key in Consul, or take it out of its export."
	}
	return e
}
