// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// A check decides whether the engine does what a key of File.OtherSecurityKeys requires. The table assigns them to keys.
type check func(demand) finding

// A demand is a security key with its value, in a configuration whose listeners are set.
type demand struct {
	f          *File
	c          *Config
	key, value string
}

// off reports whether the value requires nothing. One that is not a boolean counts as true.
func (d demand) off() bool {
	on, err := strconv.ParseBool(d.value)
	return d.value == "" || (err == nil && !on)
}

// A finding is the result of a check. The zero value means that the key is satisfied.
type finding struct {
	// why the key cannot be enforced, and the remedy.
	why, next string
	// idle means that Consul does not restrict anything for the key either.
	idle bool
	// ignored is why the key has no effect.
	ignored    string
	misspelled bool
}

// enforce records in c the finding about a key of File.OtherSecurityKeys.
func (f *File) enforce(c *Config, key string) {
	found := checkOf(key)(demand{f, c, key, f.OtherSecurityKeys[key]})
	switch {
	case found.why == "":
	case found.idle:
		c.idle(key, found.why, found.next)
	default:
		c.unenforced(key, found.why, found.next)
	}
	if found.ignored != "" {
		c.ignore(found.ignored, key)
	}
	if found.misspelled {
		c.misspelled(key)
	}
}

// checkOf returns the check of a key. For a key that the table does not cover, it always fails.
func checkOf(key string) check {
	if r := table().row(key); r.check != nil {
		return r.check
	}
	name := key
	for _, block := range []string{tlsDefaults, tlsHTTPS, tlsRPC} {
		name = strings.TrimPrefix(name, block)
	}
	if r := table().row(name); r.perListener {
		return r.check
	}
	if r := table().covering(key, func(r *row) bool { return r.checkRest != nil }); r != noRow {
		return r.checkRest
	}
	return never("the key is not supported", correctSpelling(key))
}

func unless(ok bool, why, next string) finding {
	if ok {
		return finding{}
	}
	return finding{why: why, next: next}
}

func never(why, next string) check {
	return func(demand) finding { return finding{why: why, next: next} }
}

func offOrTLS(why, next string) check {
	return func(d demand) finding { return unless(d.off() || d.c.TLS != nil, why, next) }
}

// idleInConsul returns c for a key that restricts nothing in Consul.
func idleInConsul(c check) check {
	return func(d demand) finding {
		found := c(d)
		found.idle = true
		return found
	}
}

var autoConfig = idleInConsul(never(noAutoConfig, "Remove the auto_config block, and use auto_encrypt"))

// verified is for the verify_ keys. A key that requires nothing of the server port, such as one that another overrides, is satisfied.
func verified(d demand) finding {
	return unless(d.off() || d.c.TLS != nil || d.f.doesWithoutTLS(), noCertificates, addCertificates)
}

// satisfied is for a key that has no value that would make Consul stricter than the engine is.
func satisfied(demand) finding { return finding{} }

func misspelling(demand) finding { return finding{misspelled: true} }

func inGRPCBlock(d demand) finding { return finding{misspelled: !isWithin(d.key, "tls.grpc")} }

const useBoolean = "Use true or false"

func boolean(d demand) finding {
	_, err := strconv.ParseBool(d.value)
	return unless(d.value == "" || err == nil, invalidValue, useBoolean)
}

// fileInUse is for the files of one listener. Those of tls.defaults have fields, and get here only if they are misspelled.
func fileInUse(d demand) finding {
	own := strings.HasPrefix(d.key, tlsHTTPS) || strings.HasPrefix(d.key, tlsRPC)
	used := own && (d.c.TLS != nil || d.f.httpsOnly())
	found := unless(d.value == "" || used, incompleteFiles, "Set cert_file and key_file and, to verify clients, ca_file")
	found.idle = own
	return found
}

func caDirectory(d demand) finding {
	if d.f.Profile() != profile.Consul {
		return unless(d.value == "", "directories of CA certificates are not supported", "Concatenate the certificates into ca_file, and remove ca_path")
	}
	if d.f.nodeFiles().CA != d.value && d.f.filesOf(tlsHTTPS).CA != d.value {
		return finding{ignored: "another key for CAs takes precedence"}
	}
	return finding{}
}

// tokenCacheTime is how long a client node uses a token without consulting a server.
const tokenCacheTime = time.Second

func cacheTime(d demand) finding {
	ttl, err := time.ParseDuration(d.value)
	return unless(d.c.Client == nil || (err == nil && ttl >= tokenCacheTime), "a client node caches tokens for 1s", "Use 1s or more")
}

func auditOff(d demand) finding {
	return unless(d.off(), "the audit log is configured differently",
		"Remove the key, and add a sink with channels = audit to log_config_file")
}

const auditElsewhere = "the audit log is configured in log_config_file"

func auditKey(demand) finding { return finding{ignored: auditElsewhere} }

func unknownAuditKey(demand) finding { return finding{ignored: auditElsewhere, misspelled: true} }
