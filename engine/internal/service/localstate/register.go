// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"cmp"
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// maxOffline limits the number of services and checks on a node that cannot sync them to the catalog. While the node can
// sync, its memory and the cluster's data quota are the limits.
const maxOffline = 2048

// AddService registers a service with its checks, replacing one with the same ID. The service's other checks stay, unless
// replace is set.
func (a *Agent) AddService(ctx context.Context, s servicedef.Service, replace bool, by *Caller) error {
	s.Complete()
	entries := []key{serviceKey(s.ID)}
	for i := range s.Checks {
		entries = append(entries, checkKey(s.Checks[i].CheckID))
	}
	a.verifyFor(ctx, by, entries...)
	bad := invalid(s.Validate(a.cfg.Node))
	for i := range s.Checks {
		bad = cmp.Or(bad, a.forbids(&s.Checks[i], false))
	}
	bad = cmp.Or(bad, a.forbidsTargets(ctx, s.Checks...))
	leader := a.hasLeader()
	a.mu.Lock()
	kept := make(map[string]bool, len(s.Checks))
	for i := range s.Checks {
		kept[s.Checks[i].CheckID] = true
	}
	err := cmp.Or(a.permitLocked(by, entries...), bad, a.admitLocked(leader, s.ID, s.Checks...))
	if err == nil {
		err = a.affordLocked(by.client(), a.serviceGrowthLocked(&s, kept, replace))
	}
	if err != nil {
		a.mu.Unlock()
		return err
	}
	level := a.cfg.Logger.Debug
	if a.mu.services[s.ID] == nil {
		level = a.cfg.Logger.Info
	}
	ch := &change{by: by}
	a.putServiceLocked(ch, s.ID, &service{def: s.NodeService, token: a.ownToken(by), charge: charge{client: by.client()}})
	for _, c := range a.checksOfLocked(s.ID) {
		if replace && !kept[c.def.CheckID] {
			a.putCheckLocked(ch, c.def.CheckID, nil)
		}
	}
	for _, d := range s.Checks {
		d.Token = "" // the check uses the request's token instead, as in Consul
		a.putCheckLocked(ch, d.CheckID, a.successorLocked(d, false, by.client()))
	}
	a.mu.Unlock()
	if err = a.commit(ctx, ch); err == nil {
		level("registered a service", "service", s.ID)
	}
	return err
}

// AddCheck registers a check of the node, or of the service that it names.
func (a *Agent) AddCheck(ctx context.Context, d servicedef.Check, by *Caller) error {
	d.CheckID = cmp.Or(d.CheckID, d.Name)
	entries := []key{serviceKey(d.ServiceID), checkKey(d.CheckID)}
	a.verifyFor(ctx, by, entries...)
	bad, leader := cmp.Or(invalid(d.ValidateOn(a.cfg.Node)), a.forbids(&d, false), a.forbidsTargets(ctx, d)), a.hasLeader()
	a.mu.Lock()
	if d.ServiceID != "" && a.mu.services[d.ServiceID] == nil {
		bad = cmp.Or(bad, unknown("ServiceID %q does not exist", d.ServiceID))
	}
	err := cmp.Or(a.permitLocked(by, entries...), bad, a.admitLocked(leader, d.ServiceID, d))
	if err == nil && !plainMaintenance(&d) {
		err = a.affordLocked(by.client(), a.checkGrowthLocked(&d, a.tagBytesLocked(d.ServiceID)))
	}
	if err != nil {
		a.mu.Unlock()
		return err
	}
	d.Token = ""
	_, maintenance := MaintenanceOf(d.CheckID) // an operator's token is not stored for a maintenance check
	if s := a.mu.services[d.ServiceID]; s != nil && !maintenance && s.token != by.token() {
		d.Token = a.ownToken(by)
	}
	ch := &change{by: by}
	a.putCheckLocked(ch, d.CheckID, a.successorLocked(d, false, by.client()))
	a.lendLocked(d.CheckID, by)
	a.mu.Unlock()
	return a.commit(ctx, ch)
}

// RemoveService deregisters a service with its checks.
func (a *Agent) RemoveService(ctx context.Context, id string, by *Caller) error {
	a.verifyFor(ctx, by, serviceKey(id))
	ch, err := a.removeService(id, by)
	if err != nil {
		return a.absent(ctx, err)
	}
	a.cfg.Logger.Info("deregistered a service", "service", id)
	return a.await(ctx, ch)
}

