// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/backupcrypt"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Document is a cluster's configuration together with its secret attributes, which are never in a plan or state.
type Document struct {
	Cluster
	Secrets      map[string]string           `tfsdk:"provision_secrets"`
	GossipKey    string                      `tfsdk:"gossip_key"`
	DNSToken     string                      `tfsdk:"dns_token"`
	Certificates map[string]agentapi.KeyPair `tfsdk:"tls_certificates"`
}

// Source describes how a Document was written. Paths have the form nodes.a.stores.0.match.
type Source struct {
	// Set has the path of every value that is not omitted or null.
	Set map[string]bool
	// Unknown lists the paths whose values are not known until the apply. The document holds default values for them.
	// Terraform validates again once they are known.
	Unknown []string
	// ZeroIsUnset accepts "", 0 and [] for some optional attributes, as cluster files do. Terraform cannot, because
	// it compares the configured values with those in effect.
	ZeroIsUnset bool
}

// Validate returns all errors and warnings of a configuration. It contacts nothing, and skips the rules that depend on
// an unknown value.
func Validate(d Document, source Source) (errs, warnings []problem.Error) {
	v := &validator{Document: d, Source: source}
	return v.run()
}

func (v *validator) run() (errs, warnings []problem.Error) {
	d := v.Document
	v.choosePlatform()
	v.walk("", "", reflect.ValueOf(d))
	v.checkNodes()
	v.checkSecrets()
	for _, name := range slices.Sorted(maps.Keys(d.Settings)) {
		if p := spec.CheckSetting(name, d.Settings[name]); p != nil && !slices.Contains(v.Unknown, "settings."+name) {
			v.refuse("settings."+name, p.What, p.Why, p.Next)
		}
	}
	if p := spec.CheckSettingCounts(d.Settings); p != nil {
		v.refuse(p.Field, p.What, p.Why, p.Next)
	}

	c := d.Cluster
	c.Nodes = map[string]Node{}
	for name, n := range d.Nodes {
		n.HostKeys = nil // only an invalid one makes Spec fail, and the walk has checked them
		c.Nodes[name] = n
	}
	meant, _ := c.Spec()
	meant.Pool = v.pool
	v.checkProvision(meant)
	v.checkBackup(meant)
	v.errs = slices.Concat(v.errs, v.certain(spec.Contradictions(meant)), v.certain(spec.CheckCertificates(meant, slices.Collect(maps.Keys(d.Certificates)))))
	if len(v.errs) == 0 && len(v.Unknown) == 0 {
		v.checkSpecs(meant)
	}

	warnings = append(v.certain(spec.Warnings(meant)), v.backupAccess()...)
	warnings = append(warnings, v.unusedScopes()...)
	if v.Set["side_disk"] && v.known("side_disk.#", "stores.#") {
		warnings = append(warnings, spec.UnusedSideDisk(meant)...)
	}
	return v.errs, warnings
}

// validator collects the errors of one document.
type validator struct {
	Document
	Source
	platform kind       // empty unless exactly one is known to be set
	pool     *spec.Pool // nil for a cluster
	errs     []problem.Error
}

func (v *validator) refuse(at, what, why, next string) {
	v.errs = append(v.errs, problem.Error{Field: at, What: what, Why: why, Next: next})
}

// known reports whether the values at all of the paths are fully known. In a path, * matches every key or index. A path
// that ends in # requires only that the value's presence and keys are known, not its elements.
func (v *validator) known(paths ...string) bool {
	return !spec.Unknown(v.Unknown).Any(paths...)
}

// dependencies maps a top-level attribute to the paths that package spec reads when it validates that attribute. An
// attribute that is not listed depends only on itself.
var dependencies = map[string]string{
	"nodes":             "nodes.*.server nodes.*.voter nodes.*.data_disk_type",
	"wal_failover":      "wal_failover stores.#",
	"ports":             "ports local.#",
	"settings":          "settings wal_failover",
	"verify_incoming":   "verify_incoming settings",
	"addresses":         "addresses allow_plaintext",
	"consul_agent":      "consul_agent addresses ports gce.#",
	"other_datacenters": "other_datacenters datacenter",
	"load_balancer":     "load_balancer ports tls.# local gce.project nodes.*.cluster_address",
	"leader_placement":  "leader_placement gce.# nodes.*.server nodes.*.voter nodes.*.locality nodes.*.zone",
	"tls_certificates":  "tls_certificates.# tls nodes.#",
}

// certain returns the problems that do not depend on an unknown value.
func (v *validator) certain(all []problem.Error) []problem.Error {
	return slices.DeleteFunc(all, func(p problem.Error) bool {
		attribute, _, _ := strings.Cut(p.Field, ".")
		return !v.known(strings.Fields(cmp.Or(dependencies[attribute], attribute))...)
	})
}

