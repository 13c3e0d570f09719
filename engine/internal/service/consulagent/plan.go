// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// A step is one write to the agent.
type step struct {
	about key
	// needs are the other entries whose earlier steps must have succeeded.
	needs []key
	request
	// tokens are tried in order while the agent denies them. The empty one selects the agent's default token.
	tokens  []string
	removal bool // it has succeeded if the agent does not know the entry
}

// nodeTokens are the node's secrets for the entries that have none.
type nodeTokens struct {
	configured string // for configured services
	agent      string // for the node's own checks
}

// A planner computes the steps that make the agent's entries equal to the node's.
type planner struct {
	*sources
	theirs *translation
	tokens nodeTokens

	steps []step
	// inline has the checks that the registration of their service includes.
	inline map[string]bool
	guards []step
}

// plan orders the steps so that no instance looks healthier in between than it does before or after. After an interruption, a new
// plan completes the work.
func plan(s *sources, tokens nodeTokens) []step {
	p := &planner{sources: s, theirs: translate(s), tokens: tokens, inline: map[string]bool{}}
	checksOf := map[string][]string{}
	for _, id := range slices.Sorted(maps.Keys(s.current.Checks)) {
		owner := s.current.Checks[id].Definition.ServiceID
		checksOf[owner] = append(checksOf[owner], id)
	}
	for _, id := range missing(p.theirs.entries.Services, s.current.Services) {
		p.removeService(id)
	}
	for _, id := range checksOf[""] { // they apply to every service
		p.putCheck(id)
	}
	for _, service := range slices.Sorted(maps.Keys(s.current.Services)) {
		p.putService(service, checksOf[service])
		for _, id := range checksOf[service] {
			p.putCheck(id)
		}
	}
	for _, id := range missing(p.theirs.entries.Checks, s.current.Checks) {
		p.retireCheck(id)
	}
	return append(p.steps, p.guards...)
}

// syncStep returns a write that changes nothing after the plan: it confirms the node's maintenance mode. The agent updates the
// catalog after each write.
func syncStep(s *sources, tokens nodeTokens) *step {
	p := &planner{sources: s, tokens: tokens}
	id := localstate.MaintenanceID("")
	ours, enabled := s.current.Checks[id]
	p.maintain(&servicedef.Check{CheckID: id, Notes: ours.Definition.Notes}, enabled)
	st := &p.steps[0]
	st.tokens = p.withFallbacks(tokens.agent, "")
	return st
}

func put(path string, body any) request {
	return request{method: http.MethodPut, path: "/v1/agent/" + path, body: body}
}

func (p *planner) serviceToken(of localstate.Entries, id string) string {
	s := of.Services[id]
	if s.Configured {
		return cmp.Or(s.Token, p.tokens.configured)
	}
	return s.Token
}

func (p *planner) checkToken(of localstate.Entries, id string) string {
	c := of.Checks[id]
	if c.Definition.ServiceID == "" {
		return cmp.Or(c.Token, p.tokens.agent)
	}
	return cmp.Or(c.Token, p.serviceToken(of, c.Definition.ServiceID))
}

// withFallbacks is for writes that do not register anything, whose token the agent does not keep. The token of a retired entry
// has often been deleted with it.
func (p *planner) withFallbacks(own ...string) (tokens []string) {
	for _, token := range append(own, p.tokens.configured, p.tokens.agent) {
		if !slices.Contains(tokens, token) {
			tokens = append(tokens, token)
		}
	}
	return tokens
}

// tokensForCheck returns the tokens that may change a check of the agent.
func (p *planner) tokensForCheck(id, service string) []string {
	var own []string
	if _, ok := p.current.Checks[id]; ok {
		own = append(own, p.checkToken(p.current, id))
	}
	if service != "" {
		own = append(own, p.serviceToken(p.current, service))
	}
	if stored := p.stored.checks[id]; stored != nil {
		own = append(own, stored.token)
	}
	return p.withFallbacks(append(own, "")...)
}

