// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
)

const aclHelp = `Manage access control. A client presents a token, whose policies grant access to keys, services,
nodes and other resources. ACLs are disabled by default.

  $ holdfast acl enable
  $ holdfast acl bootstrap
  $ export HOLDFAST_HTTP_TOKEN=…
  $ holdfast acl policy create -name app -rules 'key_prefix "app/" { policy = "write" }'
  $ holdfast acl token create -description "the app" -policy-name app
  $ holdfast acl enable -default-policy deny`

var aclEnableCommand = command.Command{
	Synopsis: "Enable ACLs",
	Usage:    "[options]",
	Help: `Enables ACL enforcement on every node, without a restart. With the default policy "allow", only ACL
management and requests that a rule denies are restricted. With "deny", every request needs a rule
that allows it: distribute tokens to clients first.

  $ holdfast acl enable
  $ holdfast acl enable -default-policy deny`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		policy := flags.String("default-policy", "", "`allow` or deny requests that no rule matches (default: unchanged, initially allow)")
		return t.Action(func(ctx context.Context, c *api.Client) error {
			settings := map[string]*string{"acl.enabled": new("true")}
			if *policy != "" {
				if *policy != "allow" && *policy != "deny" {
					return command.Usage("-default-policy is %q: use allow or deny", *policy)
				}
				settings["acl.default_policy"] = policy
			}
			if err := c.SetSettings(ctx, settings); err != nil {
				return err
			}
			// ACLs are already enabled, so a failure to read the setup or the status does not fail the command.
			result := "ACLs are enabled."
			if s, err := c.Setup(ctx); err != nil || s.ACLBootstrapOpen || s.ACLBootstrapRestricted {
				result += " If no token exists yet, create the first one: holdfast acl bootstrap"
			}
			fmt.Fprintln(env.Stdout, result)
			if node, err := c.Stores(ctx); err == nil && node.Unauthenticated {
				fmt.Fprintln(env.Stderr, unauthenticatedWarning)
			}
			return nil
		})
	},
}

const unauthenticatedWarning = "Warning: ACLs are not enforced on the server port, because it requires neither TLS nor a gossip key. Anyone who can reach it can join " +
	"the cluster, and read and write all data without a token. Give every node certificates or a gossip key; until then, restrict the port with a firewall."

var aclDisableCommand = command.Command{
	Synopsis: "Disable ACLs",
	Usage:    "[options]",
	Help: `Disables ACL enforcement. Tokens, policies and roles are kept.

  $ holdfast acl disable`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		return t.Action(func(ctx context.Context, c *api.Client) error {
			if err := c.SetSettings(ctx, map[string]*string{"acl.enabled": new("false")}); err != nil {
				return err
			}
			fmt.Fprintln(env.Stdout, "ACLs are disabled: every client that can reach a node has full access.")
			return nil
		})
	},
}

var aclBootstrapCommand = command.Command{
	Synopsis: "Create the initial management token",
	Usage:    "[options] [FILE]",
	Help: `Creates and prints the initial management token. A cluster can be bootstrapped once. FILE contains
the secret to use, a UUID; "-" reads standard input.

A cluster that Terraform or holdfast cluster created requires a server's owner token while its default
policy is "deny" (acl.restrict_bootstrap). Run the command as root on a server: it gets that token
from the host agent.

If you lose the token, run this command again, write the reset index from the error to the file
acl-bootstrap-reset in the first store's directory on the queried node, and retry. With
acl.restrict_bootstrap, that needs the node's owner token or its agent recovery token.

  $ holdfast acl bootstrap`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewTarget(env, flags)
		asJSON := flags.Bool("json", false, "print JSON")
		socket := flags.String("agent-socket", units.DefaultSocket, "`path` of the agent's socket, used to get the owner token")
		return func(ctx context.Context, args []string) error {
			if len(args) > 1 {
				return command.Usage("specify at most one file")
			}
			secret := ""
			if len(args) == 1 {
				text, err := readText(env, args[0], command.MaxTokenSize)
				if err != nil {
					return err
				}
				secret = strings.TrimSpace(text)
			}
			owner := t.DefaultToOwnerToken(ctx, *socket)
			c, ctx, done, err := t.Client(ctx)
			if err != nil {
				return err
			}
			defer done()
			if owner {
				command.AwaitOwnerToken(ctx, c, "")
			}
			token, err := c.BootstrapACLs(ctx, secret)
			if err != nil {
				return err
			}
			if *asJSON {
				return command.PrintJSON(env.Stdout, token)
			}
			return printObject(env, token, false, printToken)
		}
	},
}

