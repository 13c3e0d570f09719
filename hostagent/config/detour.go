// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// A detour alters a configuration so that its checks, which stop at the first error, reach the remaining keys. Each key,
// stand-in and block is used once, so a search that only takes detours is finite.
type detour struct {
	// dropped are the keys that are treated as unset. One without a Source is a whole block, in all sources.
	dropped []Key
	// assumed has the HCL that stands in for missing and dropped keys, by key.
	assumed map[string]string
	// newCertificates means that the certificate files do not exist until the configuration is changed.
	newCertificates bool
}

// standIns replace the keys that others depend on while they are missing or invalid. The addresses are reserved for documentation.
var standIns = map[string]string{
	"bind_addr": `bind_addr = "192.0.2.1"`, "advertise_addr": `advertise_addr = "192.0.2.1"`, "retry_join": `retry_join = ["192.0.2.2"]`,
	"data_dir": `data_dir = "/nonexistent/holdfast"`, "ca_file": `ca_file = "ca"`, "cert_file": `cert_file = "cert"`, "key_file": `key_file = "key"`,
	"auto_encrypt.token_file": `auto_encrypt { token_file = "token" }`, "server": "server = true", "allow_plaintext": "allow_plaintext = true",
	"backup.destination": `backup { destination = "file:///nonexistent/backups" }`,
}

// load loads the altered configuration.
func (d *detour) load(in Input) (*Source, error) {
	return in.load(d.dropped, slices.Sorted(maps.Values(d.assumed)))
}

// assume adds the stand-in for a key, and reports whether that is a change.
func (d *detour) assume(key string) bool {
	if standIns[key] == "" || d.assumed[key] != "" {
		return false
	}
	if d.assumed == nil {
		d.assumed = map[string]string{}
	}
	d.assumed[key] = standIns[key]
	d.newCertificates = d.newCertificates || slices.Contains([]string{"ca_file", "cert_file", "key_file"}, key)
	return true
}

// caused reports whether an error that refers to no key may result from the keys that were dropped.
func (d *detour) caused(e *agentapi.Error) bool {
	return slices.ContainsFunc(d.dropped, inBlock(blockOf(subject(e)))) || d.explains(e)
}

// keysOfTLS decide whether a node has certificates.
const keysOfTLS = "certs_dir ca_file cert_file key_file tls.defaults.ca_file tls.defaults.cert_file tls.defaults.key_file " +
	"tls.internal_rpc.ca_file tls.internal_rpc.cert_file tls.internal_rpc.key_file tls.https.cert_file tls.https.key_file auto_encrypt.tls"

// prerequisites has, by key or block, the other keys without which a valid value may be refused.
var prerequisites = map[string]string{
	"bootstrap_expect":  "retry_join servers bind_addr advertise_addr ports.server",
	"servers":           "servers node_name bind_addr advertise_addr ports.server",
	"node_name":         "servers",
	"wal_failover":      "stores data_dir",
	"ports.https":       "ports.server ports.http addresses client_addr",
	"auto_encrypt":      "server",
	"other_datacenters": "datacenter other_datacenters.ca_file other_datacenters.cert_file other_datacenters.key_file",
}

// explains reports whether an error may only be the result of dropping a key that has no stand-in. The key that the error
// refers to may then be valid.
func (d *detour) explains(e *agentapi.Error) bool {
	if _, undecodable := errors.AsType[*textfile.Error](e.Err); undecodable {
		return false
	}
	if u, ok := errors.AsType[*unenforcedError](e); ok {
		return d.explainsUnenforced(u.Unenforced)
	}
	if errors.Is(e, errPlaintext) {
		return d.lacks(keysOfTLS+" allow_plaintext") || e.Field == "client_addr" && d.lacks("addresses")
	}
	for key, needs := range prerequisites {
		if overlap(key, subject(e)) && d.lacks(needs) {
			return true
		}
	}
	return false
}

func (d *detour) explainsUnenforced(u Unenforced) bool {
	switch u.Key {
	case "acl":
		return d.lacks(keysOfTLS + " acl.enabled bind_addr")
	case "auto_encrypt.tls":
		return d.lacks(keysOfTLS + " server")
	}
	name := u.Key[strings.LastIndexByte(u.Key, '.')+1:]
	return (strings.HasPrefix(name, "verify_") || strings.HasSuffix(name, "_file")) && d.lacks(keysOfTLS+" ports.https")
}

// lacks reports whether one of the space-separated keys is dropped and has no stand-in.
func (d *detour) lacks(keys string) bool {
	return slices.ContainsFunc(d.dropped, func(k Key) bool {
		name := currentName(k.Name)
		return d.assumed[name] == "" && slices.ContainsFunc(strings.Fields(keys), func(key string) bool { return overlap(key, name) })
	})
}

// bypass gets past an error that refers to no key: it assumes the missing key, or else drops the error's whole block, whose
// remaining keys it returns. ok is false if neither is possible.
func (d *detour) bypass(s *Source, e *agentapi.Error) (skipped []Key, ok bool) {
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
	if slices.Contains(d.dropped, block) || len(skipped) == 0 && !d.caused(e) {
		return nil, false
	}
	if d.dropped = append(d.dropped, block); block.Name == "stores" {
		d.assume("data_dir")
	}
	return skipped, true
}

// subject returns the key that an error is about. Some errors name two.
func subject(e *agentapi.Error) string {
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
