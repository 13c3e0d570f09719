// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclhttp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/login"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// tokenOp returns the operation that writes a token. The token is indexed by the hash of its secret. If the cluster
// stores secrets, it stores t.SecretID. An update keeps the secret that is already stored.
func tokenOp(c kv.Catalog, t *api.ACLToken, hash string, index uint64) (kv.TxnOp, error) {
	kept := *t
	kept.SecretID, kept.Hash, kept.CreateIndex, kept.ModifyIndex = "", "", 0, 0
	kept.Hash = hashOf(kept)
	t.Hash = kept.Hash
	name, secret := acl.TokenPrefix+t.AccessorID, acl.NewSecret(c, t.SecretID)
	if was, _ := c.Object(kv.ACL, name); index != 0 {
		secret = cmp.Or(acl.StoredSecret(&was), secret)
	}
	return objectOf(t.AuthMethod, name, hash, kept, secret, index)
}

// tokenAt returns the token with an accessor ID and the hash of its secret. ok is false if the token is missing or has
// expired.
func tokenAt(c kv.Catalog, accessor string) (t api.ACLToken, hash string, ok bool) {
	o, ok := c.Object(kv.ACL, acl.TokenPrefix+strings.ToLower(accessor))
	if !ok {
		if accessor == acl.AnonymousID {
			t, ok = acl.TokenOf(c, "")
		}
		return t, "", ok
	}
	t = acl.TokenIn(&o)
	return t, o.Alias, !hasExpired(&t)
}

func hasExpired(t *api.ACLToken) bool {
	return t.ExpirationTime != nil && !time.Now().Before(*t.ExpirationTime)
}

// expired returns operations that delete any expired token with the given accessor ID or secret hash, so that a new
// token can reuse them.
func expired(c kv.Catalog, accessor, hash string) (ops []kv.TxnOp) {
	named, _ := c.Object(kv.ACL, acl.TokenPrefix+accessor)
	secret, _ := c.Aliased(kv.ACL, hash)
	for _, o := range []kv.Object{named, secret} {
		if o.Name != "" && hasExpired(new(acl.TokenIn(&o))) {
			ops = append(ops, kv.ACL.DeleteIf(o.Name, o.ModifyIndex))
		}
	}
	return ops
}

// tokenForResponse prepares a token for a response: it has the current names of its policies and roles. If reveal
// is set, it has its secret, provided that the cluster stores it.
func tokenForResponse(c kv.Catalog, t api.ACLToken, reveal bool) api.ACLToken {
	t.Policies, t.Roles = currentLinks(c, t.Policies, acl.PolicyLink), currentLinks(c, t.Roles, acl.RoleLink)
	if reveal {
		o, _ := c.Object(kv.ACL, acl.TokenPrefix+t.AccessorID)
		t.SecretID = acl.ReadableSecret(c, &o)
	}
	t.SecretID = cmp.Or(t.SecretID, acl.HiddenSecret)
	if t.AccessorID == acl.AnonymousID {
		t.SecretID = acl.AnonymousSecret
	}
	return t
}

// reveals reports whether the response to a request contains stored secrets.
func (e *Endpoints) reveals(ctx context.Context, c kv.Catalog) bool {
	return acl.SecretsReadable(c) && e.guard.Check(ctx, aclrules.ACL, "", aclrules.Write) == nil
}

// registers reports whether a token has the identity or the template of a service.
func registers(t *api.ACLToken, service string) bool {
	return slices.ContainsFunc(t.ServiceIdentities, func(s api.ACLServiceIdentity) bool { return s.ServiceName == service }) ||
		slices.ContainsFunc(t.TemplatedPolicies, func(p api.ACLTemplatedPolicy) bool {
			return p.TemplateName == aclrules.ServiceTemplate && p.TemplateVariables.Name == service
		})
}

// wantsExpanded reports whether a request has the parameter expanded, with any value but false.
func wantsExpanded(r *http.Request) bool {
	q := r.URL.Query()
	on, err := strconv.ParseBool(q.Get("expanded"))
	return q.Has("expanded") && (on || err != nil)
}

