// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package data

import (
	"errors"
	"flag"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/watcher"
)

func (o *watch) defineCatalog(flags *flag.FlagSet) {
	flags.StringVar(&o.query.Service, "service", "", "with -type service or checks: `name` of the service")
	flags.Var((*command.Strings)(&o.query.Tags), "tag", "with -type service: a required `tag`; may be repeated")
	flags.Func("passingonly", "with -type service: `true` excludes instances with a health check that is not passing", func(s string) (err error) {
		if o.query.PassingOnly, err = strconv.ParseBool(s); err != nil {
			return errors.New("use true or false")
		}
		return nil
	})
	flags.StringVar(&o.query.State, "state", "", "with -type checks: `passing, warning, critical` or any, which is the default")
	flags.StringVar(&o.query.Name, "name", "", "with -type event: `name` of the events; any by default")
	flags.StringVar(&o.query.Filter, "filter", "", "with services, service, nodes and checks: a filter `expression`")
}

func (o *watch) check(given map[string]bool) error {
	if o.query.Type == "" {
		o.query.Type = "key"
		if given["prefix"] {
			o.query.Type = "keyprefix"
		}
	}
	own, known := watcher.Types[o.query.Type]
	if !known {
		return command.Usage("-type %q: use one of %s", o.query.Type, strings.Join(slices.Sorted(maps.Keys(watcher.Types)), ", "))
	}
	states := []string{"", api.HealthAny, api.HealthPassing, api.HealthWarning, api.HealthCritical}
	switch {
	case given["key"] && given["prefix"]:
		return command.Usage("-key and -prefix are mutually exclusive")
	case o.query.Type == "key" && o.query.Key == "":
		return command.Usage("specify -key, -prefix or another -type")
	case o.query.Type == "keyprefix" && !given["prefix"]:
		return command.Usage("-type keyprefix requires -prefix, which may be empty for all keys")
	case o.query.Type == "service" && o.query.Service == "":
		return command.Usage("-type service requires -service; -type services lists all service names")
	case o.query.Type == "checks" && o.query.Service != "" && o.query.State != "":
		return command.Usage("-service and -state are mutually exclusive: filter the checks of the service with -filter 'Status == %q'", o.query.State)
	case !slices.Contains(states, o.query.State):
		return command.Usage("-state %q: use passing, warning, critical or any", o.query.State)
	}
	for _, option := range slices.Sorted(maps.Keys(given)) {
		of := func(options []string) bool { return slices.Contains(options, option) }
		if !of(own) && slices.ContainsFunc(slices.Collect(maps.Values(watcher.Types)), of) {
			return command.Usage("-%s does not apply to -type %s", option, o.query.Type)
		}
	}
	return nil
}