// readText reads a file, or standard input for "-".
func readText(env *command.Env, file string, limit int64) (string, error) {
	b, err := env.ReadText(file, limit)
	return string(b), err
}

// maxRules is the engine's limit for the rules of a policy.
const maxRules = 128 << 10

// textOf resolves an argument that is the text itself, @FILE, or "-" for standard input.
func textOf(env *command.Env, given string) (string, error) {
	return limitedTextOf(env, given, maxRules)
}

func limitedTextOf(env *command.Env, given string, limit int64) (string, error) {
	if file, ok := strings.CutPrefix(given, "@"); ok {
		return readText(env, file, limit)
	}
	if given == "-" {
		return readText(env, given, limit)
	}
	return given, nil
}

// selector holds the flags that select an ACL object by ID or by name.
type selector struct {
	env      *command.Env
	kind     string
	id, name string
}

func newSelector(env *command.Env, flags *flag.FlagSet, kind string) *selector {
	w := &selector{env: env, kind: kind}
	flags.StringVar(&w.id, "id", "", "`ID` of the "+w.kind)
	flags.StringVar(&w.name, "name", "", "`name` of the "+w.kind+", instead of its ID")
	return w
}

// find reads the object that w selects. Exactly one of -id and -name must be set.
func find[T any](ctx context.Context, w *selector, byID, byName func(context.Context, string) (T, error)) (one T, err error) {
	switch {
	case (w.id == "") == (w.name == ""):
		return one, command.Usage("specify either -id or -name")
	case w.id != "":
		one, err = byID(ctx, w.id)
	default:
		one, err = byName(ctx, w.name)
	}
	if errors.Is(err, api.ErrNoACL) {
		return one, fmt.Errorf("%s %q not found", w.kind, w.id+w.name)
	}
	return one, err
}

// links collects the values of flags that refer to policies or roles.
type links []api.ACLLink

func (l *links) addID(id string) error {
	*l = append(*l, api.ACLLink{ID: id})
	return nil
}

func (l *links) addName(name string) error {
	*l = append(*l, api.ACLLink{Name: name})
	return nil
}

// identities holds the -service-identity and -node-identity flags.
type identities struct {
	services []api.ACLServiceIdentity
	nodes    []api.ACLNodeIdentity
}

func (i *identities) define(flags *flag.FlagSet, prefix string) {
	flags.Func(prefix+"service-identity", "`name` of a service identity, which may register that service and discover others; may be repeated", func(s string) error {
		name, datacenters, _ := strings.Cut(s, ":")
		one := api.ACLServiceIdentity{ServiceName: name}
		if datacenters != "" {
			one.Datacenters = strings.Split(datacenters, ",")
		}
		i.services = append(i.services, one)
		return nil
	})
	flags.Func(prefix+"node-identity", "`name` of a node identity, which may register that node, or NAME:DATACENTER; may be repeated", func(s string) error {
		name, datacenter, _ := strings.Cut(s, ":")
		i.nodes = append(i.nodes, api.ACLNodeIdentity{NodeName: name, Datacenter: datacenter})
		return nil
	})
}

// printField prints one "name: value" line. It prints nothing if the value is empty.
func printField(w io.Writer, name, value string) {
	if value != "" {
		printable.Fprintf(w, "%-18s %s\n", name+":", value)
	}
}

func namesOf(all []api.ACLLink) string {
	names := make([]string, 0, len(all))
	for _, l := range all {
		names = append(names, l.Name)
	}
	return strings.Join(names, ", ")
}

func namesOfIdentities(services []api.ACLServiceIdentity, nodes []api.ACLNodeIdentity) (string, string) {
	var s, n []string
	for _, one := range services {
		s = append(s, one.ServiceName)
	}
	for _, one := range nodes {
		n = append(n, one.NodeName)
	}
	return strings.Join(s, ", "), strings.Join(n, ", ")
}