// Tokens lists the tokens.
func (e *Endpoints) Tokens(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	q := r.URL.Query()
	want := tokenSelector{method: q.Get("authmethod"), policy: q.Get("policy"), role: q.Get("role"), service: q.Get("servicename")}
	if want.method != "" && want.policy+want.role+want.service != "" {
		return request.BadRequest("can only filter by one of policy, role, servicename or authmethod at a time")
	}
	reveal := e.reveals(r.Context(), c)
	return request.WriteList(w, r, p, func(l *request.List[api.ACLToken]) error {
		if anonymous, _, _ := tokenAt(c, acl.AnonymousID); want.selects(&anonymous) {
			if err := l.Add(tokenForResponse(c, anonymous, reveal)); err != nil {
				return err
			}
		}
		return l.AddObjects(want.candidates(c), func(o *kv.Object) (api.ACLToken, bool) {
			t := acl.TokenIn(o)
			if hasExpired(&t) || t.AccessorID == acl.AnonymousID || !want.selects(&t) {
				return t, false
			}
			return tokenForResponse(c, t, reveal), true
		})
	})
}

// A tokenSelector has the parameters of a list of tokens. An empty one selects all.
type tokenSelector struct{ method, policy, role, service string }

// candidates yields the stored tokens that the selector may select.
func (s tokenSelector) candidates(c kv.Catalog) iter.Seq[kv.Object] {
	switch {
	case s.method != "":
		return c.MayRefer(acl.TokenPrefix, kv.ToMethod, s.method)
	case s.service != "":
		return c.MayRefer(acl.TokenPrefix, kv.ToService, s.service)
	case s.role != "":
		return c.MayRefer(acl.TokenPrefix, kv.ToRole, s.role)
	case s.policy != "":
		return c.MayRefer(acl.TokenPrefix, kv.ToPolicy, s.policy)
	}
	return c.AllObjects(kv.ACL, acl.TokenPrefix)
}

func (s tokenSelector) selects(t *api.ACLToken) bool {
	return (s.method == "" || t.AuthMethod == s.method) && (s.policy == "" || hasLink(t.Policies, s.policy)) &&
		(s.role == "" || hasLink(t.Roles, s.role)) && (s.service == "" || registers(t, s.service))
}

// Self responds with the request's own token. It requires no permission.
func (e *Endpoints) Self(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	if on, _ := e.guard.Access.On(); !on {
		return authz.ErrACLsOff
	}
	c, id, err := e.stateForSelf(w, r, p)
	if errors.Is(err, acl.ErrUnknown) && request.OriginOf(r.Context()) != nil {
		e.dateRefusal(w, r)
	}
	if err != nil {
		return err
	}
	secret := request.SecretOf(r)
	t, ok := acl.TokenOf(c, acl.AliasOf(secret))
	management := []api.ACLLink{{ID: acl.ManagementID, Name: acl.ManagementName}}
	switch {
	case ok:
	case id != nil && id.Accessor == acl.InitialManagementName:
		t = api.ACLToken{AccessorID: acl.InitialManagementName, Policies: management}
	default: // the node's owner token, which is not expanded, because it grants nothing on a client node
		return request.WriteJSON(w, api.ACLToken{AccessorID: acl.OwnerName, Description: "Grants all permissions on this node", Policies: management, SecretID: secret}, p.Pretty)
	}
	t.SecretID = secret
	out := tokenForResponse(c, t, false)
	if !wantsExpanded(r) {
		return request.WriteJSON(w, out, p.Pretty)
	}
	_, allows := e.guard.Access.On()
	expand := acl.Expand
	if r.URL.Query().Has(acl.BriefParameter) {
		expand = acl.ExpandBriefly
	}
	return request.WriteJSON(w, expand(c, &out, e.node.Datacenter, e.node.Name(), allows), p.Pretty)
}

// dateRefusal adds the ACL index to the refusal of a token, so that a client node can tell it from older and newer answers.
func (e *Endpoints) dateRefusal(w http.ResponseWriter, r *http.Request) {
	c, m, err := e.guard.Catalog(authz.WithIdentity(r.Context(), acl.Manager("self")), "default", contract.Stale)
	if err == nil {
		request.WriteMeta(w.Header(), c.All.Index(kv.Query{Kind: kv.QueryACL}), m, contract.Stale)
	}
}

