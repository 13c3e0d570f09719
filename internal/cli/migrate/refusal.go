// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// The reasons for which a migration needs more consent.
var (
	ErrNotEmpty    = errors.New("the target is not empty")
	ErrConflict    = errors.New("data of the target would be overwritten")
	ErrUnsupported = errors.New("some data cannot be copied")
	ErrWiderAccess = errors.New("the target would grant more access than the source")
	ErrNoReceipt   = errors.New("the source has no record of what it received from the target")
)

const refused = "the migration was refused"

// compatible returns an error if one cluster must not be copied into the other.
func compatible(from, to *Info) error {
	refuse := func(why, next string) error { return &problem.Cause{What: refused, Why: why, Next: next} }
	switch {
	case from.ClusterID != "" && from.ClusterID == to.ClusterID:
		return refuse("source and target are the same cluster", "Check the addresses.")
	case from.Pending != nil:
		return refuse("a migration into the source is not complete", "Complete it, or run holdfast migrate -abort.")
	case to.Product == Holdfast && to.Level < formatlevel.Floor:
		return refuse(fmt.Sprintf("the target has format level %d, and needs level %d", to.Level, formatlevel.Floor), "Upgrade all servers, and run holdfast operator level -raise.")
	case to.Pending != nil && to.Pending.Source != from.Name():
		return refuse("a migration from "+to.Pending.Source+" is in progress", "Resume that one, or run holdfast migrate -abort.")
	}
	return nil
}

func warnings(from, to *Info) []string {
	all := []string{}
	if from.Datacenter != "" && from.Datacenter != to.Datacenter {
		all = append(all, fmt.Sprintf("The datacenter changes from %s to %s. Policies, identities and DNS names that contain it are not adjusted.", from.Datacenter, to.Datacenter))
	}
	if from.ACL != migrateproto.ACLOff && to.ACL == migrateproto.ACLOff && to.Product == Holdfast {
		all = append(all, "The target does not enforce the imported ACLs. Enable them with holdfast acl enable.")
	}
	if from.Product == File && from.ACL != migrateproto.ACLOff && !from.Enforces.KeyListPolicy && !to.Enforces.KeyListPolicy {
		all = append(all, fmt.Sprintf("A snapshot does not record %s, and no policy uses list. If Consul had it enabled, run holdfast settings set %[1]s true.", settings.KeyListPolicy))
	}
	if to.Product == Consul {
		all = append(all, "Consul keeps its own indexes, and assigns new IDs to the policies, roles and queries that it creates. It serves clients during the copy.")
	}
	return all
}

// ignoredRules warns about the policies with blocks that only Consul Enterprise enforces.
func ignoredRules(source objects) (all []string) {
	for i := range source {
		if o := &source[i]; o.Policy != nil && o.Unsupported == "" && aclrules.Validate(o.Policy.Rules) == nil && aclrules.ForEnterprise(o.Policy.Rules) {
			all = append(all, fmt.Sprintf("Policy %q has namespace, partition or sentinel blocks. They have no effect, as in Consul's community edition.", o.Policy.Name))
		}
	}
	return all
}

// refusal returns an error if the last comparison found something that the options do not permit.
func (r *runner) refusal() error {
	refuse := func(err error, items []Item, next string) error {
		why := err.Error()
		if len(items) > 0 {
			why += fmt.Sprintf(" (%d), such as %s %.80q: %s", len(items), items[0].Kind, items[0].Name, items[0].Reason)
		}
		return &problem.Cause{What: refused, Why: why, Next: next, Err: err}
	}
	withheld := slices.DeleteFunc(slices.Clone(r.report.Kept), func(i Item) bool { return i.Reason != unrecorded.reason() })
	switch {
	case len(r.report.WiderAccess) > 0 && !r.AllowWiderAccess:
		return refuseWider(r.report.WiderAccess)
	case len(r.report.Conflicts) > 0 && r.Overwrite:
		return refuse(ErrConflict, r.report.Conflicts, "Rename or delete one of the two objects.")
	case len(r.report.Conflicts) > 0:
		return refuse(ErrConflict, r.report.Conflicts, "Use -overwrite to replace it with the source's.")
	case r.occupied && !r.started && r.pending == nil && !r.Merge && !r.Overwrite && !r.Prune:
		return refuse(ErrNotEmpty, nil, "Check the direction. Use -overwrite to copy into it, and -prune to also delete what the source lacks.")
	case len(r.report.Unsupported) > 0 && !r.SkipUnsupported:
		return refuse(ErrUnsupported, r.report.Unsupported, "Change it in the source, or use -skip-unsupported to leave it behind.")
	case len(withheld) > 0:
		return refuse(ErrNoReceipt, withheld, "Check both addresses. Omit -prune, or review a dry run with -prune-uncopied.")
	}
	return nil
}

