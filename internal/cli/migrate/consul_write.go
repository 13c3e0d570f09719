// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// Begin implements Target. Consul cannot be closed to clients.
func (*consul) Begin(context.Context, migrateproto.Begin) (*migrateproto.Pending, error) {
	return nil, nil
} // see Target

// Complete implements Target.
func (*consul) Complete(context.Context, migrateproto.Complete) error { return nil }

// SetSecretStorage implements Target.
func (*consul) SetSecretStorage(context.Context, string) error { return nil }

// secrets returns the secrets that Consul has, by their hash.
func (c *consul) secrets() map[string]string {
	all := map[string]string{}
	for i := range c.last.Objects {
		all[c.last.Objects[i].SecretHash] = c.last.Objects[i].Secret
	}
	return all
}

// olderThan reports whether Consul's version is known to be below a release.
func (c *consul) olderThan(release ...int) bool {
	v := make([]int, 3)
	n, _ := fmt.Sscanf(c.version, "%d.%d.%d", &v[0], &v[1], &v[2])
	return n == 3 && slices.Compare(v, release) < 0
}

// Check implements Target.
func (c *consul) Check(_ context.Context, objects []migrateproto.Object) ([]string, error) {
	secrets, reasons := c.secrets(), make([]string, len(objects))
	for i := range objects {
		o := &objects[i]
		_, exists := c.ids[o.Folded()]
		switch {
		case o.SecretHash != "" && cmp.Or(o.Secret, secrets[o.SecretHash]) == "":
			reasons[i] = "Holdfast keeps only a hash of the secret, and Consul does not have it: create the token in Consul with its secret"
		case o.Token != nil && !exists && o.Secret != "" && !uuids.Valid(o.Secret):
			reasons[i] = "Consul's API accepts only a UUID as a secret"
		case o.Token != nil && !exists && o.Token.ExpirationTime != nil && time.Until(*o.Token.ExpirationTime) > oldMaxLifetime && c.olderThan(1, 16, 0):
			reasons[i] = "an expiration more than 24 hours ahead requires Consul 1.16"
		case o.Host != nil && slices.ContainsFunc(c.last.Agents, func(a migrateproto.Agent) bool {
			return strings.EqualFold(a.Node, o.ID) || a.ID != "" && a.ID == o.Host.ID
		}):
			reasons[i] = "a node of the target cluster has the same name or ID"
		default:
			reasons[i] = c.unstorable(o)
		}
	}
	return reasons, nil
}

// Unstorable implements Source.
func (c *consul) Unstorable(_ context.Context, objects []migrateproto.Object) ([]string, error) {
	reasons := make([]string, len(objects))
	for i := range objects {
		reasons[i] = c.unstorable(&objects[i])
	}
	return reasons, nil
}