func sameJSON[T any](a, b T) bool {
	x, errX := json.Marshal(a)
	y, errY := json.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// hasService reports whether the agent has the node's version of a service. Its own configuration files are left to the operator.
func (p *planner) hasService(id string) bool {
	ours := p.current.Services[id]
	theirs, ok := p.theirs.entries.Services[id]
	if !ok || ours.Configured && theirs.Configured {
		return ok
	}
	sameToken := p.ownToken(p.serviceToken(p.current, id)) == p.ownToken(p.serviceToken(p.theirs.entries, id))
	return sameToken && sameJSON(bodyOfService(&ours.Definition), bodyOfService(&theirs.Definition))
}

// theirCheck returns the agent's version of one of the node's checks, unless it belongs to another service.
func (p *planner) theirCheck(id string) (localstate.CheckEntry, bool) {
	theirs, ok := p.theirs.entries.Checks[id]
	return theirs, ok && theirs.Definition.ServiceID == p.current.Checks[id].Definition.ServiceID
}

func (p *planner) hasCheck(id string) bool {
	ours := p.current.Checks[id]
	theirs, ok := p.theirCheck(id)
	if !ok || ours.Configured && theirs.Configured {
		return ok
	}
	// A static check of the agent stands in for one that the node cannot run, and must not replace it.
	standIn := theirs.Definition.Kind() == servicedef.Static
	sameToken := p.ownToken(p.checkToken(p.current, id)) == p.ownToken(p.checkToken(p.theirs.entries, id))
	return (sameToken || standIn) && sameJSON(bodyOfCheck(&ours.Definition), bodyOfCheck(&theirs.Definition))
}

func isMaintenance(c *servicedef.Check) bool {
	service, reserved := localstate.MaintenanceOf(c.CheckID)
	return reserved && service == c.ServiceID && c.Kind() == servicedef.Static
}

// owner returns what the steps of a service's checks need.
func (p *planner) owner(service string) []key {
	if _, exists := p.listed.services[service]; exists || service == "" {
		return nil
	}
	return []key{serviceKey(service)}
}

func (p *planner) removeService(id string) {
	tokens := p.withFallbacks(p.serviceToken(p.theirs.entries, id), "")
	p.steps = append(p.steps, step{about: serviceKey(id), request: put("service/deregister/"+id, nil), tokens: tokens, removal: true})
}

// guardPrefix starts the ID of a critical check that hides a new service until its maintenance mode is enabled.
const guardPrefix = "_holdfast_returning:"

// putService includes the checks that the agent lacks, so that the service never appears without them.
func (p *planner) putService(id string, checks []string) {
	if p.hasService(id) {
		return
	}
	k, tokens := serviceKey(id), []string{p.serviceToken(p.current, id)}
	body := bodyOfService(new(p.current.Services[id].Definition))
	for _, checkID := range checks {
		c := p.current.Checks[checkID]
		_, exists := p.theirCheck(checkID)
		switch {
		case exists:
		case isMaintenance(&c.Definition):
			guard := guardPrefix + id
			body.Checks = append(body.Checks, checkBody{CheckID: guard, Name: "Entering Maintenance Mode", TTL: staticTTL, Status: api.HealthCritical})
			p.guards = append(p.guards, step{about: checkKey(guard), needs: []key{k, checkKey(checkID)}, request: put("check/deregister/"+guard, nil), tokens: tokens, removal: true})
		default:
			check := bodyOfCheck(&c.Definition)
			check.CheckID, check.ID, check.ServiceID, check.Status = checkID, "", "", c.Status
			body.Checks = append(body.Checks, check)
			p.inline[checkID] = true
		}
	}
	p.steps = append(p.steps, step{about: k, request: put("service/register", body), tokens: tokens})
}

func (p *planner) putCheck(id string) {
	ours := p.current.Checks[id]
	service, kind := ours.Definition.ServiceID, ours.Definition.Kind()
	theirs, exists := p.theirCheck(id)
	if isMaintenance(&ours.Definition) {
		if !exists { // changing only the reason would end the maintenance for a moment
			p.maintain(&ours.Definition, true)
		}
		return
	}
	add := func(r request, tokens []string, removal bool) {
		p.steps = append(p.steps, step{about: checkKey(id), needs: p.owner(service), request: r, tokens: tokens, removal: removal})
	}
	token := p.checkToken(p.current, id)
	registered := p.hasCheck(id) || p.inline[id] && token == p.serviceToken(p.current, service)
	// The agent keeps the status of a check that is registered again. Only a new one takes the initial status.
	if exists && kind.Probes() && theirs.Status != ours.Status && !theirs.Configured && !p.theirs.undefined[checkKey(id)] {
		add(put("check/deregister/"+id, nil), []string{token}, true)
		registered = false
	}
	if !registered {
		body := bodyOfCheck(&ours.Definition)
		body.Status = ours.Status
		add(put("check/register", body), []string{token}, false)
	}
	// An equal status is renewed too, because the agent's TTL has been running since the last heartbeat that it has seen.
	expiring := kind == servicedef.TTL && ours.Status != api.HealthCritical
	updatable := kind == servicedef.TTL || kind == servicedef.Static && (!registered || theirs.Definition.Kind() == servicedef.TTL)
	if expiring || updatable && exists && theirs.Status != ours.Status {
		add(put("check/update/"+id, struct{ Status, Output string }{ours.Status, ours.Output}), p.tokensForCheck(id, service), false)
	}
}

func (p *planner) maintain(c *servicedef.Check, enable bool) {
	r := put("maintenance", nil)
	if c.ServiceID != "" {
		r = put("service/maintenance/"+c.ServiceID, nil)
	}
	r.query = url.Values{"enable": {strconv.FormatBool(enable)}}
	if enable {
		r.query.Set("reason", c.Notes)
	}
	p.steps = append(p.steps, step{about: checkKey(c.CheckID), needs: p.owner(c.ServiceID), request: r, tokens: p.tokensForCheck(c.CheckID, c.ServiceID)})
}

// retireCheck leaves a check that only the agent's configuration has, which the node has never adopted.
func (p *planner) retireCheck(id string) {
	def := p.theirs.entries.Checks[id].Definition
	_, hasOwner := p.current.Services[def.ServiceID]
	switch {
	case def.ServiceID != "" && !hasOwner, p.theirs.undefined[checkKey(id)]:
	case isMaintenance(&def):
		p.maintain(&def, false)
	default:
		// The check may be all that hides an outdated instance, or one that belongs in maintenance.
		needs := []key{serviceKey(def.ServiceID), checkKey(localstate.MaintenanceID(def.ServiceID))}
		tokens := p.tokensForCheck(id, def.ServiceID)
		p.steps = append(p.steps, step{about: checkKey(id), needs: needs, request: put("check/deregister/"+id, nil), tokens: tokens, removal: true})
	}
}