// stateForSelf checks the token of a request, returns a state that has it, and sets the index headers. A stale read needs no
// leader: a server without one refuses a token that it lacks.
func (e *Endpoints) stateForSelf(w http.ResponseWriter, r *http.Request, p *request.Params) (kv.Catalog, *acl.Identity, error) {
	self, consistency := authz.WithIdentity(r.Context(), acl.Manager("self")), contract.Default
	if p.Consistency() == contract.Stale {
		c, m, err := e.guard.Catalog(self, "default", contract.Stale)
		if err != nil {
			return kv.Catalog{}, nil, err
		}
		secret := request.SecretOf(r)
		t, _ := acl.TokenOf(c.All, acl.AliasOf(secret))
		_, _, valid := tokenAt(c.All, t.AccessorID)
		switch {
		case p.MaxStale > 0 && m.LastContact > p.MaxStale:
		case valid:
			consistency = contract.Stale
		case !m.KnownLeader && !e.guard.Setup.IsOwner(secret):
			return kv.Catalog{}, nil, acl.ErrUnknown
		}
	}
	id, err := e.guard.Identity(r.Context())
	if err != nil {
		return kv.Catalog{}, nil, err
	}
	if id != nil && id.Accessor == acl.RecoveryName {
		return kv.Catalog{}, nil, acl.ErrUnknown // it is not a token of the cluster
	}
	c, m, err := e.guard.Catalog(self, "default", consistency)
	if err != nil {
		return kv.Catalog{}, nil, err
	}
	if _, exists := c.All.Aliased(kv.ACL, acl.HashSecret(request.SecretOf(r))); !exists && id != nil && isStoredToken(id) {
		return kv.Catalog{}, nil, acl.ErrUnknown // the read has caught up with its deletion
	}
	if id != nil && id.Accessor == acl.InitialManagementName { // it may have caught up with both its creation and its deletion
		if _, err := e.guard.Identity(r.Context()); err != nil {
			return kv.Catalog{}, nil, err
		}
	}
	request.WriteMeta(w.Header(), c.All.Index(kv.Query{Kind: kv.QueryACL}), m, consistency)
	return c.All, id, nil
}

// isStoredToken reports whether an identity is that of a token with a secret in the cluster's data.
func isStoredToken(id *acl.Identity) bool {
	return id.Accessor != acl.AnonymousID && uuids.Valid(id.Accessor)
}

// readToken responds with a token, and with its policies and roles if the request asks for them.
func (e *Endpoints) readToken(w http.ResponseWriter, r *http.Request, p *request.Params, c kv.Catalog, t *api.ACLToken) error {
	out := tokenForResponse(c, *t, e.reveals(r.Context(), c))
	if !wantsExpanded(r) {
		return request.WriteJSON(w, out, p.Pretty)
	}
	_, allows := e.guard.Access.On()
	expanded := acl.ExpandAll(c, &out, e.node.Name(), allows).ACLExpandedToken
	for i := range expanded.ExpandedRoles {
		role := &expanded.ExpandedRoles[i]
		role.Policies = currentLinks(c, role.Policies, acl.PolicyLink)
	}
	return request.WriteJSON(w, expanded, p.Pretty)
}

// deleteToken deletes the token that the path names. was is empty if the token does not exist.
func (e *Endpoints) deleteToken(w http.ResponseWriter, r *http.Request, p *request.Params, c kv.Catalog, was *api.ACLToken) error {
	id, err := e.guard.Identity(r.Context())
	switch {
	case err != nil:
		return err
	case p.Rest == acl.AnonymousID:
		return request.Failed("Delete operation not permitted on the anonymous token")
	case id != nil && id.Accessor == p.Rest:
		// Consul responds with 500. After a 403, the provider repeats the request with the owner token.
		return fmt.Errorf(`%w: Deletion of the request's authorization token is not permitted: use another token with acl = "write"`, acl.ErrDenied)
	}
	return e.deleteByID(w, r, p, c, "token", acl.TokenPrefix, closeBootstrapForToken(c, was)...)
}

// Token creates, reads, updates, clones or deletes a token.
func (e *Endpoints) Token(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	c, err := e.stateFor(w, r, p)
	if err != nil {
		return err
	}
	p.Rest = strings.ToLower(p.Rest)
	accessor, clone := strings.CutSuffix(p.Rest, "/clone")
	was, hash, there := tokenAt(c, accessor)
	switch {
	case accessor != "" && !there && r.Method != http.MethodDelete:
		return notFound("token")
	case r.Method == http.MethodGet:
		return e.readToken(w, r, p, c, &was)
	case r.Method == http.MethodDelete:
		return e.deleteToken(w, r, p, c, &was)
	}
	var req tokenRequest
	if err := request.ReadOptional(w, r, &req); err != nil {
		return err
	}
	t, isNew := req.ACLToken, clone || accessor == ""
	switch {
	case t.AuthMethod != "" && t.AuthMethod != was.AuthMethod:
		err = request.BadRequest("AuthMethod field is disallowed outside of a login")
	case clone:
		err, t = req.checkClone(c, &was), was
		t.AccessorID, t.SecretID, t.Description = "", "", cmp.Or(req.Description, was.Description)
	case isNew:
		t.Local = req.Local != nil && *req.Local
	default:
		err = req.checkUpdate(&was, hash)
	}
	if err == nil {
		err = completeToken(r.Context(), c, &t, &was, isNew, req.ExpirationTTL)
	}
	if err != nil {
		return err
	}
	if isNew {
		was, hash = api.ACLToken{}, acl.HashSecret(t.SecretID)
	}
	t.ClaimTime, err = claimAfter(r, c, was.ClaimTime)
	if err != nil {
		return err
	}
	return e.writeToken(w, r, p, c, &t, was.ModifyIndex, hash)
}

