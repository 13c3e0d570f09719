// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
)

// A target is one method of a route, or a listener.
type target struct {
	method, path string
	listener     *listener // nil for a route
}

// name has no spaces, so that it can be passed through BENCH_ARGS.
func (t target) name() string {
	if t.listener != nil {
		return t.listener.Name
	}
	return t.method + ":" + t.path
}

// listable reports whether the load largeLists includes a target. It omits the operator's streams, which read no table or all.
func (t target) listable() bool {
	streams := []string{"/v1/snapshot", "/v1/agent/monitor", "/v1/agent/metrics/stream", "/debug/pprof"}
	return t.method == http.MethodGet && !slices.ContainsFunc(streams, func(s string) bool { return strings.HasPrefix(t.path, s) })
}

// kind names the group that has all targets like this one.
func (t target) kind() string {
	if t.listener != nil {
		return "listeners"
	}
	return "routes"
}

// targetsOf returns everything that a client can send to, including the console, which is not in the route table.
func targetsOf(routes []node.Route, listeners []listener) []target {
	var all []target
	for _, r := range routes {
		for _, method := range r.Methods {
			all = append(all, target{method: method, path: r.Path})
		}
	}
	all = append(all, target{method: http.MethodGet, path: "/ui"})
	for i := range listeners {
		all = append(all, target{listener: &listeners[i]})
	}
	return all
}

func namesOf(targets []target) (names []string) {
	for _, t := range targets {
		names = append(names, t.name())
	}
	return names
}

// The generated loads.
const (
	largestRequest  = "request"
	unreadResponse  = "unread"
	slowestSender   = "slow"
	mostConnections = "connections"
	// largeLists reads large tables. It applies to the routes with GET.
	largeLists = "lists"
)

var generatedLoads = []string{largestRequest, unreadResponse, slowestSender, mostConnections, largeLists}

func loadNames() []string {
	names := slices.Clone(generatedLoads)
	for _, l := range fixedLoads {
		names = append(names, l.name)
	}
	return names
}

// The tokens of the abusive client, and the nodes that it sends to.
const (
	noToken         = "none"
	minimalToken    = "minimal"
	managementToken = "management"

	viaServer = "server"
	viaClient = "client"
)

// A round is one load against one cluster.
type round struct {
	Load  string `json:"load"`
	Group string `json:"group,omitempty"`
	Token string `json:"token"`
	Via   string `json:"via"`

	targets  []target
	complete bool       // the group has all targets of its kind
	fixed    *fixedLoad // nil for a generated load
}

func (r round) String() string {
	return fmt.Sprintf("%-11s %-11s %-10s %-6s", r.Load, cmp.Or(r.Group, "-"), r.Token, r.Via)
}

// flags returns the flags that select only this round.
func (r round) flags() string {
	if r.fixed != nil {
		return "-loads " + r.Load
	}
	targets := r.Group
	if !r.complete {
		targets = strings.Join(namesOf(r.targets), ",")
	}
	return fmt.Sprintf("-loads %s -tokens %s -via %s -targets %s", r.Load, r.Token, r.Via, targets)
}

// A selection has the flags that choose rounds. The lists are separated by commas, and an empty one selects everything.
type selection struct {
	loads, targets, tokens, via string
	groupSize                   int
}

func (s *selection) register(flags *flag.FlagSet) {
	flags.StringVar(&s.loads, "loads", "", "comma-separated `names` of the loads: "+strings.Join(loadNames(), ", ")+" (default all)")
	flags.StringVar(&s.targets, "targets", "", "comma-separated `names` of routes, listeners or groups, as -list prints them; a trailing * matches any rest (default all)")
	flags.StringVar(&s.tokens, "tokens", "none,minimal,management", "comma-separated `tokens` of the abusive client; only the load lists uses management")
	flags.StringVar(&s.via, "via", "server,client", "comma-separated `kinds` of node that receive the load")
	flags.IntVar(&s.groupSize, "group", 0, "load at most this `number` of routes or listeners together (default all routes, and all listeners)")
}

