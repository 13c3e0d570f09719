// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

var (
	refactorSeed  = flag.Uint64("refactor.seed", 1, "the first seed of TestAccRefactor")
	refactorSeeds = flag.Uint64("refactor.seeds", 1, "the number of its seeds")
)

// TestAccRefactor changes which resources declare a fixed set of keys and ACL objects. Each seed makes every kind of refactoring
// once, in its own order and on its own choice of resources. The rules:
//
//  1. After one apply the cluster has the same objects, and the next plan is empty. Or the plan was refused, which only some
//     refactorings allow, and its advice succeeds.
//  2. No state, plan or output contains a secret.
//
// It fails at rule 2 if a prefix's refresh copies every value.
func TestAccRefactor(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	s := newSite(t, os.Geteuid() != 0)
	platform := newWorkdir(s)
	platform.configureNodes("nodes = { a = {} }", `settings = { "acl.enabled" = "true", "acl.default_policy" = "deny" }`)
	platform.must(0, "apply", "-auto-approve")
	admin := s.client()
	admin.AuthorizeAll()
	token, err := admin.CreateACLToken(t.Context(), api.ACLToken{Policies: []api.ACLLink{{Name: "global-management"}}})
	if err != nil {
		t.Fatal(err)
	}
	engine := s.status("a").Engine
	location := fmt.Sprintf("location = %q", "local:"+s.dir)
	routes := []string{location, fmt.Sprintf("%s\n  cluster_id = %q", location, engine.Stores.ClusterID), fmt.Sprintf(`endpoints = { a = "http://%s" }`, engine.HTTPAddress)}
	for seed := *refactorSeed; seed < *refactorSeed+*refactorSeeds; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			own := *s
			own.t = t
			r := refactoring{workdir: newWorkdir(&own), admin: admin}
			r.layout = layout{random: rand.New(rand.NewPCG(seed, 0)), space: fmt.Sprint("seed", seed), routes: routes,
				link: []string{".id", ".name"}[seed%2], issuer: testca.NewIssuer(t).PublicKey()}
			r.env = append(r.env, "HOLDFAST_HTTP_TOKEN="+token.SecretID, "TF_VAR_password="+secretMarker, "TF_VAR_token="+r.renewSecret())
			r.runAll()
		})
	}
}

// refactoring is the run of one seed.
type refactoring struct {
	*workdir
	layout

	admin   *api.Client
	objects []string // as the first apply has left them
	stored  []string // the addresses in the state before the current step
}

// step is a changed layout that is ready to be applied.
type step struct {
	more        string // further blocks
	createFirst string
	flags       []string
	// refused means that the plan must be refused. Otherwise it must succeed.
	refused bool
}

func (r *refactoring) runAll() {
	r.file("main.tf", `
terraform {
  required_providers {
    holdfast = { source = "registry.terraform.io/holdfastdb/holdfast" }
  }
}
variable "password" { ephemeral = true }
variable "token" { ephemeral = true }`)
	r.fill()
	r.file("app.tf", r.text(""))
	r.terraform(0, "apply", "-auto-approve")
	r.objects = r.observe()
	if want := len(plainKeys) + 6; len(r.objects) != want {
		r.t.Fatalf("the cluster has %q, want %d objects", r.objects, want)
	}
	kinds := []struct {
		name    string
		prepare func() step
	}{
		{"split and merge", func() step { r.regroup(); return step{} }},
		{"split and merge with removed", func() step { r.regroup(); return step{more: r.removed()} }},
		{"split and merge with -target", func() step { r.regroup(); return r.targeted() }},
		{"rotate", func() step { r.rotate(); return step{} }},
		{"rename", r.plainRename},
		{"rename with moved", func() step {
			from, to := r.rename(r.anyOf())
			return step{more: fmt.Sprintf("moved {\n  from = %s\n  to = %s\n}\n", from.address(), to.address())}
		}},
		{"rename with removed", func() step { r.rename(r.anyOf()); return step{more: r.removed()} }},
		{"rename with -target", func() step { r.rename(r.anyOf()); return r.targeted() }},
		{"rename with import", r.imported},
		{"taint", func() step { return r.after("taint", r.toReplace()) }},
		{"state rm", func() step { return r.after("state", "rm", r.blocks[r.anyOf()].address()) }},
		{"-replace", func() step { return step{flags: []string{"-replace=" + r.toReplace()}} }},
		{"-replace with create_before_destroy", func() step {
			address := r.toReplace()
			return step{createFirst: address, flags: []string{"-replace=" + address}}
		}},
		{"a secret below a prefix", r.secretBelowPrefix},
	}
	for _, i := range r.random.Perm(len(kinds)) {
		r.stored = r.addresses()
		s := kinds[i].prepare()
		r.t.Logf("%s: removes %v, adds %v %v", kinds[i].name, lacking(r.stored, r.addresses()), lacking(r.addresses(), r.stored), s.flags)
		r.applyStep(s)
	}
	r.terraform(0, "destroy", "-auto-approve")
	if left := r.observe(); len(left) > 0 {
		r.t.Errorf("the destroy has left %q", left)
	}
}