// completeToken validates the token fields that a client sent and fills in the rest.
func completeToken(ctx context.Context, c kv.Catalog, t, was *api.ACLToken, isNew bool, ttl any) (err error) {
	if isNew {
		for _, id := range []struct {
			field string
			text  *string
		}{{"AccessorID", &t.AccessorID}, {"SecretID", &t.SecretID}} {
			if *id.text == "" {
				continue
			}
			if *id.text, err = parseUUID(id.field, *id.text); err != nil {
				return err
			}
			if strings.HasPrefix(*id.text, "00000000-0000-0000-0000-0000000000") {
				return request.BadRequest("Invalid %s: this ID is reserved for built-in tokens", id.field)
			}
		}
		if t.AccessorID == "" {
			t.AccessorID = request.NewID(ctx)
		}
		if t.SecretID == "" {
			t.SecretID = relay.Secret(ctx)
		}
		t.CreateTime = time.Now().UTC()
	} else {
		if t.SecretID == acl.HiddenSecret || was.AccessorID == acl.AnonymousID { // checkUpdate has verified any other secret
			t.SecretID = ""
		}
		t.SecretID, t.AuthMethod = strings.ToLower(t.SecretID), was.AuthMethod
		t.AccessorID, t.CreateTime, t.ExpirationTime, t.Local = was.AccessorID, was.CreateTime, was.ExpirationTime, was.Local
	}
	if t.Policies, err = resolveLinks(c, "policy", t.Policies, acl.PolicyLink); err != nil {
		return err
	}
	if t.Roles, err = resolveLinks(c, "role", t.Roles, acl.RoleLink); err != nil {
		return err
	}
	if err := checkIdentities(t.ServiceIdentities, t.NodeIdentities); err != nil {
		return err
	}
	if t.TemplatedPolicies, err = resolveTemplates(t.TemplatedPolicies); err != nil {
		return err
	}
	t.ExpirationTTL = ""
	if isNew {
		return expire(t, ttl)
	}
	return nil
}

// expire sets the expiration time of a new token.
func expire(t *api.ACLToken, ttl any) error {
	var d time.Duration
	switch ttl := ttl.(type) {
	case nil:
	case float64:
		d = time.Duration(ttl)
	case string:
		var err error
		if d, err = time.ParseDuration(ttl); err != nil && ttl != "" {
			return request.BadRequest("Invalid ExpirationTTL: %v", err)
		}
	default:
		return request.BadRequest("Invalid ExpirationTTL: use a duration, such as \"1h\"")
	}
	switch {
	case d != 0 && t.ExpirationTime != nil:
		return request.BadRequest("Token Expiration TTL and Expiration Time cannot both be set")
	case d != 0:
		at := t.CreateTime.Add(d)
		t.ExpirationTime = &at
	case t.ExpirationTime == nil:
		return nil
	}
	if left := t.ExpirationTime.Sub(t.CreateTime); left < login.MinTokenTTL {
		return request.BadRequest("ExpirationTime is %v from now, but must be at least %v", left.Round(time.Second), login.MinTokenTTL)
	}
	return nil
}

// writeToken stores a token and responds with it. The response includes the secret only for a new token, or if the
// cluster returns stored secrets.
func (e *Endpoints) writeToken(w http.ResponseWriter, r *http.Request, p *request.Params, c kv.Catalog, t *api.ACLToken, index uint64, hash string) error {
	authz.AuditDetail(r.Context(), "accessor", t.AccessorID)
	auditLinks(r.Context(), "policies", t.Policies)
	auditLinks(r.Context(), "roles", t.Roles)
	auditIdentities(r.Context(), t.ServiceIdentities, t.NodeIdentities)
	auditTemplates(r.Context(), t.TemplatedPolicies)
	op, err := tokenOp(c, t, hash, index)
	if err == nil {
		was, _, _ := tokenAt(c, t.AccessorID)
		ops := slices.Concat(expired(c, t.AccessorID, hash), []kv.TxnOp{op}, closeBootstrapForToken(c, &was, t))
		err = e.changeACL(r.Context(), "Invalid SecretID: it is in use by another token", ops...)
	}
	if err != nil {
		return err
	}
	o := e.written(r.Context(), acl.TokenPrefix+t.AccessorID)
	if index != 0 || t.AccessorID == acl.AnonymousID { // an update, whose caller may write ACLs
		t.SecretID = cmp.Or(acl.ReadableSecret(c, o), acl.HiddenSecret)
	} else if request.OriginOf(r.Context()) != nil {
		if err := firstToken(r.Context(), t, o); err != nil {
			return err
		}
	}
	t.CreateIndex, t.ModifyIndex = o.CreateIndex, o.ModifyIndex
	return request.WriteJSON(w, t, p.Pretty)
}

