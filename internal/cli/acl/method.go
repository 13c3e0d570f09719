// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
)

const authMethodHelp = `An auth method lets applications log in with a JWT or a Kubernetes service account token. Its
binding rules decide what the resulting ACL tokens may do.

  $ holdfast acl auth-method create -name nomad -type jwt -config @nomad.json
  $ holdfast acl auth-method list`

func printMethod(w io.Writer, m api.ACLAuthMethod) error {
	for _, f := range [][2]string{{"Name", m.Name}, {"Type", m.Type}, {"Display name", m.DisplayName}, {"Description", m.Description}, {"Max token TTL", m.MaxTokenTTL}, {"Token locality", m.TokenLocality}} {
		printField(w, f[0], f[1])
	}
	fmt.Fprintln(w, "Config:")
	return command.PrintJSON(w, m.Config)
}

// defineMethod defines the flags of an auth method's fields. The returned function copies the flags that were set into
// an auth method.
func defineMethod(env *command.Env, flags *flag.FlagSet) func(*api.ACLAuthMethod) error {
	config := flags.String("config", "", "configuration as a `JSON` object, @FILE, or - for standard input")
	flags.String("description", "", "`text` that describes the auth method")
	flags.String("display-name", "", "`name` to show in user interfaces")
	flags.Duration("max-token-ttl", 0, "lifetime of its tokens, a `duration` of at least 1m (default: unlimited)")
	flags.String("token-locality", "", "`local` or global; sets the Local field of its tokens")
	return func(m *api.ACLAuthMethod) error {
		setGiven(flags, map[string]*string{"description": &m.Description, "display-name": &m.DisplayName, "max-token-ttl": &m.MaxTokenTTL, "token-locality": &m.TokenLocality})
		if *config == "" {
			return nil
		}
		text, err := textOf(env, *config)
		if err == nil && !json.Valid([]byte(text)) {
			err = command.Usage("-config is not valid JSON: to read a file, write @FILE")
		}
		m.Config = json.RawMessage(text)
		return err
	}
}

// setGiven copies the values of the flags that are on the command line.
func setGiven(flags *flag.FlagSet, fields map[string]*string) {
	flags.Visit(func(f *flag.Flag) {
		if to := fields[f.Name]; to != nil {
			*to = f.Value.String()
		}
	})
}

// read reads the object that a required flag names.
func read[T any](ctx context.Context, kind, flagName, value string, get func(context.Context, string) (T, error)) (one T, err error) {
	if value == "" {
		return one, command.Usage("-%s is required", flagName)
	}
	if one, err = get(ctx, value); errors.Is(err, api.ErrNoACL) {
		err = fmt.Errorf("%s %q does not exist", kind, value)
	}
	return one, err
}

var authMethodCreateCommand = command.Command{
	Synopsis: "Create an auth method",
	Usage:    "-name NAME -config JSON [options]",
	Help: `Creates an auth method and prints it. The configuration of the type jwt needs one of JWKSURL,
OIDCDiscoveryURL and JWTValidationPubKeys; the ACL reference lists all fields.

  $ holdfast acl auth-method create -name nomad -type jwt -config @nomad.json`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		name := flags.String("name", "", "`name` of the auth method")
		kind := flags.String("type", api.AuthMethodJWT, "`type` of the auth method: jwt or kubernetes")
		apply := defineMethod(env, flags)
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLAuthMethod, error) {
			m := api.ACLAuthMethod{Name: *name, Type: *kind}
			if *name == "" {
				return m, command.Usage("-name is required")
			}
			if err := apply(&m); err != nil {
				return m, err
			}
			return c.CreateACLAuthMethod(ctx, m)
		}, printMethod)
	},
}

var authMethodReadCommand = command.Command{
	Synopsis: "Show an auth method",
	Usage:    "-name NAME [options]",
	Help: `Shows an auth method with its configuration.

  $ holdfast acl auth-method read -name nomad`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		name := flags.String("name", "", "`name` of the auth method")
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLAuthMethod, error) {
			return read(ctx, "auth method", "name", *name, c.ACLAuthMethod)
		}, printMethod)
	},
}

var authMethodUpdateCommand = command.Command{
	Synopsis: "Update an auth method",
	Usage:    "-name NAME [options]",
	Help: `Updates the specified fields of an auth method. -config replaces the whole configuration. Existing
tokens stay valid.

  $ holdfast acl auth-method update -name ci -max-token-ttl 1h`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		name := flags.String("name", "", "`name` of the auth method")
		apply := defineMethod(env, flags)
		return show(t, flags, func(ctx context.Context, c *api.Client) (api.ACLAuthMethod, error) {
			m, err := read(ctx, "auth method", "name", *name, c.ACLAuthMethod)
			if err != nil {
				return m, err
			}
			if err := apply(&m); err != nil {
				return m, err
			}
			return c.UpdateACLAuthMethod(ctx, m)
		}, printMethod)
	},
}

var authMethodDeleteCommand = command.Command{
	Synopsis: "Delete an auth method and its tokens",
	Usage:    "-name NAME [options]",
	Help: `Deletes an auth method, its binding rules, and all tokens that were created by logging in with it.

  $ holdfast acl auth-method delete -name nomad`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		name := flags.String("name", "", "`name` of the auth method")
		return deleteAction(env, flags, func(ctx context.Context, c *api.Client) (deletion, error) {
			m, err := read(ctx, "auth method", "name", *name, c.ACLAuthMethod)
			return authMethodDeletion(c, m.Name), err
		})
	},
}

var authMethodListCommand = command.Command{
	Synopsis: "List auth methods",
	Usage:    "[options]",
	Help: `Lists all auth methods.

  $ holdfast acl auth-method list`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		list := func(ctx context.Context, c *api.Client) ([]api.ACLAuthMethod, error) { return c.ACLAuthMethods(ctx) }
		return show(t, flags, list, func(out io.Writer, all []api.ACLAuthMethod) error {
			w := command.NewTable(out, "NAME", "TYPE", "TOKEN TTL", "DESCRIPTION")
			for _, m := range all {
				w.Row(m.Name, m.Type, command.OrDash(m.MaxTokenTTL), command.OrDash(m.Description))
			}
			return w.Flush()
		})
	},
}
