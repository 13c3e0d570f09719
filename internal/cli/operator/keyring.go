// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operator

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

var keyringCommand = command.Command{
	Synopsis: "Rotate the gossip encryption key",
	Usage:    "-list | -install KEY | -use KEY | -remove KEY [options]",
	Help: `Manages the gossip keys of a cluster that has encrypt set. To rotate without downtime, install a new
key, use it, remove the old one, and then update encrypt. Only running nodes are changed: start all
of them first. KEY is the key in base64, or @FILE.

  $ holdfast keyring -install @new.key
  $ holdfast keyring -use @new.key
  $ holdfast keyring -remove @old.key
  $ holdfast keyring -list`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		list := flags.Bool("list", false, "list the keys, and how many nodes have each")
		install := flags.String("install", "", "add a `key` to all nodes")
		use := flags.String("use", "", "encrypt with an installed `key`")
		remove := flags.String("remove", "", "remove a `key` from all nodes")
		asJSON := flags.Bool("json", false, "print the list as JSON")
		return t.Action(func(ctx context.Context, c *api.Client) error {
			key := *install + *use + *remove
			var change func(context.Context, string) error
			switch {
			case *list && key == "":
				return listKeys(ctx, env, c, *asJSON)
			case *list || key == "":
			case key == *install:
				change = c.InstallKey
			case key == *use:
				change = c.UseKey
			case key == *remove:
				change = c.RemoveKey
			}
			if change == nil {
				return command.Usage("specify exactly one of -list, -install, -use and -remove")
			}
			if file, ok := strings.CutPrefix(key, "@"); ok {
				text, err := textfile.Read(file, command.MaxTokenSize)
				if err != nil {
					return err
				}
				key = strings.TrimSpace(string(text))
			}
			if err := change(ctx, key); err != nil {
				return err
			}
			fmt.Fprintln(env.Stdout, "All running nodes have updated their keyring.")
			return nil
		})
	},
}

func listKeys(ctx context.Context, env *command.Env, c *api.Client, asJSON bool) error {
	keyring, err := c.Keyring(ctx)
	if err != nil {
		return err
	}
	if asJSON {
		return command.PrintJSON(env.Stdout, keyring)
	}
	w := command.NewTable(env.Stdout, "KEY", "INSTALLED", "PRIMARY")
	for _, key := range slices.Sorted(maps.Keys(keyring.Keys)) {
		w.Printf("%s\t%d/%d\t%d/%d\n", key, keyring.Keys[key], keyring.NumNodes, keyring.PrimaryKeys[key], keyring.NumNodes)
	}
	return w.Flush()
}