func (a *Agent) removeService(id string, by *Caller) (*change, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.services[id] == nil {
		return nil, unknownService(id)
	}
	if err := a.permitLocked(by, serviceKey(id)); err != nil {
		return nil, err
	}
	ch := &change{by: by}
	a.putServiceLocked(ch, id, nil)
	return ch, nil
}

// RemoveCheck deregisters a check.
func (a *Agent) RemoveCheck(ctx context.Context, id string, by *Caller) error {
	a.verifyFor(ctx, by, checkKey(id))
	a.mu.Lock()
	if err := a.permitLocked(by, checkKey(id)); err != nil || a.mu.checks[id] == nil {
		a.mu.Unlock()
		return a.absent(ctx, cmp.Or(err, unknownCheck(id)))
	}
	ch := &change{by: by}
	a.putCheckLocked(ch, id, nil)
	a.lendLocked(id, by)
	a.mu.Unlock()
	return a.commit(ctx, ch)
}

// Update sets the status of a TTL check, and restarts its TTL.
func (a *Agent) Update(ctx context.Context, id, status, output string, by *Caller) error {
	a.verifyFor(ctx, by, checkKey(id))
	ch, err := a.update(id, status, output, by)
	if err != nil {
		return err
	}
	return a.await(ctx, ch)
}

func (a *Agent) update(id, status, output string, by *Caller) (*change, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.mu.checks[id]
	switch err := a.permitLocked(by, checkKey(id)); {
	case err != nil:
		return nil, err
	case !servicedef.ValidStatus(status):
		return nil, refuse("Invalid check status: '%s'", status)
	case c == nil:
		return nil, unknownCheck(id)
	case c.def.TTL == 0:
		return nil, refuse("CheckID %q does not have associated TTL", id)
	}
	a.claimLocked(by, c.def.ServiceID)
	ch := &change{volatile: true}
	if c.status != status {
		ch.files = []string{c.def.ServiceID}
	}
	c.until = time.Now().Add(time.Duration(c.def.TTL))
	a.setLocked(c, status, output, byUpdate)
	a.lendLocked(id, by)
	if r := a.mu.pending[checkKey(id)]; r != nil { // an earlier update may have set the same status
		ch.entries, ch.version = []key{checkKey(id)}, r.version
	}
	return ch, nil
}

const (
	probesForbidden  = `this server runs only TTL and alias checks (limits.server_checks = "ttl"): use one of those, or register with a client node`
	scriptsForbidden = "Scripts are disabled on this agent: set enable_local_script_checks = true, and define the check in a configuration file"
)

// forbids returns a refusal if the node's configuration does not let it run a check.
func (a *Agent) forbids(d *servicedef.Check, configured bool) error {
	needs := servicedef.ScriptsAll
	if configured {
		needs = servicedef.ScriptsLocal
	}
	switch kind := d.Kind(); {
	case kind == servicedef.Script && a.cfg.Scripts < needs:
		return refuse("Invalid check: %s", scriptsForbidden)
	case a.cfg.TTLOnly && kind.Probes() && !configured:
		return refuse("Invalid check: %s", probesForbidden)
	}
	return nil
}

// admitLocked refuses a new service or check that would share its catalog entry with another, or exceed maxOffline. An
// empty service stands for the node.
func (a *Agent) admitLocked(leader bool, service string, defs ...servicedef.Check) error {
	added := 0
	if service != "" && a.mu.services[service] == nil {
		if other, ok := a.sameServiceLocked(service); ok {
			return caseConflict("service", service, other)
		}
		added++
	}
	for i := range defs {
		if id := defs[i].CheckID; a.mu.checks[id] == nil {
			if others := a.mu.checkIDs[FoldID(id)]; len(others) > 0 {
				return caseConflict("check", id, others[0])
			}
			added++
		}
	}
	if added > 0 && len(a.mu.services)+len(a.mu.checks)+added > maxOffline && (!leader || a.mu.failure != nil || a.mu.rejections) {
		return ErrBacklog
	}
	return nil
}

func caseConflict(what, id, other string) error {
	return refuse("Invalid %s: the ID %q differs from the registered %q only in case: use another ID", what, id, other)
}
