// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package resolver

import (
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/login"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// A methodCredential is a field of an auth method that expires.
type methodCredential struct {
	method, field string
	validity      health.Validity
}

func methodCredentials(state kv.Catalog) (all []methodCredential) {
	for _, o := range state.Objects(kv.ACL, acl.MethodPrefix) {
		method := acl.Decode[api.ACLAuthMethod](&o)
		for field, validity := range login.Validities(&method) {
			all = append(all, methodCredential{method.Name, field, validity})
		}
	}
	return all
}

// MethodsProblem reports the credentials of auth methods that have expired or expire soon. Only the leader knows them.
func (a *Resolver) MethodsProblem(now time.Time) *api.Problem {
	known := a.credentials.Load()
	if on, _ := a.On(); !on || known == nil {
		return nil
	}
	p := api.Problem{
		Kind: string(health.Credential), What: "a credential of an auth method expires soon",
		Next: "Replace it with holdfast acl auth-method update. Logins with that method fail once it has expired",
	}
	var ending []api.Subject
	for _, c := range *known {
		if !c.validity.Ending(now) {
			continue
		}
		detail := fmt.Sprintf("the %s of %q %s", c.field, c.method, c.validity.End(now))
		ending = append(ending, api.Subject{Type: api.SubjectAuthMethod, Name: c.method, Detail: detail})
		if c.validity.Ended(now) {
			p.What, p.Failing = "a credential of an auth method has expired", true
		}
	}
	if ending == nil {
		return nil
	}
	return health.About(p, ending...)
}