// firstToken replaces a new token by the stored one, which an earlier attempt of a forwarded request may have created. If an older
// version took part in that attempt, the stored token has another secret, which cannot be recovered.
func firstToken(ctx context.Context, t *api.ACLToken, stored *kv.Object) error {
	secret := t.SecretID
	if stored.Alias != acl.HashSecret(secret) {
		return fmt.Errorf("%w: the secret of token %s could not be confirmed: delete that token and create another", contract.ErrOutcomeUnknown, t.AccessorID)
	}
	*t = acl.Decode[api.ACLToken](stored)
	t.SecretID = secret
	relay.SetFinal(ctx, true)
	return nil
}

// tokenRequest is a token as clients send it.
type tokenRequest struct {
	api.ACLExpandedToken // a client may send back the response to ?expanded

	ExpirationTTL any   // "1h", or nanoseconds
	Local         *bool // nil keeps the existing token's value
	Rules         string
	clusterWide
}

func (req *tokenRequest) CheckRequest() error {
	if req.Rules != "" {
		return request.BadRequest("Rules cannot be specified for a token: put them in a policy")
	}
	if req.ExpirationTime != nil && req.ExpirationTime.IsZero() {
		req.ExpirationTime = nil
	}
	return req.clusterWide.CheckRequest()
}

func (req *tokenRequest) hasTTL() bool {
	return req.ExpirationTTL != nil && req.ExpirationTTL != "" && req.ExpirationTTL != float64(0)
}

// changesExpiration reports whether the request would change the token's lifetime.
func (req *tokenRequest) changesExpiration(was *api.ACLToken) bool {
	return req.hasTTL() || req.ExpirationTime != nil && (was.ExpirationTime == nil || !req.ExpirationTime.Equal(*was.ExpirationTime))
}

// checkUpdate rejects changes to the fields that are fixed when a token is created. hash is the hash of the token's
// secret.
func (req *tokenRequest) checkUpdate(was *api.ACLToken, hash string) error {
	switch {
	case req.AccessorID != "" && !strings.EqualFold(req.AccessorID, was.AccessorID):
		return request.BadRequest("Invalid AccessorID: it does not match the ID in the path")
	case req.SecretID != "" && req.SecretID != acl.HiddenSecret && acl.AliasOf(req.SecretID) != hash:
		return request.BadRequest("Changing a token's SecretID is not permitted: create another token, and delete this one")
	case req.changesExpiration(was):
		return request.BadRequest("Cannot change expiration time of a token: create another one")
	case req.Local != nil && *req.Local != was.Local:
		return request.BadRequest("Cannot toggle local mode of a token: create another one")
	}
	return nil
}

// checkClone rejects fields that differ from the original, because a clone would ignore them. Consul's clients send
// either only the description, or the original token with a new description.
func (req *tokenRequest) checkClone(c kv.Catalog, was *api.ACLToken) error {
	differs := func(asked, has []api.ACLLink, find finder) bool {
		links, err := resolveLinks(c, "", asked, find)
		return err != nil || len(links) > 0 && !slices.EqualFunc(links, has, func(a, b api.ACLLink) bool { return a.ID == b.ID })
	}
	templated, invalid := aclrules.Normalize(req.TemplatedPolicies)
	switch {
	case was.AuthMethod != "":
		return request.BadRequest("Cannot clone a token created from an auth method: log in again")
	case req.changesExpiration(was), differs(req.Policies, was.Policies, acl.PolicyLink), differs(req.Roles, was.Roles, acl.RoleLink),
		len(req.ServiceIdentities) > 0 && !reflect.DeepEqual(req.ServiceIdentities, was.ServiceIdentities),
		invalid != nil, len(templated) > 0 && !reflect.DeepEqual(templated, was.TemplatedPolicies),
		len(req.NodeIdentities) > 0 && !slices.Equal(req.NodeIdentities, was.NodeIdentities):
		return request.BadRequest("A clone has the permissions and the expiration time of the original: specify only its Description, or create a token")
	}
	return nil
}
