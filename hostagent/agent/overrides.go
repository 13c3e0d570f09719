// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/units"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/freeform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// agentEnvironment is the place of a variable that an engine inherits as the agent's child process.
const agentEnvironment = "the environment of the host agent"

// additions are what others have added to the start of the engine. They do not belong to the agent, which never removes them.
type additions struct {
	// dropIns replace the command line, and variables has the places that set an environment variable. The last element
	// takes effect. A variable is absent if its places could not be read.
	dropIns   []string
	variables map[string][]string
}

// additions returns those that the next engine would start with. It looks only for the given variables.
func (a *Agent) additions(variables []string) additions {
	found := additions{variables: map[string][]string{}}
	if !a.opts.Systemd {
		for _, name := range variables {
			found.variables[name] = nil
			if os.Getenv(name) != "" {
				found.variables[name] = []string{agentEnvironment}
			}
		}
		return found
	}
	return a.added.get(strings.Join(append([]string{units.EngineUnit}, variables...), " "), func() additions {
		ctx, cancel := context.WithTimeout(context.Background(), diskBound) // it may outlast the request
		defer cancel()
		found.dropIns = units.EngineOverrides("/")
		for _, name := range variables {
			if places, err := units.EngineVariable(ctx, units.Local{}, "/", name); err == nil {
				found.variables[name] = places
			}
		}
		return found
	})
}

// An override is a difference that only the user can remove. remedy is an instruction without its full stop.
type override struct {
	agentapi.Override

	remedy string
}

// override reports whether a difference from a foreign source would outlast a restart, and describes it if so. source is as in
// api.RunningConfig.Sources, and readsOwn is whether the engine reads the agent's file.
func (added additions) override(c agentapi.Change, source string, readsOwn bool) (_ override, lasts bool) {
	o := override{Override: agentapi.Override{Attribute: c.Attribute, Actual: c.From, Wanted: c.To, File: source}}
	variable, isVariable := strings.CutPrefix(source, api.VariableSource)
	_, isSetting := settings.Lookup(c.Attribute)
	switch places, known := added.variables[variable]; {
	case isVariable && !isSetting && readsOwn: // the variable is only a default for a key, which an apply restores
		return override{}, false
	case isVariable && len(places) > 0:
		o.File = places[len(places)-1]
		o.remedy = "Remove the variable " + variable + " from " + strings.Join(places, " and ") + ", " + reloadStep(places)
	case isVariable && isSetting && (!known || len(added.dropIns) > 0):
		// A wrapper may set it. A restart that does not remove it would fail every apply, so none is planned on a guess.
		o.File = describeSource(source)
		o.remedy = "Restart the engine. If the value remains, remove the variable from the programs and drop-ins that start it"
	case len(added.dropIns) > 0:
		if isVariable || source == "" {
			o.File = added.dropIns[len(added.dropIns)-1]
		}
		o.remedy = "Remove " + strings.Join(added.dropIns, " and ") + ", run systemctl daemon-reload"
	default:
		return override{}, false
	}
	return o, true
}

// reloadStep tells how the removal of a variable from some places takes effect.
func reloadStep(places []string) string {
	switch {
	case slices.Contains(places, agentEnvironment):
		return "restart the host agent"
	case slices.Contains(places, units.ManagerEnvironment):
		return "where DefaultEnvironment or systemctl set-environment has set it, run systemctl daemon-reload"
	}
	return "run systemctl daemon-reload"
}

// overrides returns the differences for the status.
func (d drift) overrides() []agentapi.Override {
	var all []agentapi.Override
	for _, o := range d.overridden {
		all = append(all, o.Override)
	}
	return all
}

// problems returns one problem for each source that overrides attributes.
func (d drift) problems() []agentapi.Problem {
	var all []agentapi.Problem
	for _, o := range d.overridden {
		actual, wanted := freeform.Mask(o.Attribute, o.Actual), freeform.Mask(o.Attribute, o.Wanted)
		p := agentapi.Problem{What: o.File + " overrides the engine's configuration", Kind: string(health.Overridden), At: time.Now(), Beside: true,
			Why:  fmt.Sprintf("%s is %s instead of %s", o.Attribute, cmp.Or(actual, "unset"), cmp.Or(wanted, "unset")),
			Next: "An apply does not repair this. " + o.remedy + ", and apply again. To keep a value, declare it in the cluster's configuration first."}
		if i := slices.IndexFunc(all, func(q agentapi.Problem) bool { return q.What == p.What && q.Next == p.Next }); i >= 0 {
			all[i].Why += "; " + p.Why
		} else {
			all = append(all, p)
		}
	}
	return all
}