// maxExplained is how many widenings a refusal describes. The report has all.
const maxExplained = 5

func refuseWider(all []Widening) error {
	var causes, fixes []string
	for _, w := range all[:min(len(all), maxExplained)] {
		if causes = append(causes, w.Cause+": "+w.Effect); !slices.Contains(fixes, w.Fix) {
			fixes = append(fixes, w.Fix)
		}
	}
	if len(all) > maxExplained {
		causes = append(causes, fmt.Sprintf("and %d more", len(all)-maxExplained))
	}
	return &problem.Cause{
		What: refused, Why: fmt.Sprintf("%v: %s", ErrWiderAccess, strings.Join(causes, "; ")),
		Next: strings.Join(fixes, " ") + " To accept wider access instead, use -allow-wider-access.", Err: ErrWiderAccess,
	}
}

// explain adds to an error what state the target is in.
func (r *runner) explain(err error) error {
	if err == nil || !r.started {
		return err
	}
	e := problem.Cause{Why: err.Error(), Next: "Run the command again to resume.", Err: err}
	if known, ok := errors.AsType[*problem.Cause](err); ok {
		e = *known
	}
	if e.What = "the migration is not complete"; r.pending != nil {
		e.Next += " The target accepts no clients until then, or until holdfast migrate -abort."
	}
	return &e
}

// ErrQuota means that the data does not fit the target's quota.
var ErrQuota = errors.New("the data does not fit the quota")

func keyBytes(k *migrateproto.Key) int64 {
	return kv.EntryBytes(&kv.Entry{Key: string(k.Name), Value: k.Value})
}

// objectBytes estimates the size of an object's row.
func objectBytes(o *migrateproto.Object) int64 {
	text, _ := json.Marshal(o) // sending the request reports any encoding error
	return kv.EntryBytes(&kv.Entry{Value: text})
}

// CheckQuota returns an error that wraps ErrQuota if a cluster cannot store growth more bytes.
func CheckQuota(usage api.DataUsage, growth int64) error {
	if usage.QuotaBytes == 0 || growth <= 0 || usage.Bytes+growth <= usage.QuotaBytes {
		return nil
	}
	const mib = 1 << 20
	return fmt.Errorf("%w: it adds about %.1f MiB to the %.1f MiB in the cluster, whose quota is %.1f MiB",
		ErrQuota, float64(growth)/mib, float64(usage.Bytes)/mib, float64(usage.QuotaBytes)/mib)
}

// quotaRefusal returns an error if the first copy would exceed the target's quota, or that of a key prefix.
func (r *runner) quotaRefusal(growth int64, byPrefix map[string]int64) error {
	err, next := CheckQuota(r.to.Data, growth), "Give the target's servers more memory, raise limits.data_quota, or delete data."
	for _, q := range r.to.PrefixQuotas {
		if added := byPrefix[q.Prefix]; err == nil && added > 0 && q.Bytes+added > q.QuotaBytes {
			err = fmt.Errorf("%w: it adds about %d bytes to the %d bytes under %q, whose quota is %d bytes", ErrQuota, added, q.Bytes, q.Prefix, q.QuotaBytes)
			next = "Raise the setting " + settings.PrefixQuota + q.Prefix + " of the target, or delete keys under that prefix."
		}
	}
	if err == nil {
		return nil
	}
	if r.pending != nil {
		next += " The target accepts no clients until the migration is complete, or until holdfast migrate -abort."
	}
	return &problem.Cause{What: refused, Why: err.Error(), Next: next, Err: err}
}