func (r *refactoring) applyStep(s step) {
	plan := append([]string{"plan", "-out=tfplan"}, s.flags...)
	r.file("app.tf", r.text(s.createFirst)+s.more)
	if s.refused {
		r.requireOutput(r.terraform(1, plan...), "removed block")
		s.more += r.removed()
		r.file("app.tf", r.text(s.createFirst)+s.more)
	}
	r.terraform(0, plan...)
	r.terraform(0, "apply", fmt.Sprint("-parallelism=", []int{1, 10}[r.random.IntN(2)]), "tfplan")
	r.requireSameObjects()
	r.terraform(0, "plan", "-detailed-exitcode", "-lock=false") // the second flag skips the check for drift, which costs a run
}

// terraform runs a command, and checks rule 2.
func (r *refactoring) terraform(code int, args ...string) string {
	r.t.Helper()
	out := r.must(code, args...)
	for _, secret := range append([]string{secretMarker}, r.secrets...) {
		if err := seenIn(r.dir, secret); err != nil || strings.Contains(out, secret) {
			r.t.Fatalf("rule 2: terraform %s reveals a secret: %v\n%s", strings.Join(args, " "), err, out)
		}
	}
	return out
}

func (r *refactoring) requireSameObjects() {
	r.t.Helper()
	if diff := cmp.Diff(r.objects, r.observe()); diff != "" {
		r.t.Fatalf("rule 1: the objects have changed (-before +after):\n%s", diff)
	}
}

func (r *refactoring) observe() []string { return objectsIn(r.t, r.admin, r.space, r.secrets...) }

// anyOf returns the index of a random block of one of the types, or of any type.
func (r *refactoring) anyOf(kinds ...string) int {
	for {
		i := r.random.IntN(len(r.blocks))
		if len(kinds) == 0 || slices.Contains(kinds, r.blocks[i].kind) {
			return i
		}
	}
}

func (r *refactoring) rename(i int) (from, to block) {
	from = r.blocks[i]
	r.blocks[i] = r.newBlock(from.kind, from.object)
	return from, r.blocks[i]
}

// plainRename is refused for the objects whose deletion changes other objects.
func (r *refactoring) plainRename() step {
	_, to := r.rename(r.anyOf())
	return step{refused: slices.Contains([]string{policyType, roleType, methodType}, to.kind)}
}

// lacking returns the addresses that others lacks.
func lacking(addresses, others []string) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(address string) bool { return slices.Contains(others, address) })
}

// removed returns removed blocks for the resources that the layout no longer has.
func (r *refactoring) removed() (text string) {
	for _, address := range lacking(r.stored, r.addresses()) {
		text += fmt.Sprintf("removed {\n  from = %s\n  lifecycle { destroy = false }\n}\n", address)
	}
	return text
}

// targeted creates the new resources first. The former ones must then not delete the objects.
func (r *refactoring) targeted() step {
	var targets []string
	for _, address := range lacking(r.addresses(), r.stored) {
		targets = append(targets, "-target="+address)
	}
	if len(targets) == 0 {
		return step{}
	}
	r.file("app.tf", r.text(""))
	r.terraform(0, append([]string{"apply", "-auto-approve"}, targets...)...)
	r.requireSameObjects()
	return step{refused: true}
}

