// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// A key identifies a service or a check.
type key struct {
	table table
	id    string
}

type table string

const (
	serviceTable table = "service"
	checkTable   table = "check"
)

func serviceKey(id string) key { return key{serviceTable, id} }
func checkKey(id string) key   { return key{checkTable, id} }

func (k key) String() string { return fmt.Sprintf("the %s %.80q", k.table, k.id) }

// sources are what is known about a machine's entries. They were not read at one instant, so they may disagree.
type sources struct {
	listed           listing
	stored           registrations
	defined, current localstate.Entries // of the node
	defaultToken     string
}

// A problem is a sentence about an entry, with the next step.
type problem struct {
	about key
	text  string
}

// A translation is the agent's state as the node would have it.
type translation struct {
	entries  localstate.Entries
	problems []problem
	// undefined entries are listed, but have neither a file nor a definition on the node. unlisted entries are the reverse. Both
	// also occur briefly during a registration, a deregistration or a reload.
	undefined, unlisted map[key]bool
}

const configRemedy = "make the node's configuration files a copy of the agent's, and reload both"

func (t *translation) report(about key, format string, args ...any) {
	t.problems = append(t.problems, problem{about, about.String() + " " + fmt.Sprintf(format, args...)})
}

// translate returns the listed entries that the node can take.
func translate(s *sources) *translation {
	t := &translation{entries: localstate.NewEntries(), undefined: map[key]bool{}, unlisted: map[key]bool{}}
	taken := map[key]string{}
	claim := func(k key) bool {
		folded := key{k.table, localstate.FoldID(k.id)}
		if other, ok := taken[folded]; ok {
			t.report(k, "differs from %.80q only in case: give one of them another ID", other)
			return false
		}
		taken[folded] = k.id
		return true
	}
	for _, id := range slices.Sorted(maps.Keys(s.listed.services)) {
		if entry, ok := t.service(s, id); ok && claim(serviceKey(id)) {
			t.entries.Services[id] = entry
		}
	}
	for _, id := range slices.Sorted(maps.Keys(s.listed.checks)) {
		listed := s.listed.checks[id]
		listed.CheckID = id
		if t.hasOwner(listed.ServiceID) && claim(checkKey(id)) {
			t.entries.Checks[id] = t.check(s, &listed)
		}
	}
	t.findUnlisted(s)
	return t
}

// hasOwner reports whether the entries have a service. The empty ID stands for the node.
func (t *translation) hasOwner(service string) bool {
	_, ok := t.entries.Services[service]
	return ok || service == ""
}

func (t *translation) service(s *sources, id string) (entry localstate.ServiceEntry, ok bool) {
	k, listed, stored := serviceKey(id), s.listed.services[id], s.stored.services[id]
	defined, isDefined := s.defined.Services[id]
	if listed.isProxy() || listed.Connect.Native {
		t.report(k, "is part of the service mesh, which Holdfast does not have: take it out of the mesh, or leave this machine behind")
	}
	switch {
	case listed.isProxy():
		return entry, false
	case stored != nil && stored.fault != nil:
		t.report(k, "is not valid in Holdfast (%v): register it again with that corrected", stored.fault)
		return entry, false
	case stored != nil:
		entry, ok = localstate.ServiceEntry{Definition: stored.def, Token: s.ownToken(stored.token)}, true
	case isDefined:
		entry, ok = defined, true
		if !sameEndpoint(&listed, &defined.Definition) {
			t.report(k, "has another name, address, port or tags in the Consul agent than in the node's configuration: %s", configRemedy)
		}
	default:
		t.undefined[k] = true
		t.report(k, "of the Consul agent is neither in consul_agent.data_dir nor in the node's configuration: %s", configRemedy)
		entry, ok = s.current.Services[id]
	}
	if entry.Definition.EnableTagOverride {
		entry.Definition.Tags = append([]string{}, listed.Tags...)
	}
	return entry, ok
}

func sameEndpoint(listed *listedService, def *api.NodeService) bool {
	sameTags := def.EnableTagOverride || slices.Equal(listed.Tags, def.Tags)
	return sameTags && listed.Service == def.Service && listed.Address == def.Address && listed.Port == def.Port
}

// ownToken omits the default token, as the node does for a registration.
func (s *sources) ownToken(secret string) string {
	if secret == s.defaultToken {
		return ""
	}
	return secret
}