// unstorable returns why this version of Consul cannot hold an object, or "".
func (c *consul) unstorable(o *migrateproto.Object) string {
	switch {
	case (o.Token != nil && len(o.Token.NodeIdentities) > 0 || o.Role != nil && len(o.Role.NodeIdentities) > 0) && c.olderThan(1, 8, 1):
		return "node identities require Consul 1.8.1"
	case slices.Contains(dependencies(o), migrateproto.Ref{Kind: migrateproto.KindPolicy, ID: migrateproto.ReadOnlyID}) && c.olderThan(1, 16, 1):
		return "the policy builtin/global-read-only requires Consul 1.16.1"
	case len(templatesOf(o)) > 0 && c.olderThan(1, 17, 0):
		return "templated policies require Consul 1.17"
	case slices.ContainsFunc(templatesOf(o), func(name string) bool { return name == "builtin/nomad-client" || name == "builtin/api-gateway" }) && c.olderThan(1, 17, 1):
		return "the templates builtin/nomad-client and builtin/api-gateway require Consul 1.17.1"
	case o.Policy != nil && strings.Contains(o.Policy.Name, "/") && c.olderThan(1, 16, 1):
		return "policy names with a slash require Consul 1.16.1"
	case o.Method != nil && o.Method.Type == api.AuthMethodJWT && c.olderThan(1, 8, 0):
		return "JWT auth methods require Consul 1.8"
	case o.Service != nil && o.Service.SocketPath != "" && c.olderThan(1, 10, 0):
		return "socket paths require Consul 1.10"
	case (o.Service != nil && o.Service.Locality != nil || o.Host != nil && o.Host.Locality != nil) && c.olderThan(1, 17, 0):
		return "localities require Consul 1.17"
	case o.Service != nil && len(o.Service.Ports) > 0 && c.olderThan(1, 22, 0):
		return "named ports require Consul 1.22"
	case o.Query != nil && len(o.Query.Service.Failover.Targets) > 0 && c.olderThan(1, 13, 0):
		return "failover targets require Consul 1.13"
	case o.Method != nil && maxTokenTTL(o.Method) > oldMaxLifetime && c.olderThan(1, 16, 0):
		return "a MaxTokenTTL of more than 24 hours requires Consul 1.16"
	case o.Method != nil:
		return refusedByConsul(o.Method)
	}
	return ""
}

// oldMaxLifetime is the longest lifetime of a token before Consul 1.16.
const oldMaxLifetime = 24 * time.Hour

func maxTokenTTL(m *api.ACLAuthMethod) time.Duration {
	ttl, _ := time.ParseDuration(m.MaxTokenTTL) // 0 if it is not set
	return ttl
}

// templatesOf returns the names of the templates that a token, role or binding rule grants.
func templatesOf(o *migrateproto.Object) (names []string) {
	if o.Rule != nil && o.Rule.BindType == api.BindTemplatedPolicy {
		return []string{o.Rule.BindName}
	}
	for _, p := range o.TemplatedPolicies() {
		names = append(names, p.TemplateName)
	}
	return names
}

// Apply implements Target.
func (c *consul) Apply(ctx context.Context, changes *migrateproto.Changes) error {
	if err := c.writeKeys(ctx, changes); err != nil {
		return err
	}
	for _, ref := range changes.DeleteObjects {
		if err := c.delete(ctx, ref); err != nil {
			return fmt.Errorf("deleting %s %q: %w", ref.Kind, ref.ID, err)
		}
	}
	if len(changes.Objects) == 0 {
		return nil
	}
	secrets := c.secrets()
	for _, o := range changes.Objects {
		o.Secret = cmp.Or(o.Secret, secrets[o.SecretHash])
		if err := c.put(ctx, &o); err != nil && !expiresTooSoon(err) {
			return fmt.Errorf("writing %s %q: %w", o.Kind, nameOf(&o), err)
		}
	}
	return nil
}

// expiresTooSoon reports whether Consul refused a token that is about to expire, as it does if the token's turn came late. A
// later pass omits that token (see withoutExpiring). Only the text identifies this refusal.
func expiresTooSoon(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && (strings.Contains(e.Body, "ExpirationTime cannot be less than") || strings.Contains(e.Body, "ExpirationTime cannot be before"))
}

func (c *consul) delete(ctx context.Context, r migrateproto.Ref) error {
	d := api.CatalogDeregistration{Node: r.Node}
	switch {
	case r.Kind == migrateproto.KindNode:
		d.Node = r.ID
	case r.Kind == migrateproto.KindService:
		d.ServiceID = r.ID
	case r.Kind == migrateproto.KindCheck:
		d.CheckID = r.ID
	case r.Kind == migrateproto.KindToken && r.ID == migrateproto.AnonymousID: // it cannot be deleted, so remove its policies
		return c.send(ctx, http.MethodPut, consulPaths[r.Kind].one+"/"+r.ID, struct{ Description string }{"Anonymous Token"}, nil)
	default:
		delete(c.ids, r.Folded())
		_, err := c.do(ctx, request{method: http.MethodDelete, path: consulPaths[r.Kind].one + "/" + r.ID}, nil)
		return err
	}
	return c.send(ctx, http.MethodPut, "/v1/catalog/deregister", d, nil)
}

