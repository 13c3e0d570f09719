// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// A Verdict is what the engine does with a key.
type Verdict string

// The verdicts.
const (
	Obeyed  Verdict = "obeyed"
	Ignored Verdict = "ignored"
	Refused Verdict = "refused"
	// Unchecked means that another error kept the key from being checked.
	Unchecked Verdict = "unchecked"
)

// A Key is a key as it is written in one source. Its value is never reported, because it may be a secret.
type Key struct {
	Name    string  `json:"key"`
	Source  string  `json:"source"`
	Line    int     `json:"line,omitempty"`
	Verdict Verdict `json:"verdict"`
	Reason  string  `json:"reason,omitempty"`
	Next    string  `json:"next,omitempty"`

	value string
}

// A Report is the result of Validate.
type Report struct {
	// Valid means that no key is refused and there is no error.
	Valid bool  `json:"valid"`
	Keys  []Key `json:"keys"`
	// Error is the first problem that no single key causes, such as a missing key or a syntax error.
	Error    *problem.Cause `json:"error,omitempty"`
	Warnings []string       `json:"warnings"`
	// Changes are the result of Input.Changes, if the caller adds them.
	Changes []Change `json:"changes,omitempty"`
}

// Validate gives a verdict on every key. complete builds and checks the configuration, and may be called repeatedly: a
// refused key is dropped and a missing one is assumed, so that the others are checked too. If only a file that the
// configuration names is at fault, complete should return the configuration with the error.
func (in Input) Validate(complete func(*Source) (*Config, error)) Report {
	r := Report{Keys: []Key{}, Warnings: []string{}}
	var d detour
	for {
		s, err := d.load(in)
		var c *Config
		loaded := err == nil
		if loaded {
			c, err = complete(s)
			if c != nil {
				err = cmp.Or(s.File.checkValues(), err)
			}
		}
		if r.resume(&d, s, err) {
			continue
		}
		if loaded {
			r.Keys = append(r.Keys, s.verdicts(c, &d)...)
		}
		if err != nil && (c == nil || !d.newCertificates) { // the files of stand-ins do not exist
			r.fail(err)
		} else if err == nil && len(d.assumed) == 0 {
			r.Warnings = append(r.Warnings, slices.Concat(c.Alerts, c.Warnings)...)
		}
		order := func(k Key) int { return slices.IndexFunc(s.files, func(p places) bool { return p.name == k.Source }) }
		slices.SortStableFunc(r.Keys, func(a, b Key) int {
			return cmp.Or(cmp.Compare(uint(order(a)), uint(order(b))), cmp.Compare(a.Line, b.Line))
		})
		r.Valid = err == nil && r.Error == nil && !slices.ContainsFunc(r.Keys, func(k Key) bool { return k.Verdict == Refused })
		return r
	}
}

// notChecked is the reason of the verdict Unchecked.
const notChecked = "another error prevents its check"

func (k Key) unchecked() Key {
	k.Verdict, k.Reason, k.Next = Unchecked, notChecked, ""
	return k
}

// resume records an error and extends the detour. It reports whether the checks can continue.
func (r *Report) resume(d *detour, s *Source, err error) bool {
	e, ok := errors.AsType[*problem.Cause](err)
	if !ok || e.Field == "" {
		return false
	}
	if blamed := s.blame(e); len(blamed) > 0 {
		explained := d.explains(e)
		for _, k := range blamed {
			if explained {
				k = k.unchecked()
			}
			r.Keys, d.dropped = append(r.Keys, k), append(d.dropped, k)
		}
		return true
	}
	caused := d.caused(e)
	var skipped []Key
	ok = errors.Is(e, errPlaintext) && d.assume("allow_plaintext")
	if !ok { // the address is a default, so there is no key to drop
		skipped, ok = d.bypass(s, e)
	}
	if ok && !caused {
		r.fail(e)
	}
	for _, k := range skipped {
		r.Keys = append(r.Keys, k.unchecked())
	}
	return ok
}

// fail sets Error, unless it is already set.
func (r *Report) fail(err error) {
	e, ok := errors.AsType[*problem.Cause](err)
	if !ok {
		p := problem.Of(err)
		e = &problem.Cause{What: "the engine cannot start", Why: p.Why, Next: p.Next}
	}
	r.Error = cmp.Or(r.Error, e)
}

// blame returns the keys that an error refers to, marked as refused. It takes them from the source that the error names,
// or else from the last source.
func (s *Source) blame(err error) (keys []Key) {
	e, ok := errors.AsType[*problem.Cause](err)
	if !ok || e.Field == "" {
		return nil
	}
	if i := slices.IndexFunc(s.faults, func(f fault) bool { return f.err == e }); i >= 0 {
		return s.faults[i].keys
	}
	field, _, _ := strings.Cut(e.Field, " ") // some errors name two keys
	source := ""
	if at, ok := errors.AsType[*textfile.Error](e.Err); ok {
		source = at.File
	}
	for _, k := range slices.Backward(s.keys) {
		if overlap(currentName(k.Name), field) || k.Name == field {
			source = cmp.Or(source, k.Source)
			if k.Source == source {
				k.Verdict, k.Reason, k.Next = Refused, e.Why, e.Next
				keys = append(keys, k)
			}
		}
	}
	return keys
}

