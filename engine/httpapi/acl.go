// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// errACLsOff is Consul's response to every request under /v1/acl while ACLs are disabled.
var errACLsOff = &statusError{http.StatusUnauthorized, "ACL support disabled"}

// aclState returns the latest state of tokens, policies and roles. The route has already checked the permission to read
// them.
func (h *handler) aclState(ctx context.Context) (kv.Catalog, error) {
	if on, _ := h.access.On(); !on {
		return kv.Catalog{}, errACLsOff
	}
	c, _, err := h.data.Catalog(ctx, "default", Default)
	return c.All, err
}

// aclStateFor is like aclState for a write. For a read it also obeys the consistency mode, handles blocking queries and
// sets the index headers.
func (h *handler) aclStateFor(w http.ResponseWriter, r *http.Request, p *params) (kv.Catalog, error) {
	if on, _ := h.access.On(); !on || r.Method != http.MethodGet {
		return h.aclState(r.Context())
	}
	p.partition = "default"
	c, err := h.catalog(w, r, p, kv.Query{Kind: kv.QueryACL})
	if err == nil {
		err = c.ID.Check(acl.ACL, "", acl.Read) // the permission may have been revoked during the wait
	}
	return c.All, err
}

func requireLevel7(c kv.Catalog) error { return contract.RequireLevel(c.Level(), kv.Level7) }

var errChanged = &statusError{http.StatusConflict, "it was modified concurrently: read it again and retry the change"}

// changeACL applies the operations atomically. taken is the error message for a name that is already in use.
func (h *handler) changeACL(ctx context.Context, taken string, ops ...kv.TxnOp) error {
	cmd, err := kv.ChangeObjects(ops...)
	if err != nil {
		return err
	}
	res, err := h.data.Apply(ctx, "default", cmd)
	if err != nil {
		return err
	}
	switch err := res.Refused(); {
	case err == nil:
	case errors.Is(err, kv.ErrAliasTaken):
		return failed(taken)
	default:
		return errChanged
	}
	return nil
}

// object returns an operation that writes an ACL object if its ModifyIndex is still index.
func object(prefix, id, alias string, v any, index uint64) (kv.TxnOp, error) {
	return objectOf("", prefix+id, alias, v, index)
}

// objectOf is like object. If method is not empty, the object is deleted together with that auth method.
func objectOf(method, name, alias string, v any, index uint64) (kv.TxnOp, error) {
	b, err := json.Marshal(v)
	return kv.ACL.SetIf(&kv.Object{Name: name, Alias: alias, Session: acl.Owner(method), JSON: b}, index), err
}

// hashOf returns a content hash that distinguishes versions of an object.
func hashOf(v any) string {
	b, _ := json.Marshal(v) // cannot fail for the types of engine/api
	sum := sha256.Sum256(b)
	return hex.EncodeToString(sum[:16])
}

var nameRE = regexp.MustCompile(`^[A-Za-z0-9\-_]{1,128}$`)

func checkName(kind, name string) error {
	if name == "" {
		return badRequest("Invalid %s: no Name is set", kind)
	}
	if !nameRE.MatchString(name) {
		return badRequest("Invalid %s: invalid Name. Only alphanumeric characters, '-' and '_' are allowed, up to 128 characters", kind)
	}
	return nil
}

func notFound(kind string) error {
	return &statusError{http.StatusNotFound, fmt.Sprintf("Requested %s does not exist: %v", kind, acl.ErrUnknown)}
}

