// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/hex"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command/printable"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// show is command.Show for ACL objects and their lists. own prints Holdfast's layout.
func show[T any](t *command.Target, flags *flag.FlagSet, request func(context.Context, *api.Client) (T, error), own func(io.Writer, T) error) command.Action {
	meta := metaFlag(t.Env, flags)
	return command.Show(t, flags, request, func(_ io.Writer, v T) error { return printObject(t.Env, v, *meta, own) })
}

// printObject prints an ACL object or a list in the layout of the profile.
func printObject[T any](env *command.Env, object T, meta bool, own func(io.Writer, T) error) error {
	if !env.Profile.Has(profile.ConsulOutput) {
		return own(env.Stdout, object)
	}
	f := form{out: env.Stdout, width: 14, meta: meta}
	switch v := any(object).(type) {
	case api.ACLToken:
		f.token(&v)
	case []api.ACLToken:
		for i := range v {
			f.token(&v[i])
		}
	case api.ACLPolicy:
		f.field("ID", v.ID)
		f.field("Name", v.Name)
		f.policy(&v)
		fmt.Fprintf(f.out, "Rules:\n%s\n", printable.Text(v.Rules))
	case []api.ACLPolicy:
		printEntries(f, v, func(p *api.ACLPolicy) { f.entry(p.Name, "ID", p.ID).policy(p) })
	case api.ACLRole:
		f.field("ID", v.ID)
		f.field("Name", v.Name)
		f.role(&v)
		f.line("")
	case []api.ACLRole:
		printEntries(f, v, func(r *api.ACLRole) { f.entry(r.Name, "ID", r.ID).role(r) })
	case api.ACLBindingRule:
		f.field("ID", v.ID)
		f.field("AuthMethod", v.AuthMethod)
		f.rule(&v)
		f.line("")
	case []api.ACLBindingRule:
		printEntries(f, v, func(r *api.ACLBindingRule) { f.entry(r.ID, "AuthMethod", r.AuthMethod).rule(r) })
	default:
		return own(env.Stdout, object)
	}
	return nil
}

func printEntries[T any](f form, all []T, entry func(*T)) {
	for i := range all {
		entry(&all[i])
	}
	if len(all) > 0 {
		f.line("")
	}
}

// A form prints fields in Consul's layout, which scripts parse.
type form struct {
	out    io.Writer
	indent string
	width  int // of a name with its colon and padding
	meta   bool
}

func (f form) line(format string, args ...any) {
	printable.Fprintf(f.out, f.indent+format+"\n", args...)
}

func (f form) field(name string, value any) {
	f.line("%s%v", fmt.Sprintf("%-*s", f.width, name+":"), value)
}

func (f form) indented() form {
	f.indent += "   "
	return f
}

// entry prints the title and the first field of a list's entry, and returns the form for its other fields.
func (f form) entry(title, name, value string) form {
	f.line("%s:", title)
	inner := f.indented()
	inner.field(name, value)
	return inner
}

func (f form) metadata(hash string, created, modified uint64) {
	if !f.meta {
		return
	}
	if raw, err := base64.StdEncoding.DecodeString(hash); err == nil && hash != "" {
		f.field("Hash", hex.EncodeToString(raw))
	}
	f.field("Create Index", created)
	f.field("Modify Index", modified)
}

func (f form) token(t *api.ACLToken) {
	f.width = 18
	f.field("AccessorID", t.AccessorID)
	f.field("SecretID", t.SecretID)
	f.field("Description", t.Description)
	f.field("Local", t.Local)
	if t.AuthMethod != "" {
		f.field("Auth Method", t.AuthMethod+" (Namespace: )")
	}
	f.field("Create Time", t.CreateTime)
	if t.ExpirationTime != nil {
		f.field("Expiration Time", *t.ExpirationTime)
	}
	f.metadata(t.Hash, t.CreateIndex, t.ModifyIndex)
	printSection(f, "Policies", t.Policies, form.link)
	printSection(f, "Roles", t.Roles, form.link)
	f.grants(t.ServiceIdentities, t.NodeIdentities, t.TemplatedPolicies)
	f.line("")
}

func (f form) policy(p *api.ACLPolicy) {
	f.field("Description", p.Description)
	f.field("Datacenters", strings.Join(p.Datacenters, ", "))
	f.metadata(p.Hash, p.CreateIndex, p.ModifyIndex)
}

func (f form) role(r *api.ACLRole) {
	f.field("Description", r.Description)
	f.metadata(r.Hash, r.CreateIndex, r.ModifyIndex)
	printSection(f, "Policies", r.Policies, form.link)
	f.grants(r.ServiceIdentities, r.NodeIdentities, r.TemplatedPolicies)
}

func (f form) rule(r *api.ACLBindingRule) {
	f.field("Description", r.Description)
	f.field("BindType", r.BindType)
	f.field("BindName", r.BindName)
	if r.BindVars.Name != "" {
		f.field("BindVars", "")
		f.line("     - Name: %s", r.BindVars.Name)
	}
	f.field("Selector", r.Selector)
	f.metadata("", r.CreateIndex, r.ModifyIndex)
}

func (f form) link(l api.ACLLink) { f.line("%s - %s", l.ID, l.Name) }

func (f form) grants(services []api.ACLServiceIdentity, nodes []api.ACLNodeIdentity, templates []api.ACLTemplatedPolicy) {
	orAll := func(datacenters []string) string { return cmp.Or(strings.Join(datacenters, ", "), "all") }
	printSection(f, "Service Identities", services, func(f form, s api.ACLServiceIdentity) {
		f.line("%s (Datacenters: %s)", s.ServiceName, orAll(s.Datacenters))
	})
	printSection(f, "Node Identities", nodes, func(f form, n api.ACLNodeIdentity) {
		f.line("%s (Datacenter: %s)", n.NodeName, n.Datacenter)
	})
	printSection(f, "Templated Policies", templates, func(f form, t api.ACLTemplatedPolicy) {
		f.line("%s", t.TemplateName)
		if t.TemplateVariables.Name != "" {
			f.indented().line("Name: %s", t.TemplateVariables.Name)
		}
		f.indented().line("Datacenters: %s", orAll(t.Datacenters))
	})
}

func printSection[T any](f form, title string, items []T, item func(form, T)) {
	if len(items) > 0 {
		f.line("%s:", title)
	}
	for _, one := range items {
		item(f.indented(), one)
	}
}
