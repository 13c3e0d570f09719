// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

// tokenKinds translates the names in Consul's command to those of the API.
var tokenKinds = map[string]string{"recovery": "agent_recovery", "master": "agent_recovery"}

var setAgentTokenCommand = command.Command{
	Synopsis: "Set one of a node's own tokens",
	Usage:    "[options] TYPE SECRET",
	Help: `Sets a token of the node that the command connects to. It lasts until a restart or reload, unless
acl.enable_token_persistence is set. SECRET is @FILE, - for standard input, or the secret itself,
which other users can see in the process list. An empty secret unsets the token.

TYPE is default, dns, recovery, config_file_service_registration or agent. A service in a
configuration file without its own token uses the first of config_file_service_registration, default
and agent that is set. The type replication is accepted, and has no effect.

  $ holdfast acl set-agent-token dns @dns.token`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		return func(ctx context.Context, args []string) error {
			if len(args) != 2 {
				return command.Usage("expected a type and a secret")
			}
			secret, err := textOf(env, args[1])
			if err != nil {
				return err
			}
			return t.Call(ctx, func(ctx context.Context, c *api.Client) error {
				if err := c.SetAgentToken(ctx, cmp.Or(tokenKinds[args[0]], args[0]), strings.TrimSpace(secret)); err != nil {
					return err
				}
				fmt.Fprintf(env.Stdout, "ACL token %q set successfully\n", args[0])
				return nil
			})
		}
	},
}