// aclBootstrap creates the first management token. To bootstrap again, an operator must write the reset index from the
// error message to a file on the node.
func (h *handler) aclBootstrap(w http.ResponseWriter, r *http.Request, p *params) error {
	ctx := withIdentity(r.Context(), acl.Manager("bootstrap"))
	c, err := h.aclState(ctx)
	if err != nil {
		return err
	}
	var req struct{ BootstrapSecret string }
	if err := readOptional(w, r, &req); err != nil {
		return err
	}
	was, _ := c.Object(kv.ACL, acl.BootstrapName)
	reset, done := acl.BootstrapResetIndex(c)
	if !done && h.restrictions.ACL.InitialManagementToken != "" { // the server is about to create it
		return fmt.Errorf("%w: ACL bootstrap no longer allowed: acl.tokens.initial_management is configured", acl.ErrDenied)
	}
	again, forget := h.access.Again()
	_, _, repeated := tokenAt(c, newID(ctx)) // an earlier attempt of this request created it
	if done && !repeated && again != reset {
		return fmt.Errorf("%w: ACL bootstrap no longer allowed (reset index: %d)", acl.ErrDenied, reset)
	}
	t := api.ACLToken{
		AccessorID: newID(r.Context()), SecretID: relay.Secret(ctx), Description: "Bootstrap Token (Global Management)",
		Policies: []api.ACLLink{{ID: acl.ManagementID, Name: acl.ManagementName}}, CreateTime: time.Now().UTC(),
	}
	if req.BootstrapSecret != "" {
		if t.SecretID, err = parseUUID("BootstrapSecret", req.BootstrapSecret); err != nil {
			return err
		}
	}
	auditDetail(ctx, "accessor", t.AccessorID)
	marker, err := object("", acl.BootstrapName, "", map[string]any{"Time": t.CreateTime}, was.ModifyIndex)
	if err != nil {
		return err
	}
	token, err := tokenOp(&t, acl.HashSecret(t.SecretID), 0)
	if err == nil && !repeated {
		err = h.changeACL(ctx, "the secret is in use by another token", marker, token)
	}
	if err == nil && originOf(ctx) != nil {
		err = firstToken(ctx, &t, h.written(ctx, acl.TokenPrefix+t.AccessorID))
	}
	if err != nil {
		return err
	}
	forget()
	return writeJSON(w, struct {
		ID string
		api.ACLToken
	}{t.SecretID, t}, p.pretty)
}

func parseUUID(field, text string) (string, error) {
	id, err := uuid.Parse(text)
	if err != nil || len(text) != 36 {
		return "", badRequest("Invalid %s: not a UUID", field) // do not echo the text, which may be a secret
	}
	return id.String(), nil
}

// deleteACL deletes an object and applies the additional operations in the same transaction.
func (h *handler) deleteACL(w http.ResponseWriter, r *http.Request, p *params, name string, more ...kv.TxnOp) error {
	if err := h.changeACL(r.Context(), "", append(more, kv.ACL.Delete(name))...); err != nil {
		return err
	}
	return writeJSON(w, true, p.pretty)
}

// deleteByID is like deleteACL for the object that the path names. For a missing object it responds with 404, as Consul
// does, unless an earlier attempt of the request may have deleted it. Released clients retry a deletion and expect 200,
// so without exact rules any well-formed ID gets 200.
func (h *handler) deleteByID(w http.ResponseWriter, r *http.Request, p *params, c kv.Catalog, kind, prefix string, more ...kv.TxnOp) error {
	if _, exists := c.Object(kv.ACL, prefix+p.rest); exists || relay.Retried(r.Context()) {
		return h.deleteACL(w, r, p, prefix+p.rest, more...)
	}
	missing := "Cannot find " + kind + " to delete"
	if _, secret := c.Aliased(kv.ACL, acl.HashSecret(p.rest)); secret {
		auditSecretInPath(r.Context())
		return badRequest("%s: this is the SecretID of a token, which is deleted by its AccessorID", missing)
	}
	switch {
	case prefix != acl.MethodPrefix && uuid.Validate(p.rest) != nil:
		return &statusError{http.StatusNotFound, missing + ": specify its ID, which is a UUID"}
	case c.Settings().Enabled(kv.SettingExactRules):
		return &statusError{http.StatusNotFound, missing}
	}
	return writeJSON(w, true, p.pretty)
}

// aclReplication reports that replication is disabled: each datacenter has its own tokens.
func (h *handler) aclReplication(w http.ResponseWriter, r *http.Request, p *params) error {
	if _, err := h.aclState(r.Context()); err != nil {
		return err
	}
	return writeJSON(w, map[string]any{"Enabled": false, "Running": false, "SourceDatacenter": "", "ReplicationType": "", "ReplicatedIndex": 0, "ReplicatedTokenIndex": 0}, p.pretty)
}

func (h *handler) aclPolicies(w http.ResponseWriter, r *http.Request, p *params) error {
	c, err := h.aclStateFor(w, r, p)
	if err != nil {
		return err
	}
	all := acl.Builtin()
	for _, o := range c.Objects(kv.ACL, acl.PolicyPrefix) {
		one, _ := acl.Policy(c, strings.TrimPrefix(o.Name, acl.PolicyPrefix))
		all = append(all, one)
	}
	for i := range all {
		all[i].Rules = ""
	}
	return writeFiltered(w, p, all)
}

