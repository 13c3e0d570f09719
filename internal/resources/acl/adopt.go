// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Only a cluster that was created from a snapshot, or whose state was lost, has objects to adopt. An object is adopted if no client
// has changed it since the restore, or if it already matches the configuration, because an interrupted apply may have written it.

func (w *Where) object(kind, id string) env.Object {
	return env.Object{ClusterID: w.ClusterID.ValueString(), Kind: kind, Name: id}
}

// adopts reports whether a new resource may adopt an existing object, and records the adoption if so.
func (b *base) adopts(restored *api.Restored, o env.Object, modifyIndex uint64, same bool) bool {
	return restored != nil && (same || restored.HasACL(modifyIndex)) && b.env.Adopted.Add(o)
}

func warnOverwritten(kind, name string, ds *diag.Diagnostics) {
	ds.Append(diags.Warning(problem.Error{What: "A restored " + kind + " was overwritten",
		Why: fmt.Sprintf("%s %s was different in the snapshot, and is now as configured", kind, name)}))
}

// adopt adopts the existing policy or role that has the same name as m. It returns false if another client or resource
// manages that object.
func (r *object[M, T, P]) adopt(ctx context.Context, c *api.Client, m P, existing T, ds *diag.Diagnostics) (bool, error) {
	restored, err := r.env.Adopted.Adoptable(ctx, c)
	if err != nil {
		return false, err
	}
	found, same := *m, r.matches(*m, existing)
	P(&found).fromAPI(existing)
	n, id := m.named(), P(&found).named().ID
	if !r.adopts(restored, n.object(r.what, id.ValueString()), r.modifyIndex(existing), same) {
		return false, nil
	}
	if n.ID = id; same {
		return true, nil
	}
	if _, err = r.set(c, ctx, m.toAPI()); err == nil {
		warnOverwritten(r.what, n.Name.ValueString(), ds)
	}
	return true, err
}

// sameRights reports whether a token has the description and the permissions of m.
func (m token) sameRights(t *api.ACLToken) bool {
	want := m.toAPI()
	m.fromAPI(t)
	return reflect.DeepEqual(m.toAPI(), want)
}

// sameLifetime reports whether a token was created with the expiration_ttl of m.
func (m token) sameLifetime(t *api.ACLToken) bool {
	var ttl time.Duration
	if t.ExpirationTime != nil {
		ttl = t.ExpirationTime.Sub(t.CreateTime)
	}
	return sameDuration(m.ExpirationTTL, types.StringValue(ttl.String()))
}

// adopt adopts the token that has the same secret as want, so that its clients are not interrupted. A token's secret,
// accessor and lifetime cannot be updated, so restored tokens that conflict in one of these are replaced. The parameter
// named is true if the configuration specifies the accessor.
func (r *Token) adopt(ctx context.Context, c *api.Client, m *token, want api.ACLToken, named bool, ds *diag.Diagnostics) (bool, error) {
	restored, err := r.env.Adopted.Adoptable(ctx, c)
	if err != nil || restored == nil {
		return false, err
	}
	conflicts, bySecret, err := conflictsOf(ctx, c, want)
	if err != nil || len(conflicts) == 0 {
		return false, err
	}
	if t := &conflicts[0]; bySecret && (!named || strings.EqualFold(t.AccessorID, want.AccessorID)) && m.sameLifetime(t) {
		same := m.sameRights(t)
		if !r.adopts(restored, m.object("token", t.AccessorID), t.ModifyIndex, same) {
			return false, nil
		}
		if !named {
			m.AccessorID = types.StringValue(t.AccessorID)
		}
		if !same {
			if err = m.update(ctx, c, t); err == nil {
				warnOverwritten("token", t.AccessorID, ds)
			}
		}
		return true, err
	}
	for _, t := range conflicts {
		if !r.adopts(restored, m.object("token", t.AccessorID), t.ModifyIndex, false) {
			return false, nil
		}
	}
	for _, t := range conflicts {
		if err := c.DeleteACLToken(ctx, t.AccessorID); err != nil {
			return true, err
		}
		warnOverwritten("token", t.AccessorID, ds)
	}
	_, err = c.CreateACLToken(ctx, want)
	return true, err
}

// conflictsOf returns the tokens that have the same secret or accessor as want. bySecret is true if the first of them has
// that secret.
func conflictsOf(ctx context.Context, c *api.Client, want api.ACLToken) (all []api.ACLToken, bySecret bool, err error) {
	accessors := []string{want.AccessorID}
	holder, err := c.ACLTokenBySecret(ctx, want.SecretID)
	if bySecret = err == nil; bySecret && !strings.EqualFold(holder.AccessorID, want.AccessorID) {
		accessors = []string{holder.AccessorID, want.AccessorID}
	} else if !bySecret && !errors.Is(err, api.ErrNoACL) {
		return nil, false, err
	}
	for _, accessor := range accessors {
		t, err := c.ACLToken(ctx, accessor) // unlike the lookup by secret, this response includes the indexes
		if errors.Is(err, api.ErrNoACL) {
			continue
		}
		if err != nil {
			return nil, false, err
		}
		all = append(all, t)
	}
	return all, bySecret, nil
}