// plan returns the selected rounds. The fixed loads have no targets, so a selection of targets omits those that it does not name.
func plan(all []target, s selection) ([]round, error) {
	loads, loadsErr := choose("-loads", s.loads, loadNames())
	tokens, tokensErr := choose("-tokens", s.tokens, []string{noToken, minimalToken, managementToken})
	vias, viaErr := choose("-via", s.via, []string{viaServer, viaClient})
	groups, groupsErr := groupsOf(all, s)
	if err := errors.Join(loadsErr, tokensErr, viaErr, groupsErr); err != nil {
		return nil, err
	}
	var rounds []round
	for _, r := range groups {
		for _, r.Load = range loads {
			for _, r.Token = range tokens {
				for _, r.Via = range vias {
					if one, ok := r.generated(); ok {
						rounds = append(rounds, one)
					}
				}
			}
		}
	}
	for i, l := range fixedLoads {
		everything := s.targets == "" && slices.Contains(vias, l.via) && len(tokens) > 1
		if slices.Contains(loads, l.name) && (s.loads != "" || everything) {
			rounds = append(rounds, round{Load: l.name, Token: l.token, Via: l.via, fixed: &fixedLoads[i]})
		}
	}
	if len(rounds) == 0 {
		return nil, errors.New("the flags select no round: listeners are loaded only with -tokens none")
	}
	return rounds, nil
}

// generated returns the round with the targets that its load applies to. ok is false if the combination is not measured.
func (r round) generated() (_ round, ok bool) {
	if r.Load == largeLists {
		r.targets = slices.DeleteFunc(slices.Clone(r.targets), func(t target) bool { return !t.listable() })
		return r, len(r.targets) > 0
	}
	// Tokens are part of HTTP requests, which the routes cover. A management token could stop the nodes with them.
	return r, slices.Contains(generatedLoads, r.Load) && (r.Token == noToken || r.Token == minimalToken && r.targets[0].listener == nil)
}

func choose(option, list string, known []string) ([]string, error) {
	if list == "" {
		return known, nil
	}
	names := strings.Split(list, ",")
	for _, name := range names {
		if !slices.Contains(known, name) {
			return nil, fmt.Errorf("%s has the unknown name %q: use %s", option, name, strings.Join(known, ", "))
		}
	}
	return names, nil
}

// groupsOf returns a round without a load for each group of the selected targets.
func groupsOf(all []target, s selection) ([]round, error) {
	selected := make([]bool, len(all))
	for pattern := range strings.SplitSeq(cmp.Or(s.targets, "*"), ",") {
		found := false
		prefix, wildcard := strings.CutSuffix(pattern, "*")
		for i, t := range all {
			if pattern == t.name() || pattern == t.path && t.listener == nil || pattern == t.kind() ||
				wildcard && (strings.HasPrefix(t.name(), prefix) || strings.HasPrefix(t.path, prefix)) {
				selected[i], found = true, true
			}
		}
		if !found {
			return nil, fmt.Errorf("no route or listener matches %q in -targets: see -list", pattern)
		}
	}
	var groups []round
	for _, kind := range []string{"routes", "listeners"} {
		var members []target
		total := 0
		for i, t := range all {
			if t.kind() == kind {
				if total++; selected[i] {
					members = append(members, t)
				}
			}
		}
		size := s.groupSize
		if size <= 0 {
			size = len(all)
		}
		for i, chunk := range slices.Collect(slices.Chunk(members, size)) {
			g := round{Group: fmt.Sprint(kind, "-", i+1), targets: chunk, complete: len(chunk) == total}
			switch {
			case g.complete:
				g.Group = kind
			case len(chunk) == 1:
				g.Group = chunk[0].name()
			}
			groups = append(groups, g)
		}
	}
	return groups, nil
}