// Verdicts returns all keys with their verdicts. c is the resulting configuration, or nil if it was refused, and then
// no key is obeyed. A key is marked as refused if it is a misspelled security key, or if the engine accepts it only when it
// listens on loopback.
func (s *Source) Verdicts(c *Config) []Key { return s.verdicts(c, &detour{}) }

// verdicts is Verdicts for a configuration that d has altered.
func (s *Source) verdicts(c *Config, d *detour) []Key {
	built := c != nil
	if !built {
		c = &Config{}
	}
	keys := slices.Clone(s.keys)
	for i := range keys {
		k := &keys[i]
		name := currentName(k.Name)
		unknown := slices.ContainsFunc(s.Unknown, func(u string) bool { u = withoutIndexes(u); return name == u || strings.HasPrefix(name, u+".") })
		k.Verdict, k.Reason = Obeyed, c.whyIgnored(name)
		if unknown {
			k.Reason = s.File.whyUnknown(name, k.value)
		} else if k.Reason == "" && !table().row(name).obeyed {
			k.Reason = notKnown
			if _, secures := s.File.OtherSecurityKeys[name]; secures {
				k.Reason = alwaysSo
			}
		}
		if k.Reason != "" {
			k.Verdict = Ignored
		} else if !built {
			k.Verdict, k.Reason = Unchecked, notChecked
		}
		if k.Reason == notKnown {
			if near := meant(name); near != "" {
				k.Next = "Did you mean " + near + "?"
			}
		}
		if i := slices.IndexFunc(c.Unenforced, func(u Unenforced) bool { return overlap(name, u.Key) }); i >= 0 {
			u := c.Unenforced[i]
			k.Verdict, k.Reason, k.Next = Refused, "it cannot be enforced, so the engine starts on loopback only: "+u.Why, u.Next+"."
			if d.explainsUnenforced(u) {
				*k = k.unchecked()
			}
		}
		if i := slices.IndexFunc(c.Misspelled, func(u Unenforced) bool { return overlap(name, u.Key) }); i >= 0 {
			k.Verdict, k.Reason, k.Next = Refused, c.Misspelled[i].Why, c.Misspelled[i].Next+"."
		}
	}
	return keys
}

// IgnoredWarnings returns one warning for each reason why keys are ignored. It omits keys that c already warns about,
// and those that are merely not needed.
func (s *Source) IgnoredWarnings(c *Config) (warnings []string) {
	byReason := map[string][]string{}
	for _, k := range s.Verdicts(c) {
		warned := c.Ignored[k.Name] != "" && slices.ContainsFunc(c.Warnings, func(w string) bool { return slices.Contains(strings.Fields(w), k.Name) })
		if k.Verdict == Ignored && k.Reason != alwaysSo && k.Reason != usedByServers && !warned && !slices.Contains(byReason[k.Reason], k.Name) {
			byReason[k.Reason] = append(byReason[k.Reason], k.Name)
		}
	}
	for _, why := range slices.Sorted(maps.Keys(byReason)) {
		names := strings.Join(byReason[why], ", ")
		if why == notKnown {
			warnings = append(warnings, "these keys are unknown and are ignored: "+names)
		} else {
			warnings = append(warnings, "ignoring "+names+": "+why)
		}
	}
	return warnings
}

// overlap reports whether two keys are the same, or one is in the block of the other.
func overlap(a, b string) bool {
	a, b = withoutIndexes(a)+".", withoutIndexes(b)+"."
	return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}

func withoutIndexes(key string) string {
	return strings.Join(slices.DeleteFunc(strings.Split(dotted(key), "."), isIndex), ".")
}

// currentName returns the name that a key is decoded under.
func currentName(key string) string {
	key = cmp.Or(secretOf(key), key)
	if lower := strings.ToLower(key); hasGuard(lower, restricts) {
		key = lower
	}
	return cmp.Or(table().current[key], key)
}

// listKeys removes the keys for which drop returns true from a tree, and returns the remaining keys that are set.
func listKeys(tree map[string]any, prefix string, drop func(key string) bool) (keys []Key) {
	for _, name := range slices.Sorted(maps.Keys(tree)) {
		key, value := prefix+name, tree[name]
		blocks, nested := blocksOf(value)
		switch {
		case drop(key):
			delete(tree, name)
		case nested && len(blocks) == 0:
		case !nested || table().row(key).isWhole():
			keys = append(keys, Key{Name: key, value: fmt.Sprint(value)})
		default:
			for _, block := range blocks {
				keys = append(keys, listKeys(block, key+".", drop)...)
			}
		}
	}
	slices.SortStableFunc(keys, func(a, b Key) int { return strings.Compare(a.Name, b.Name) })
	return slices.CompactFunc(keys, func(a, b Key) bool { return a.Name == b.Name })
}
