// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package data

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/cli/internal/command"
)

// watchTypes are Consul's types of what can be watched, with the options that say more.
var watchTypes = map[string][]string{
	"key":       {"key"},
	"keyprefix": {"prefix"},
	"services":  {"filter"},
	"service":   {"service", "tag", "passingonly", "filter"},
	"nodes":     {"filter"},
	"checks":    {"service", "state", "filter"},
	"event":     {"name"},
}

func (o *watch) defineCatalog(flags *flag.FlagSet) {
	flags.StringVar(&o.service, "service", "", "with -type service or checks: `name` of the service")
	flags.Var((*command.Strings)(&o.only.Tags), "tag", "with -type service: a required `tag`; may be repeated")
	flags.Func("passingonly", "with -type service: `true` excludes instances with a health check that is not passing", func(s string) (err error) {
		if o.passing, err = strconv.ParseBool(s); err != nil {
			return errors.New("write true or false")
		}
		return nil
	})
	flags.StringVar(&o.state, "state", "", "with -type checks: `passing, warning, critical` or any, which is the default")
	flags.StringVar(&o.event, "name", "", "with -type event: `name` of the events; any by default")
	flags.StringVar(&o.only.Filter, "filter", "", "with services, service, nodes and checks: a filter `expression`")
}

func (o *watch) check(given map[string]bool) error {
	if o.kind == "" {
		o.kind = "key"
		if given["prefix"] {
			o.kind = "keyprefix"
		}
	}
	own, known := watchTypes[o.kind]
	if !known {
		return command.Usage("-type %q: write one of %s", o.kind, strings.Join(slices.Sorted(maps.Keys(watchTypes)), ", "))
	}
	states := []string{"", api.HealthAny, api.HealthPassing, api.HealthWarning, api.HealthCritical}
	switch {
	case given["key"] && given["prefix"]:
		return command.Usage("-key and -prefix exclude each other")
	case o.kind == "key" && o.key == "":
		return command.Usage("-key or -prefix is needed, or another -type")
	case o.kind == "keyprefix" && !given["prefix"]:
		return command.Usage("-type keyprefix needs -prefix, which may be empty for all keys")
	case o.kind == "service" && o.service == "":
		return command.Usage("-type service needs -service with its name; the names of all are in -type services")
	case o.kind == "checks" && o.service != "" && o.state != "":
		return command.Usage("-service and -state exclude each other: choose from the checks of the service with -filter 'Status == %q'", o.state)
	case !slices.Contains(states, o.state):
		return command.Usage("-state %q: write passing, warning, critical or any", o.state)
	}
	for _, option := range slices.Sorted(maps.Keys(given)) {
		of := func(options []string) bool { return slices.Contains(options, option) }
		if !of(own) && slices.ContainsFunc(slices.Collect(maps.Values(watchTypes)), of) {
			return command.Usage("-%s has no meaning with -type %s", option, o.kind)
		}
	}
	return nil
}

// look asks for what is there, and with an index waits until it changes.
func (o *watch) look(ctx context.Context, c *api.Client, index uint64) (change, error) {
	ctx, cancel := context.WithTimeout(ctx, watchWait+watchSlack)
	defer cancel()
	read := api.Read{Partition: o.Partition, Index: index, Wait: watchWait, Only: &o.only}
	if o.stale {
		read.Consistency = api.Stale
	}
	var found any // nil where there is no key
	var m api.Meta
	var err error
	idle := false
	switch o.kind {
	case "key":
		var p api.KVPair
		if p, m, err = c.Get(ctx, o.key, read); err == nil {
			found = p
		} else if errors.Is(err, api.ErrNotFound) {
			err = nil
		}
	case "keyprefix":
		var all []api.KVPair
		if all, m, err = c.List(ctx, o.prefix, read); len(all) > 0 {
			found = all
		}
	case "services":
		found, m, err = c.ServiceNames(ctx, read)
	case "service":
		found, m, err = c.Service(ctx, o.service, o.passing, read)
	case "nodes":
		found, m, err = c.Nodes(ctx, read)
	case "checks":
		if o.service != "" {
			found, m, err = c.ServiceChecks(ctx, o.service, read)
		} else {
			found, m, err = c.ChecksIn(ctx, cmp.Or(o.state, api.HealthAny), read)
		}
	case "event":
		var all []api.Event
		all, m, err = c.Events(ctx, o.event, read)
		all = o.unheard(all)
		found, idle = all, len(all) == 0
	}
	if err != nil {
		return change{}, err
	}
	b, err := json.Marshal(found)
	return change{append(b, '\n'), m.Index, idle}, err
}

// unheard are the events that were not there before. A node that was restarted, or another one, may tell old ones again.
func (o *watch) unheard(all []api.Event) []api.Event {
	const kept = 1024 // several times what a node keeps
	fresh := slices.DeleteFunc(all, func(e api.Event) bool { return slices.Contains(o.heard, e.ID) })
	for i := range fresh {
		o.heard = append(o.heard, fresh[i].ID)
	}
	o.heard = o.heard[max(0, len(o.heard)-kept):]
	return fresh
}
