// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// A detour alters a configuration so that its checks, which stop at the first error, reach the remaining keys. Each key,
// stand-in and block is used once, so a search that only takes detours is finite.
//
// The decoder finds all errors by itself. The later checks cannot: they include agentapi.Spec.Validate and the function that
// the caller passes to Input.Validate, which need a complete configuration and return one error.
type detour struct {
	// dropped are the keys that are treated as unset. One without a Source is a whole block, in all sources.
	dropped []Key
	// assumed are the missing and dropped keys that have the value of row.standIn.
	assumed map[string]bool
	// newCertificates means that the certificate files do not exist until the configuration is changed.
	newCertificates bool
}

// load loads the altered configuration, and returns one of its faults. One that refers to no key may end the search, so
// it comes last.
func (d *detour) load(in Input) (*Source, error) {
	s := in.load(d.dropped, slices.Sorted(maps.Keys(d.assumed)))
	for _, f := range s.faults {
		if len(f.keys) > 0 {
			return s, f.err
		}
	}
	if len(s.faults) > 0 {
		return s, s.faults[0].err
	}
	return s, nil
}

// assume adds the stand-in for a key, and reports whether that is a change.
func (d *detour) assume(key string) bool {
	if table().row(key).standIn == nil || d.assumed[key] {
		return false
	}
	if d.assumed == nil {
		d.assumed = map[string]bool{}
	}
	d.assumed[key] = true
	d.newCertificates = d.newCertificates || table().row(key).enablesTLS
	return true
}

// caused reports whether an error that refers to no key may result from the keys that were dropped.
func (d *detour) caused(e *problem.Cause) bool {
	if _, undecodable := errors.AsType[*textfile.Error](e.Err); undecodable { // the rest of its block does not affect that
		return slices.ContainsFunc(d.dropped, func(k Key) bool { return overlap(k.Name, e.Field) || overlap(currentName(k.Name), e.Field) })
	}
	return slices.ContainsFunc(d.dropped, inBlock(blockOf(subject(e)))) || d.explains(e)
}

// explains reports whether an error may only be the result of dropping a key that has no stand-in. The key that the error
// refers to may then be valid.
func (d *detour) explains(e *problem.Cause) bool {
	if _, undecodable := errors.AsType[*textfile.Error](e.Err); undecodable {
		return false
	}
	if u, ok := errors.AsType[*unenforcedError](e); ok {
		return d.explainsUnenforced(u.Unenforced)
	}
	if errors.Is(e, errPlaintext) {
		return d.lacksTLSOr("allow_plaintext") || (e.Field == "client_addr" && d.lacks("addresses"))
	}
	return slices.ContainsFunc(table().rows, func(r *row) bool { return d.lacks(r.needs...) && overlap(r.name, subject(e)) })
}

func (d *detour) explainsUnenforced(u Unenforced) bool {
	switch u.Key {
	case "acl":
		return d.lacksTLSOr("acl.enabled", "bind_addr")
	case "auto_encrypt.tls":
		return d.lacksTLSOr("server")
	}
	name := u.Key[strings.LastIndexByte(u.Key, '.')+1:]
	return (strings.HasPrefix(name, "verify_") || strings.HasSuffix(name, "_file")) && d.lacksTLSOr("ports.https")
}

// lacksTLSOr is lacks for the given keys, and for those that decide whether a node has certificates.
func (d *detour) lacksTLSOr(keys ...string) bool {
	return d.lacks(keys...) || slices.ContainsFunc(table().rows, func(r *row) bool {
		return r.enablesTLS && (d.lacks(r.name) || d.lacks(r.former...))
	})
}

// lacks reports whether one of the keys is dropped and has no stand-in.
func (d *detour) lacks(keys ...string) bool {
	return slices.ContainsFunc(d.dropped, func(k Key) bool {
		name := currentName(k.Name)
		return !d.assumed[name] && slices.ContainsFunc(keys, func(key string) bool { return overlap(key, name) })
	})
}

// bypass gets past an error that refers to no key: it assumes the missing key, or else drops the error's whole block, whose
// remaining keys it returns. ok is false if neither is possible.
func (d *detour) bypass(s *Source, e *problem.Cause) (skipped []Key, ok bool) {
	key := subject(e)
	if d.assume(key) {
		return nil, true
	}
	block := Key{Name: blockOf(key)}
	for _, k := range s.keys {
		if inBlock(block.Name)(k) {
			skipped = append(skipped, k)
		}
	}
	if slices.Contains(d.dropped, block) || (len(skipped) == 0 && !d.caused(e)) {
		return nil, false
	}
	d.dropped = append(d.dropped, block)
	if block.Name == "stores" {
		d.assume("data_dir")
	}
	return skipped, true
}

// subject returns the key that an error is about. Some errors name two.
func subject(e *problem.Cause) string {
	if strings.HasSuffix(e.Field, "data_dir") {
		return "data_dir"
	}
	key, _, _ := strings.Cut(e.Field, " ")
	return key
}

// blockOf returns the top-level key of a path.
func blockOf(key string) string {
	block, _, _ := strings.Cut(key, ".")
	return block
}

func inBlock(block string) func(Key) bool {
	return func(k Key) bool { return blockOf(currentName(k.Name)) == block }
}
