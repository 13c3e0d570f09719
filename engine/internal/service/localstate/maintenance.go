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

// Maintenance is the status of a node or service in maintenance mode.
const Maintenance = "maintenance"

const (
	nodeMaintenance    = "_node_maintenance"
	serviceMaintenance = "_service_maintenance:"
)

// Maintain enables or disables maintenance mode for a service, or for the node if service is empty. Maintenance mode is
// a critical check whose notes hold the reason.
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

// order lists the statuses from best to worst.
var order = []string{api.HealthPassing, api.HealthWarning, api.HealthCritical, Maintenance}

// Worse reports whether status a is worse than b.
func Worse(a, b string) bool { return slices.Index(order, a) > slices.Index(order, b) }

// Worst returns the aggregate status of a set of checks.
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
