// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keys

import (
	"context"
	"errors"
	"flag"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

var txnCommand = command.Command{
	Synopsis: "Apply several key operations atomically",
	Usage:    "[options] FILE | -",
	Help: `Applies the operations in FILE atomically. If the transaction fails, it prints the reason and exits
with status 1. FILE contains the JSON of Consul's /v1/txn: up to 128 operations, with values in
base64. Results are printed as by kv get -recurse.

The verbs set, cas, delete, delete-cas, delete-tree, lock and unlock write; get, get-or-empty and
get-tree read; check-index, check-session and check-not-exists are preconditions.

  $ echo '[{"KV": {"Verb": "set", "Key": "a", "Value": "b25l"}}, {"KV": {"Verb": "get", "Key": "a"}}]' > change.json
  $ holdfast txn change.json
  $ holdfast txn -json - < change.json`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		t.DefinePartition(flags)
		asJSON := flags.Bool("json", false, "print the response as JSON, even if the transaction fails")
		return func(ctx context.Context, args []string) error {
			if len(args) != 1 {
				return command.Usage("expected one FILE, or - for standard input; got %d arguments", len(args))
			}
			return txn(ctx, t, args[0], *asJSON)
		}
	},
}

// txnResponse is Consul's response to a transaction.
type txnResponse struct {
	Results []txnResult
	Errors  []api.TxnOpError
}

type txnResult struct{ KV api.KVPair }

func txn(ctx context.Context, t *command.Target, file string, asJSON bool) error {
	var written []struct{ KV *api.TxnOp }
	d, err := command.ReadDocument(t.Env, file, &written, "the transaction cannot be read", "Nothing was changed. See holdfast txn -help for an example.")
	if err != nil {
		return err
	}
	ops := make([]api.TxnOp, len(written))
	for i, w := range written {
		if w.KV == nil {
			return &problem.Cause{What: "the transaction cannot be read", Why: fmt.Sprintf("%s: operation %d has no KV", d.Name, i), Next: "Nothing was changed."}
		}
		ops[i] = *w.KV
	}
	c, ctx, done, err := t.Client(ctx)
	if err != nil {
		return err
	}
	defer done()
	pairs, err := c.Txn(ctx, ops, t.Partition)
	refused, ok := errors.AsType[*api.TxnError](err)
	if err != nil && !ok {
		return err
	}
	if asJSON {
		var answer txnResponse
		for _, p := range pairs {
			answer.Results = append(answer.Results, txnResult{p})
		}
		if ok {
			answer.Errors = refused.Errors
		}
		if err := command.PrintJSON(t.Env.Stdout, answer); err != nil || !ok {
			return err
		}
		return command.ExitCode(command.ExitFailed)
	}
	if ok {
		for _, e := range refused.Errors {
			printable.Fprintf(t.Env.Stderr, "Error: operation %d: %s\n", e.OpIndex, e.What)
		}
		fmt.Fprintln(t.Env.Stderr, "Nothing was changed.")
		return command.ExitCode(command.ExitFailed)
	}
	for _, p := range pairs {
		if p.Value != nil {
			key, value := t.Env.Pair(p.Key, string(p.Value))
			fmt.Fprintf(t.Env.Stdout, "%s:%s\n", key, value)
		}
	}
	fmt.Fprintf(t.Env.Stderr, "Success! Operations applied: %d\n", len(ops))
	return nil
}