// walk checks a value recursively: the platform must support it, and it must satisfy its rule. key is the value's key in
// rules.
func (v *validator) walk(at, key string, value reflect.Value) {
	if at != "" && !v.Set[at] {
		return
	}
	v.checkPlatformOf(at, key)
	if slices.Contains(v.Unknown, at) {
		return
	}
	switch value = reflect.Indirect(value); value.Kind() {
	case reflect.Struct:
		names, fields := textfile.Fields(value.Type(), "tfsdk")
		for _, name := range names {
			v.walk(textfile.Join(at, name), value.Type().Name()+"."+name, value.FieldByIndex(fields[name].Index))
		}
	case reflect.Map:
		for _, k := range slices.SortedFunc(value.Seq(), func(a, b reflect.Value) int { return cmp.Compare(a.String(), b.String()) }) {
			v.walk(at+"."+k.String(), key+"[]", value.MapIndex(k))
		}
	case reflect.Slice:
		if value.Len() == 0 {
			v.checkValue(at, key, "", "[]")
		}
		for i := range value.Len() {
			v.walk(at+"."+strconv.Itoa(i), key+"[]", value.Index(i))
		}
	case reflect.String:
		v.checkValue(at, key, value.String(), strconv.Quote(value.String()))
	case reflect.Int, reflect.Int64:
		text := strconv.FormatInt(value.Int(), 10)
		v.checkValue(at, key, text, text)
	default: // both booleans are valid
	}
}

// checkValue applies an attribute's rule, if it has one. shown is the value as the user would write it.
func (v *validator) checkValue(at, key, value, shown string) {
	rule := rules()[key]
	switch zero := strings.TrimSpace(value) == "" || shown == "0"; {
	case at == "side_disk.size_gb":
		rule = sideDiskSize
	case rule == nil && (!zero || !v.ZeroIsUnset):
		rule = optionalRules()[key]
	}
	if rule == nil {
		return
	}
	if value != "" && unquoted[key] {
		shown = `"…"`
	}
	if p := rule(value); p != nil {
		v.refuse(at, p.What, fmt.Sprintf("%s = %s: %s", at, shown, p.Why), p.Next)
	}
}

// checkSecrets checks the gossip key, the DNS token and the age identity. Its messages do not quote them.
func (v *validator) checkSecrets() {
	if e := agentapi.CheckGossipKey(v.GossipKey, v.GossipKeyVersion); e != nil && v.known("gossip_key", "gossip_key_version") {
		v.refuse(e.Field, "Invalid value", e.Why, e.Next)
	}
	if e := agentapi.CheckDNSToken(v.DNSToken, v.DNSTokenVersion); e != nil && v.known("dns_token", "dns_token_version") {
		v.refuse(e.Field, "Invalid value", e.Why, e.Next)
	}
	if err := backupcrypt.Identity(v.RestoreIdentity).Check(); err != nil && v.RestoreIdentity != "" {
		v.refuse("restore_identity", "Invalid identity", "restore_identity: "+err.Error(), "Generate a key pair with age-keygen.")
	}
}

// checkBackup applies the engine's own check. Its messages reveal neither a password in the destination nor a secret
// key among the recipients. It checks the known values even if others are unknown, because a plan would show and store
// such a secret.
func (v *validator) checkBackup(meant spec.Cluster) {
	if v.Backup == nil {
		return
	}
	var recipients []string
	for i, recipient := range v.Backup.Recipients {
		if v.known("backup.recipients." + strconv.Itoa(i)) {
			recipients = append(recipients, recipient)
		}
	}
	if err := backupcrypt.CheckRecipients(recipients); err != nil {
		v.refuse("backup.recipients", "Invalid recipients", "backup.recipients: "+err.Error(), "Generate a key pair with age-keygen.")
	}
	b := meant.Backup.WithDefaults()
	b.Recipients = "" // checked above
	if !v.known("backup.destination") {
		b.Destination = "file:///backup" // the other attributes have valid defaults
	}
	if e := b.Validate(); e != nil {
		v.refuse(e.Field, "Invalid backup", fmt.Sprintf("%s = %q: %s", e.Field, fmt.Sprint(e.Value), e.Why), e.Next)
	}
}

func (v *validator) checkProvision(meant spec.Cluster) {
	if !v.known("provision") {
		v.errs = append(v.errs, steps.Unparsable(meant.Provision)...)
		return
	}
	var nodes, secrets []string // nil skips a check
	if v.known("nodes.#") {
		nodes = meant.Names()
	}
	if v.known("provision_secrets.#") {
		secrets = slices.AppendSeq([]string{}, maps.Keys(v.Secrets))
	}
	v.errs = append(v.errs, steps.Problems(meant.Provision, nodes, secrets)...)
	for i, step := range v.Provision {
		v.errs = append(v.errs, step.Problems(i)...)
	}
}

// checkSpecs runs the agent's validation on each server's spec, using placeholder machines. It finds what the other
// checks do not cover. A client's spec has no other values.
func (v *validator) checkSpecs(meant spec.Cluster) {
	machines := map[string]platform.Machine{}
	for i, name := range meant.Names() {
		m := platform.Machine{Name: name, Address: fmt.Sprintf("2001:db8::%x", i+1), SideDisk: platform.Directory{Path: "/side"}}
		for i := range meant.Stores {
			m.Stores = append(m.Stores, platform.Directory{Path: "/data" + strconv.Itoa(i)})
		}
		machines[name] = m
	}
	for _, name := range meant.Servers() {
		s, _ := meant.NodeSpec(uuid.Nil().String(), name, machines) // every node has a machine
		if e, refused := errors.AsType[*problem.Cause](s.ValidateSecured()); refused {
			v.refuse(e.Field, "Invalid value", e.Why, e.Next)
			return
		}
	}
}
