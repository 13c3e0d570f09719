// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package settings

import (
	"errors"
	"maps"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// The settings that list the enrollment authorities (package authority). They are ACL settings for the reasons that revocations are.
const (
	// Authority, followed by the ID of an authority, has its certificate in base64. Only servers set it.
	Authority = ACLPrefix + "authority."
	// RetiredSuffix follows that name in the setting with the time at which the authority was retired.
	RetiredSuffix = ".retired"
)

// Replicas validate changes against these expressions, so they must not change. Parsing the certificate would make the result depend on
// the version of Go.
var (
	hashID               = lazyregexp.New(`^[0-9a-f]{32}$`)
	authorityCertificate = lazyregexp.New(`^[A-Za-z0-9+/]+={0,2}$`)
	utcTime              = lazyregexp.New(`^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ$`)
)

func checkAuthority(subject, value string) error {
	const maxCertificate = 4096
	id, retired := strings.CutSuffix(subject, RetiredSuffix)
	switch {
	case !hashID.MatchString(id):
		return errors.New("the ID of an authority has 32 hexadecimal digits")
	case retired && !utcTime.MatchString(value):
		return errors.New("the value is not a time such as 2006-01-02T15:04:05Z")
	case !retired && (len(value) > maxCertificate || !authorityCertificate.MatchString(value)):
		return errors.New("the value is not a certificate in base64")
	}
	return nil
}

// IsAuthority reports whether a setting describes an enrollment authority.
func IsAuthority(name string) bool { return strings.HasPrefix(name, Authority) }

// IsAuthorityCertificate reports whether a setting has the certificate of an enrollment authority.
func IsAuthorityCertificate(name string) bool {
	return IsAuthority(name) && !strings.HasSuffix(name, RetiredSuffix)
}

// IsMaintained reports whether the servers add or remove a setting, so that a configuration can neither declare nor adopt it.
func IsMaintained(name string) bool { return IsAuthority(name) || IsRevokedCertificate(name) }

// Abbreviated returns a copy of settings for people to read. It has a placeholder for the certificate of each authority, and
// omits the revocations of single certificates, which can be thousands.
func Abbreviated(set map[string]string) map[string]string {
	short := maps.Clone(set)
	for name := range short {
		switch {
		case IsAuthorityCertificate(name):
			short[name] = "(a certificate)"
		case IsRevokedCertificate(name):
			delete(short, name)
		}
	}
	return short
}