func (c *consul) put(ctx context.Context, o *migrateproto.Object) error {
	if o.Replaces != "" {
		if err := c.delete(ctx, migrateproto.Ref{Kind: o.Kind, ID: o.Replaces}); err != nil {
			return err
		}
	}
	register := func(r api.CatalogRegistration) error {
		return c.send(ctx, http.MethodPut, "/v1/catalog/register", r, nil)
	}
	id, exists := c.ids[o.Folded()] // Consul chooses the ID of a new policy, role, binding rule or query
	var body any
	switch o.Kind {
	case migrateproto.KindNode:
		n := o.Host
		return register(api.CatalogRegistration{ID: n.ID, Node: n.Node, Address: n.Address, TaggedAddresses: n.TaggedAddresses, NodeMeta: n.Meta, Locality: n.Locality})
	case migrateproto.KindService:
		return register(api.CatalogRegistration{Node: o.Node, SkipNodeUpdate: true, Service: o.Service})
	case migrateproto.KindCheck:
		return c.registerCheck(ctx, o.Check)
	case migrateproto.KindPolicy:
		p := *o.Policy
		p.ID, body = id, &p
	case migrateproto.KindRole:
		r := *o.Role
		r.ID, r.Policies, body = id, c.links(migrateproto.KindPolicy, r.Policies), &r
	case migrateproto.KindRule:
		r := *o.Rule
		r.ID, body = id, &r
	case migrateproto.KindToken:
		t := *o.Token
		t.AccessorID, t.SecretID, t.CreateTime = cmp.Or(id, o.ID), o.Secret, time.Time{}
		t.AuthMethod = "" // only a login may set it, and an update keeps it
		t.Policies, t.Roles, body = c.links(migrateproto.KindPolicy, t.Policies), c.links(migrateproto.KindRole, t.Roles), &t
	case migrateproto.KindQuery:
		q := *o.Query
		q.ID, q.Token, body = id, o.Secret, &q
	default:
		body = methodForConsul(o.Method)
	}
	body = migrateproto.Compact(body) // older versions of Consul refuse newer fields, even if they are null
	method, path := http.MethodPut, consulPaths[o.Kind].one
	if exists {
		return c.send(ctx, method, path+"/"+id, body, nil)
	}
	if o.Kind == migrateproto.KindQuery {
		method = http.MethodPost
	}
	var created struct{ ID string }
	if err := c.send(ctx, method, path, body, &created); err != nil {
		return err
	}
	c.ids[o.Folded()] = cmp.Or(created.ID, o.ID)
	return nil
}

// registerCheck sends only the fields that all versions of Consul have: it refuses unknown ones.
func (c *consul) registerCheck(ctx context.Context, h *api.HealthCheck) error {
	type check struct {
		Node, CheckID, Name, Status, Notes, Output, ServiceID string
		Type                                                  string          `json:",omitempty"`
		Definition                                            json.RawMessage `json:",omitempty"`
	}
	return c.send(ctx, http.MethodPut, "/v1/catalog/register", struct {
		Node           string
		SkipNodeUpdate bool
		Check          check
	}{h.Node, true, check{h.Node, h.CheckID, h.Name, h.Status, h.Notes, h.Output, h.ServiceID, h.Type, h.Definition}}, nil)
}

// links returns links with the IDs that their objects have in Consul.
func (c *consul) links(kind migrateproto.Kind, links []api.ACLLink) (mapped []api.ACLLink) {
	for _, l := range links {
		mapped = append(mapped, api.ACLLink{ID: cmp.Or(c.ids[migrateproto.Ref{Kind: kind, ID: l.ID}.Folded()], l.ID)})
	}
	return mapped
}
