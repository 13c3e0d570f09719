// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env/apiclient"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Target holds the attributes that select a cluster. With local or location, requests go through the host agents. Otherwise
// they go directly to endpoints, or to the provider's api.endpoints.
type Target struct {
	Local     *LocalObject
	Location  types.String
	ClusterID types.String
	Endpoints types.Map
}

// Direct reports whether requests go to the API without the host agents.
func (t Target) Direct() bool { return t.Local == nil && t.Location.IsNull() }

// Gone reports whether err means that the target's data no longer exists. Only a platform can determine that: an API that
// refuses requests proves nothing.
func (t Target) Gone(err error) bool {
	return !t.Direct() && (errors.Is(err, ErrClusterNotFound) || errors.Is(err, api.ErrSetupPending))
}

// Refused reports whether a working cluster refused a request, as opposed to being unavailable.
func Refused(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && e.Status < http.StatusInternalServerError
}

// Connect returns the connection to the target's API.
func (e *Env) Connect(ctx context.Context, t Target) (Connection, error) {
	if t.Direct() {
		client, err := e.directClient(Addresses(t.Endpoints))
		return Connection{Client: client}, err
	}
	l, err := LocationOf(t.Local, t.Location)
	if err != nil {
		return Connection{}, err
	}
	return e.connect(ctx, l, t.ClusterID.ValueString(), locatingAttribute(t.Local))
}

// Client is Connect for a caller that does not need the cluster's ID.
func (e *Env) Client(ctx context.Context, t Target) (*api.Client, error) {
	c, err := e.Connect(ctx, t)
	return c.Client, err
}

// directClient returns the shared client of the given endpoints.
func (e *Env) directClient(addresses []string) (*api.Client, error) {
	if e.APIUnknown != "" {
		return nil, e.unknownAPI()
	}
	key := strings.Join(addresses, " ")
	shared, exists := e.connections.direct.Load(key)
	if !exists {
		client, err := e.API.Client(addresses)
		if err != nil {
			return nil, err
		}
		shared, _ = e.connections.direct.LoadOrStore(key, client)
	}
	client, _ := shared.(*api.Client) // the only type in the map
	return client, nil
}

// token returns the configured token, or the empty string. While it is unknown, no request may be sent with other permissions.
func (e *Env) token() (string, error) {
	if e.APIUnknown == "api" || e.APIUnknown == "api.token" {
		return "", e.unknownAPI()
	}
	return e.API.ResolveToken()
}

func (e *Env) unknownAPI() error {
	return &problem.Cause{What: fmt.Sprintf("the provider's %s is not known until the apply", e.APIUnknown), Why: "no request was sent", Err: ErrUnknown,
		Next: "Give data sources a depends_on for the resource that it comes from."}
}

// Explain calls apiclient.Config.Explain, unless requests to the target have the permissions of the machines' owner.
func (e *Env) Explain(t Target, err error) error {
	if err == nil {
		return nil
	}
	if token, _ := e.token(); token == "" && !t.Direct() {
		return err
	}
	return e.API.Explain(err)
}

// RequireEndpoints adds an error to ds if the provider has no default endpoints. It is for the plan of a resource that does
// not select a cluster itself. e is nil while Terraform validates the configuration.
func (e *Env) RequireEndpoints(ds *diag.Diagnostics) {
	if e == nil || e.APIUnknown != "" {
		return
	}
	if err := e.API.CheckEndpoints(); err != nil {
		ds.Append(diags.Error(problem.Of(err)))
	}
}

// RefusedRefresh returns the error of a refresh whose credentials were refused, or nil for any other err. With only a
// warning, a check for drift would pass although the refresh could not read anything.
func (e *Env) RefusedRefresh(err error) diag.Diagnostic {
	if !errors.Is(err, apiclient.ErrCredentials) {
		return nil
	}
	p := problem.Of(err)
	if e.ReadOnly {
		return NotObserved(p)
	}
	p.Next += " The state is unchanged. To plan without a refresh, add -refresh=false."
	return diags.Error(p)
}

// Addresses returns the values of an "endpoints" attribute, sorted by their keys.
func Addresses(endpoints types.Map) (addresses []string) {
	all := endpoints.Elements()
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if s, ok := all[name].(types.String); ok {
			addresses = append(addresses, s.ValueString())
		}
	}
	return addresses
}