// findPolicy looks up a policy by ID, or by name if id is empty.
func findPolicy(c kv.Catalog, id, name string) (api.ACLPolicy, bool) {
	if id == "" {
		builtin := acl.Builtin()
		if i := slices.IndexFunc(builtin, func(p api.ACLPolicy) bool { return p.Name == name }); i >= 0 {
			return builtin[i], true
		}
		o, ok := c.Aliased(kv.ACL, acl.PolicyAlias(name))
		if !ok {
			return api.ACLPolicy{}, false
		}
		id = strings.TrimPrefix(o.Name, acl.PolicyPrefix)
	}
	return acl.Policy(c, id)
}

func (h *handler) aclPolicyByName(w http.ResponseWriter, r *http.Request, p *params) error {
	c, err := h.aclStateFor(w, r, p)
	if err != nil {
		return err
	}
	policy, ok := findPolicy(c, "", p.rest)
	if !ok {
		return notFound("policy")
	}
	return writeJSON(w, policy, p.pretty)
}

// aclPolicy creates, reads, updates or deletes a policy.
func (h *handler) aclPolicy(w http.ResponseWriter, r *http.Request, p *params) error {
	c, err := h.aclStateFor(w, r, p)
	if err != nil {
		return err
	}
	p.rest = strings.ToLower(p.rest)
	was, there := acl.Policy(c, p.rest)
	switch {
	case p.rest != "" && !there && r.Method != http.MethodDelete:
		return notFound("policy")
	case r.Method == http.MethodGet:
		return writeJSON(w, was, p.pretty)
	case p.rest == acl.ManagementID, p.rest == acl.ReadOnlyID:
		return failed("Delete or change operation not permitted on the builtin " + was.Name + " policy")
	case r.Method == http.MethodDelete:
		auditDetail(r.Context(), "name", was.Name)
		return h.deleteByID(w, r, p, c, "policy", acl.PolicyPrefix)
	}
	var req struct {
		api.ACLPolicy
		clusterWide
	}
	if err := readJSON(w, r, &req); err != nil {
		return err
	}
	policy := req.ACLPolicy
	if policy.ID != "" && !strings.EqualFold(policy.ID, p.rest) {
		return badRequest("Invalid Policy: omit its ID, or use the ID in the path")
	}
	if err := checkName("Policy", policy.Name); err != nil {
		return err
	}
	if err := aclrules.Validate(policy.Rules); err != nil {
		return badRequest("%v", err)
	}
	if err := requireLevel7(c); err != nil && aclrules.Mentions(policy.Rules, aclrules.Enroll) {
		return err // an older server would deny everything to the policy's tokens
	}
	if err := requireLevel7(c); err != nil && aclrules.Repeats(policy.Rules) {
		return fmt.Errorf("the policy has two rules for one name: %w", err)
	}
	if policy.ID = p.rest; policy.ID == "" {
		policy.ID = newID(r.Context())
	}
	policy.Hash, policy.CreateIndex, policy.ModifyIndex = "", 0, 0
	policy.Hash = hashOf(policy)
	auditDetail(r.Context(), "policy", policy.ID)
	auditDetail(r.Context(), "name", policy.Name)
	taken := fmt.Sprintf("Invalid Policy: A Policy with Name %q already exists", policy.Name)
	if policy.Name == acl.ManagementName {
		return failed(taken)
	}
	op, err := object(acl.PolicyPrefix, policy.ID, acl.PolicyAlias(policy.Name), policy, was.ModifyIndex)
	if err == nil {
		err = h.changeACL(r.Context(), taken, op)
	}
	if err != nil {
		return err
	}
	acl.LogWarnings(h.log, &policy)
	o := h.written(r.Context(), acl.PolicyPrefix+policy.ID)
	policy.CreateIndex, policy.ModifyIndex = o.CreateIndex, o.ModifyIndex
	return writeJSON(w, policy, p.pretty)
}

// written reads back an object that the request wrote. It is empty if that fails: an error would suggest that nothing was written.
func (h *handler) written(ctx context.Context, name string) *kv.Object {
	c, err := h.aclState(withIdentity(ctx, acl.Manager("self"))) // the write may have removed the caller's permissions
	if err != nil {
		return &kv.Object{}
	}
	o, _ := c.Object(kv.ACL, name)
	return &o
}
