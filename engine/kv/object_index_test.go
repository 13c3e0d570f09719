// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// randomReferrer writes or deletes a token or a role. Some have a name that is too long to index.
func randomReferrer(t *testing.T, r *rand.Rand) Command {
	name := fmt.Sprint([]string{tokenPrefix, rolePrefix}[r.IntN(2)], r.IntN(8))
	if r.IntN(4) == 0 {
		return changeObjects(t, ACL.Delete(name))
	}
	service := "web"
	if r.IntN(8) == 0 {
		service = strings.Repeat("x", maxIndexedTag+1)
	}
	const format = `{"Description": %q, "Policies": [{"ID": "%d"}, {"ID": "%d"}], "ServiceIdentities": [{"ServiceName": %q}]}`
	text := fmt.Appendf(nil, format, strings.Repeat("d", 100), r.IntN(4), r.IntN(4), service)
	return changeObjects(t, ACL.Set(&Object{Name: name, Alias: api.SecretFingerprint(name), JSON: text}))
}

// The test fails if a restore that adopts the index of its load does not add the ACL objects.
func TestMayReferEqualsScan(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: LatestLevel()})
	backup := loadOf(t, "l", m, 1<<20)
	for step := range 400 {
		switch r.IntN(12) {
		case 0:
			backup = loadOf(t, "l", m, 1<<20)
		case 1:
			m = throughSnapshot(t, m)
		case 2:
			last := len(backup) - 1
			apply(t, m, backup[:last]...)
			if r.IntN(2) == 0 { // the load loses its index
				m = throughSnapshot(t, m)
			}
			backup[last].Flags = uint64(r.IntN(2) * KeepACLs)
			apply(t, m, randomReferrer(t, r), backup[last], randomReferrer(t, r))
		default:
			apply(t, m, randomReferrer(t, r), randomReferrer(t, r))
		}
		for _, prefix := range []string{tokenPrefix, rolePrefix} {
			policy := api.ACLLink{ID: fmt.Sprint(r.IntN(4))}
			var got, want []string
			for o := range m.Catalog().MayRefer(prefix, ToPolicy, policy.ID) {
				got = append(got, o.Name)
			}
			for o := range m.Catalog().AllObjects(ACL, prefix) {
				token := Decoded[api.ACLToken](&o)
				if slices.Contains(token.Policies, policy) || token.ServiceIdentities[0].ServiceName != "web" {
					want = append(want, o.Name)
				}
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Fatalf("step %d: %s", step, diff)
			}
		}
	}
}

func TestDecodedOncePerVersion(t *testing.T) {
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: LatestLevel()})
	for _, name := range []string{"first", "second"} {
		apply(t, m, changeObjects(t, ACL.Set(&Object{Name: policyPrefix + "p", JSON: fmt.Appendf(nil, `{"Name": %q}`, name)})))
		early, _ := m.Catalog().Object(ACL, policyPrefix+"p")
		apply(t, m, changeObjects(t, ACL.Set(&Object{Name: policyPrefix + name, JSON: []byte("{}")})))
		late, _ := m.Catalog().Object(ACL, policyPrefix+"p")
		if p := Decoded[api.ACLPolicy](&early); p.Name != name || p != Decoded[api.ACLPolicy](&late) {
			t.Errorf("the version %q is decoded as %q, or twice", name, p.Name)
		}
		early.JSON = []byte(`{"Name": "edited"}`)
		if Decoded[api.ACLPolicy](&early).Name != "edited" || Decoded[api.ACLPolicy](&late).Name != name {
			t.Error("an edited copy is confused with the stored object")
		}
	}
}
