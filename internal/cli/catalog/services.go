// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package catalog

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile/hcltext"
)

const servicesHelp = `Register services with a node, which runs their health checks and syncs them to the catalog. Use the
node on the machine where the service runs.

  $ holdfast services register web.json
  $ holdfast services deregister web.json`

const serviceFileHelp = `

A file contains one service, or several as services, in Consul's HCL or JSON format:

  service {
    name = "web"
    port = 80
    check {
      http     = "http://127.0.0.1:80/health"
      interval = "10s"
    }
  }`

// pairInto returns a flag parser that adds key=value to *all, allocating the map on first use.
func pairInto(all *map[string]string) func(string) error {
	return func(pair string) error {
		key, value, ok := strings.Cut(pair, "=")
		if !ok || key == "" {
			return errors.New("expected key=value")
		}
		if *all == nil {
			*all = map[string]string{}
		}
		(*all)[key] = value
		return nil
	}
}

var servicesRegisterCommand = command.Command{
	Synopsis: "Register services with a node",
	Usage:    "[options] [FILE...]",
	Help: `Registers the services defined in files, or one service defined by options. An existing service is
updated.

  $ holdfast services register -name web -port 80 -tag v1
  $ holdfast services register web.json` + serviceFileHelp,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewNodeTarget(env, flags)
		var s api.ServiceRegistration
		flags.StringVar(&s.Name, "name", "", "`name` of the service, instead of a file")
		flags.StringVar(&s.ID, "id", "", "`ID` of the service (default: its name)")
		flags.StringVar(&s.Address, "address", "", "`address` of the service (default: that of the node)")
		flags.IntVar(&s.Port, "port", 0, "`port` of the service")
		flags.Var((*command.Strings)(&s.Tags), "tag", "a `tag` of the service; may be repeated")
		flags.Func("meta", "metadata of the service, as `key=value`; may be repeated", pairInto(&s.Meta))
		return func(ctx context.Context, args []string) error {
			if (s.Name == "") == (len(args) == 0) {
				return command.Usage("specify either -name or files")
			}
			all, err := readServices(env, args)
			if err != nil {
				return err
			}
			if len(args) == 0 {
				b, err := json.Marshal(s)
				if err != nil {
					return err
				}
				all = []serviceFile{{name: s.Name, text: b}}
			}
			c, ctx, done, err := t.Client(ctx)
			if err != nil {
				return err
			}
			defer done()
			for _, one := range all {
				if err := c.RegisterServiceJSON(ctx, one.text); err != nil {
					return err
				}
				printable.Fprintf(env.Stdout, "Registered service: %s\n", one.name)
			}
			return nil
		}
	},
}

var servicesDeregisterCommand = command.Command{
	Synopsis: "Deregister services from a node",
	Usage:    "[options] [FILE...]",
	Help: `Deregisters the services defined in files, or one service by ID, from the queried node. For an
external service, use holdfast catalog deregister.

  $ holdfast services deregister -id web
  $ holdfast services deregister web.json`,
	Define: func(env *command.Env, flags *flag.FlagSet) command.Action {
		t := command.NewNodeTarget(env, flags)
		id := flags.String("id", "", "`ID` of the service, instead of a file")
		return func(ctx context.Context, args []string) error {
			if (*id == "") == (len(args) == 0) {
				return command.Usage("specify either -id or files")
			}
			all, err := readServices(env, args)
			if err != nil {
				return err
			}
			if *id != "" {
				all = []serviceFile{{id: *id}}
			}
			c, ctx, done, err := t.Client(ctx)
			if err != nil {
				return err
			}
			defer done()
			for _, one := range all {
				id := cmp.Or(one.id, one.name)
				if err := c.DeregisterService(ctx, id); err != nil {
					return explainUnknownService(ctx, c, id, err)
				}
				printable.Fprintf(env.Stdout, "Deregistered service: %s\n", id)
			}
			return nil
		}
	},
}

// serviceFile is a service that a file defines.
type serviceFile struct {
	name, id string
	text     json.RawMessage // sent to the node, which validates it
}

func readServices(env *command.Env, files []string) (all []serviceFile, err error) {
	for _, file := range files {
		some, err := readServiceFile(env, file)
		if _, ok := errors.AsType[*textfile.Error](err); ok {
			err = textfile.In(file, err)
		} else if _, named := errors.AsType[*os.PathError](err); err != nil && !named {
			err = fmt.Errorf("%s: %w", file, err)
		}
		if err != nil {
			return nil, &problem.Cause{What: "no service was registered or deregistered", Why: err.Error(), Next: "Correct the file."}
		}
		all = append(all, some...)
	}
	return all, nil
}

func readServiceFile(env *command.Env, file string) (all []serviceFile, err error) {
	text, err := env.ReadText(file, agentapi.MaxBody)
	if err != nil {
		return nil, err
	}
	tree, err := hcltext.Map(text)
	if err != nil {
		return nil, err
	}
	for _, key := range []string{"service", "services"} {
		for _, one := range blocks(tree[key]) {
			plain := map[string]any{}
			for name, v := range one {
				if name = strings.ToLower(name); name != "checks" {
					v = unwrapBlock(v)
				}
				plain[name] = v
			}
			b, err := json.Marshal(plain)
			if err != nil {
				return nil, err
			}
			s := serviceFile{text: b}
			s.name, _ = plain["name"].(string)
			s.id, _ = plain["id"].(string)
			all = append(all, s)
		}
	}
	if len(all) == 0 {
		return nil, errors.New("it has neither service nor services")
	}
	return all, nil
}

// blocks returns the objects in v, which is either one object or a list.
func blocks(v any) (all []map[string]any) {
	switch v := v.(type) {
	case map[string]any:
		return []map[string]any{v}
	case []map[string]any:
		return v
	case []any:
		for _, one := range v {
			if o, ok := one.(map[string]any); ok {
				all = append(all, o)
			}
		}
	}
	return all
}

// unwrapBlock unwraps a block that HCL decoded as a list with one element. Other values are returned unchanged.
func unwrapBlock(v any) any {
	if list, ok := v.([]map[string]any); ok && len(list) == 1 {
		return list[0]
	}
	return v
}
