// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package localstate

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// Maintenance is the status of a service that somebody works on.
const Maintenance = "maintenance"

const (
	nodeMaintenance    = "_node_maintenance"
	serviceMaintenance = "_service_maintenance:"
)

// Maintain has a service be critical for a reason, or with an empty ID the whole node, until it is switched off again.
func (a *Agent) Maintain(ctx context.Context, service string, on bool, reason string, by *Caller) error {
	d := servicedef.Check{
		CheckID: nodeMaintenance, Name: "Node Maintenance Mode", Status: api.HealthCritical,
		Notes: cmp.Or(reason, "Maintenance mode is enabled for this node, but no reason was provided. This is a default message."),
	}
	if service != "" {
		a.mu.Lock()
		exists := a.mu.services[service] != nil
		a.mu.Unlock()
		if !exists {
			return unknownService(service)
		}
		d.CheckID, d.Name, d.ServiceID = serviceMaintenance+service, "Service Maintenance Mode", service
		d.Notes = cmp.Or(reason, "Maintenance mode is enabled for this service, but no reason was provided. This is a default message.")
	}
	if on {
		return a.AddCheck(ctx, d, by)
	}
	err := a.RemoveCheck(ctx, d.CheckID, by)
	if _, off := errors.AsType[*Refusal](err); off {
		return nil
	}
	return err
}

// InMaintenance reports whether the whole node is in maintenance mode.
func (a *Agent) InMaintenance() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	_, ok := a.mu.checks[nodeMaintenance]
	return ok
}

// order has the best status first.
var order = []string{api.HealthPassing, api.HealthWarning, api.HealthCritical, Maintenance}

// Worse tells whether a status is worse than another.
func Worse(a, b string) bool { return slices.Index(order, a) > slices.Index(order, b) }

// Worst is the status of what has these checks.
func Worst(all []api.HealthCheck) string {
	worst := api.HealthPassing
	for _, c := range all {
		status := c.Status
		if c.CheckID == nodeMaintenance || strings.HasPrefix(c.CheckID, serviceMaintenance) {
			status = Maintenance
		}
		if Worse(status, worst) {
			worst = status
		}
	}
	return worst
}