func (t *translation) check(s *sources, listed *listedCheck) localstate.CheckEntry {
	id := listed.CheckID
	k, stored := checkKey(id), s.stored.checks[id]
	defined, isDefined := s.defined.Checks[id]
	current, isCurrent := s.current.Checks[id]
	entry := localstate.CheckEntry{Definition: servicedef.Check{CheckID: id, Name: listed.Name, Notes: listed.Notes, ServiceID: listed.ServiceID}}
	switch {
	case listed.isMaintenance():
		entry.Definition.Status = api.HealthCritical
	case stored != nil && stored.fault != nil:
		t.report(k, "cannot run in Holdfast (%v): replace or deregister it", stored.fault)
	case stored != nil && stored.def.CheckID == id && stored.def.ServiceID == listed.ServiceID:
		entry.Definition = stored.def
		// The node writes its own checks without a token.
		if owner, ok := t.entries.Services[listed.ServiceID]; ok && owner.Token != stored.token {
			entry.Token = s.ownToken(stored.token)
		}
	case isDefined && defined.Definition.ServiceID == listed.ServiceID:
		entry = defined
	default:
		t.undefined[k] = true
		t.report(k, "of the Consul agent is neither in consul_agent.data_dir nor in the node's configuration: %s", configRemedy)
		if isCurrent && current.Definition.ServiceID == listed.ServiceID {
			entry = current
		}
	}
	entry.Status, entry.Output = listed.Status, listed.Output
	if !servicedef.ValidStatus(entry.Status) {
		entry.Status = api.HealthCritical
	}
	return entry
}

func (t *translation) findUnlisted(s *sources) {
	for _, id := range missing(s.stored.services, s.listed.services) {
		t.unlisted[serviceKey(id)] = true
	}
	for _, id := range missing(s.stored.checks, s.listed.checks) {
		t.unlisted[checkKey(id)] = true
	}
	onlyDefined := func(k key) {
		t.unlisted[k] = true
		t.report(k, "is in the node's configuration, but the Consul agent does not have it: %s", configRemedy)
	}
	for _, id := range missing(s.defined.Services, s.listed.services) {
		onlyDefined(serviceKey(id))
	}
	for _, id := range missing(s.defined.Checks, s.listed.checks) {
		onlyDefined(checkKey(id))
	}
}

// missing returns the sorted IDs of all that are not listed.
func missing[A, L any](all map[string]A, listed map[string]L) (ids []string) {
	for id := range all {
		if _, ok := listed[id]; !ok {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// keep adds the node's version of the entries that the agent may be in the middle of changing. A service that is new to the node
// waits instead if one of its checks is in doubt, because it would look healthy without it.
func (t *translation) keep(s *sources, inDoubt func(key) bool) {
	for id, entry := range s.current.Services {
		if k := serviceKey(id); t.unlisted[k] && inDoubt(k) {
			t.entries.Services[id] = entry
		}
	}
	for id, entry := range s.current.Checks {
		_, translated := t.entries.Checks[id]
		owner := entry.Definition.ServiceID
		if !translated && t.hasOwner(owner) && (inDoubt(checkKey(id)) || inDoubt(serviceKey(owner))) {
			t.entries.Checks[id] = entry
		}
	}
	for id, stored := range s.stored.checks {
		owner := stored.listed.ServiceID
		_, known := s.current.Services[owner]
		if k := checkKey(id); !known && t.unlisted[k] && inDoubt(k) {
			delete(t.entries.Services, owner)
		}
	}
	maps.DeleteFunc(t.entries.Checks, func(_ string, c localstate.CheckEntry) bool { return !t.hasOwner(c.Definition.ServiceID) })
}

// expiredOutput starts the output of a check whose TTL has passed.
const expiredOutput = "TTL expired"

// ignoreExpiry keeps the node's status of the checks that have expired in the agent. A fenced agent delays heartbeats, and gets
// none during the handover. The node starts each TTL again when it takes over.
func (t *translation) ignoreExpiry(s *sources) {
	for id, c := range t.entries.Checks {
		current, known := s.current.Checks[id]
		if known && c.Definition.Kind() == servicedef.TTL && c.Status == api.HealthCritical && strings.HasPrefix(c.Output, expiredOutput) {
			c.Status, c.Output = current.Status, current.Output
			t.entries.Checks[id] = c
		}
	}
}

// listingOf returns what a stopped agent would list after a start. As in Consul, only TTL checks keep their results.
func listingOf(s *sources, results map[string]*storedResult) listing {
	l := listing{services: map[string]listedService{}, checks: map[string]listedCheck{}}
	for id, stored := range s.stored.services {
		l.services[id] = stored.listed
	}
	for id, defined := range s.defined.Services {
		l.services[id] = listedService{serviceFields: bodyOfService(&defined.Definition).serviceFields, Service: defined.Definition.Service}
	}
	for id, stored := range s.stored.checks {
		l.checks[id] = stored.listed
	}
	for id, defined := range s.defined.Checks {
		l.checks[id] = listedCheck{CheckID: id, ServiceID: defined.Definition.ServiceID}
	}
	for id, c := range l.checks {
		result := cmp.Or(results[id], &storedResult{Status: api.HealthCritical})
		c.Status, c.Output = result.Status, result.Output
		l.checks[id] = c
	}
	return l
}
