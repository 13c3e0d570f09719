// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A Caller is the client that requests a change. A nil Caller has no token, and may change anything.
type Caller struct {
	// Token authorizes the change in the catalog. A registration keeps it for later changes.
	Token  string
	Permit Permit
	// Claims is set if the node only assumes the ACL settings. It has the permissions of the change once Permit has returned.
	Claims *Claims
	// Client is charged for what it registers.
	Client budget.Client
	// Author is recorded with a deregistration, unless the node restarts before the catalog has it.
	Author kv.Author
}

func (c *Caller) client() budget.Client {
	if c == nil {
		return budget.Client{}
	}
	return c.Client.Group()
}

func (c *Caller) token() string {
	if c == nil {
		return ""
	}
	return c.Token
}

// A Permit authorizes a change, and nil allows any. The agent calls it under its mutex, so the entries cannot get another
// owner before the change is made. It must not block, call the agent, or retain its argument.
type Permit func(Owners) error

// Owners reports to which services the entries of an agent belong.
type Owners struct{ agent *Agent }

// permitLocked returns an error if a caller may not change some entries, or not yet.
func (a *Agent) permitLocked(by *Caller, entries ...key) error {
	if by == nil {
		return nil
	}
	if by.Permit != nil {
		if err := by.Permit(Owners{a}); err != nil {
			return err
		}
	}
	if by.Claims == nil && a.undoableLocked(entries) {
		return errUndoable
	}
	return nil
}

// ServiceName returns the name of the service with an ID, or the empty string.
func (o Owners) ServiceName(id string) string {
	if s := o.agent.mu.services[id]; s != nil {
		return s.def.Service
	}
	return ""
}

// AcceptsScripts reports whether the node's configuration lets clients register script checks.
func (o Owners) AcceptsScripts() bool { return o.agent.cfg.Scripts == servicedef.ScriptsAll }

// HasCheck reports whether a check exists.
func (o Owners) HasCheck(id string) bool { return o.agent.mu.checks[id] != nil }

// ServiceOfCheck returns the ID of a check's service. It is empty for a check of the node, and for an unknown one.
func (o Owners) ServiceOfCheck(id string) string {
	if c := o.agent.mu.checks[id]; c != nil {
		return c.def.ServiceID
	}
	return ""
}

// NamesOfServices is like ServiceName, but returns the names of all services whose ID matches id according to SameID.
func (o Owners) NamesOfServices(id string) (names []string) {
	for _, other := range o.agent.mu.serviceIDs[FoldID(id)] {
		names = append(names, o.ServiceName(other))
	}
	return names
}

// ServicesOfChecks is like ServiceOfCheck, but covers all checks whose ID matches id according to SameID.
func (o Owners) ServicesOfChecks(id string) (services []string) {
	for _, other := range o.agent.mu.checkIDs[FoldID(id)] {
		services = append(services, o.ServiceOfCheck(other))
	}
	return services
}
