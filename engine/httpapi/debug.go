// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/profiling"
)

var errDebugDisabled = &statusError{http.StatusNotFound, "profiles are disabled: set enable_debug = true, or enable ACLs and use a token with operator read permission"}

// debugProfile serves /debug/pprof/. As in Consul, it requires operator read permission if ACLs are enabled, and
// enable_debug otherwise.
func (h *handler) debugProfile(w http.ResponseWriter, r *http.Request, p *params) error {
	id, err := h.identity(r.Context()) // ACLs may have been enabled or disabled since admit
	switch {
	case err != nil:
		return err
	case id == nil && !h.restrictions.EnableDebug:
		return errDebugDisabled
	}
	if err := id.Check(acl.Operator, "", acl.Read); err != nil {
		return err
	}
	profiling.Serve(w, r, p.rest, h.stopping)
	return nil
}