// imported imports an object into a new resource, and forgets the removed block for the former one.
func (r *refactoring) imported() step {
	i := r.anyOf(kvType, prefixType, policyType, roleType, methodType)
	_, to := r.rename(i)
	r.blocks[i].route = r.routes[0]
	id := "local:" + r.site.dir + "#" + to.object
	if to.object != r.secretKey() && (to.kind == kvType || to.kind == prefixType) && r.random.IntN(2) == 0 {
		id = "with-values:" + id
	}
	return step{refused: true, more: fmt.Sprintf("import {\n  to = %s\n  id = %q\n}\n", to.address(), id)}
}

// toReplace returns the address of a random resource. A token gets a new secret, because its replacement revokes the current one.
func (r *refactoring) toReplace() string {
	b := r.blocks[r.anyOf()]
	if b.kind == tokenType {
		r.env = append(r.env, "TF_VAR_token="+r.renewSecret())
	}
	return b.address()
}

// after runs a command that changes the state.
func (r *refactoring) after(command ...string) step {
	r.t.Log(command)
	cmd, out := r.command(command...)
	if err := <-r.start(cmd); err != nil {
		r.t.Fatal(err, out)
	}
	return step{}
}

// secretBelowPrefix declares a write-only key below a prefix, which is refused. Then another client writes that key, which the step
// deletes.
func (r *refactoring) secretBelowPrefix() step {
	isPrefix := func(b block) bool { return b.kind == prefixType }
	if !slices.ContainsFunc(r.blocks, isPrefix) {
		for !slices.ContainsFunc(r.blocks, isPrefix) {
			r.regroup()
		}
		r.applyStep(step{})
	}
	key := r.blocks[r.anyOf(prefixType)].object + "password"
	r.blocks = append(r.blocks, r.newBlock(kvType, key))
	r.file("app.tf", r.text(""))
	r.requireOutput(r.terraform(1, "plan"), "Two resources manage one key", key)
	r.blocks = r.blocks[:len(r.blocks)-1]
	r.file("app.tf", r.text(""))
	if err := r.admin.Put(r.t.Context(), key, []byte(secretMarker), api.Write{}); err != nil {
		r.t.Fatal(err)
	}
	r.terraform(0, "apply", "-auto-approve", "-refresh-only")
	r.requireOutput(r.terraform(0, "plan"), `"password" = "(not declared by this resource)"`)
	return step{}
}

// objectsIn describes the keys below a name and the ACL objects of that name, without their IDs and indexes.
func objectsIn(t *testing.T, c *api.Client, name string, tokenSecrets ...string) (all []string) {
	t.Helper()
	ctx := t.Context()
	found := func(err error) bool {
		t.Helper()
		if err != nil && !errors.Is(err, api.ErrNoACL) {
			t.Fatal(err)
		}
		return err == nil
	}
	names := func(links []api.ACLLink) (all []string) {
		for _, link := range links {
			all = append(all, link.Name)
		}
		return all
	}
	if pairs, _, err := c.List(ctx, name+"/", api.Read{}); found(err) {
		for _, pair := range pairs {
			all = append(all, fmt.Sprintf("key %s = %s", pair.Key, pair.Value))
		}
	}
	if policy, err := c.ACLPolicyByName(ctx, name); found(err) {
		all = append(all, "policy "+policy.Rules)
	}
	if role, err := c.ACLRoleByName(ctx, name); found(err) {
		all = append(all, fmt.Sprint("role ", names(role.Policies)))
	}
	for i, secret := range tokenSecrets {
		if token, err := c.ACLTokenBySecret(ctx, secret); found(err) {
			if i < len(tokenSecrets)-1 {
				t.Errorf("secret %d of %d still works", i+1, len(tokenSecrets))
			}
			all = append(all, fmt.Sprint("token ", token.Description, names(token.Policies), names(token.Roles)))
		}
	}
	if method, err := c.ACLAuthMethod(ctx, name); found(err) {
		all = append(all, "auth method "+method.Name)
	}
	if rules, err := c.ACLBindingRules(ctx, name); found(err) {
		for _, rule := range rules {
			all = append(all, "binding rule "+rule.BindName)
		}
	}
	return all
}
