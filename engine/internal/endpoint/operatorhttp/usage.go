// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operatorhttp

import (
	"net/http"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// maxSized is the number of the largest prefixes whose size a report considers.
const maxSized = 1024

// NodeUsage serves /v1/agent/usage.
func (e *Endpoints) NodeUsage(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	usage, _, err := e.nodeUsage(r)
	if err != nil {
		return err
	}
	return request.WriteJSON(w, usage, p.Pretty)
}

// ServersUsage serves /v1/operator/usage/servers.
func (e *Endpoints) ServersUsage(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	self, top, err := e.nodeUsage(r)
	if err != nil {
		return err
	}
	all := []api.NodeUsage{self}
	if e.cfg.Surveyor != nil {
		if all, err = e.cfg.Surveyor.Usage(r.Context(), self, request.SecretOf(r), top); err != nil {
			return err
		}
	}
	return request.WriteJSON(w, all, p.Pretty)
}

// nodeUsage returns the usage of this node as the caller may see it, and the value of ?top.
func (e *Endpoints) nodeUsage(r *http.Request) (usage api.NodeUsage, top int, err error) {
	top = api.DefaultUsageTop
	if text := r.URL.Query().Get("top"); text != "" {
		if top, err = strconv.Atoi(text); err != nil || top < 0 || top > api.MaxUsageTop {
			return usage, 0, request.BadRequest("?top must be a number from 0 to %d", api.MaxUsageTop)
		}
	}
	id, err := e.guard.Identity(r.Context())
	if err != nil {
		return usage, 0, err
	}
	if err := id.Check(aclrules.Operator, "", aclrules.Read); err != nil { // ACLs may have been enabled since the route's check
		return usage, 0, err
	}
	// During the setup and during a migration, the keys may be present before the ACLs that protect them.
	closed := e.guard.Setup.SetupPending() || e.guard.AdmitDuringMigration(r.Context(), 0) != nil
	sizes := e.cfg.Backend.PrefixSizes(maxSized)
	usage = e.node.Usage.Report(top, sizes, func(prefix string) bool { return !closed && id.May(aclrules.Key, prefix, aclrules.Read) })
	usage.Node = e.node.Name()
	return usage, top, nil
}
