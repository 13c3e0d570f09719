// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package joinentry parses, validates and redacts the entries of retry_join. It makes no request and links no cloud SDK.
// Package autojoin resolves the entries to addresses.
package joinentry

import (
	"errors"
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// The errors of this file never quote an entry. In Consul, the options of a provider may be credentials, and a mistyped
// entry can have them anywhere.
var (
	errNotAddress = errors.New("neither host, host:port, name=host:port nor provider=NAME with its options")
	errLoneOption = errors.New("a credential of a cloud provider without provider=, or a server with such a name and no port")
)

var (
	zoneName = lazyregexp.New(`^[\w.-]*$`)
	hostName = lazyregexp.New(`^[\w-]{1,63}(\.[\w-]{1,63})*\.?$`)
	// credentialName matches the credentials among the options of the providers that Consul supports. It must not match a name
	// that a server may plausibly have, such as region, token or db-key, because name=host is a valid entry.
	credentialName = lazyregexp.New(`(?i)^(api_(key|token)|(auth|session)_token|access_key_(id|secret)|secret_access_key|password)$`)
)

// IsCloud reports whether an entry is meant as a query of a cloud provider.
func IsCloud(entry string) bool { return strings.Contains(entry, "provider=") }

// Check validates the syntax of an entry, without any network request. An entry that it refuses may contain credentials,
// and must not be shown. The error has no part of it except the name of a provider.
func Check(entry string) (err error) {
	if IsCloud(entry) {
		_, err = parseCloud(entry)
	} else {
		_, _, err = ParseAddress(entry)
	}
	return err
}

// ParseAddress parses [name=]host[:port]. port is empty if the entry has none.
func ParseAddress(entry string) (host, port string, _ error) {
	name, address, named := strings.Cut(entry, "=")
	if !named {
		name, address = "", entry
	}
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host, port = strings.Trim(address, "[]"), ""
	} else if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return "", "", errNotAddress
	}
	ip, err := netip.ParseAddr(host)
	isIP := err == nil && zoneName.MatchString(ip.Zone())
	switch {
	case !isIP && !hostName.MatchString(host):
		return "", "", errNotAddress
	case isIP, port != "": // no credential has this form, so any name is valid
	case strings.ContainsAny(name, " \t"):
		return "", "", errNotAddress
	case credentialName.MatchString(name): // api_token=SECRET has the form of name=host
		return "", "", errLoneOption
	}
	return host, port, nil
}

// Redact returns an entry for a message, without the values that follow "=". They may be credentials even if Check accepts
// the entry, because a misspelled option has the form of name=host.
func Redact(entry string) string {
	name, _, named := strings.Cut(entry, "=")
	switch {
	case Check(entry) != nil:
		return "..."
	case IsCloud(entry):
		cloud, _ := parseCloud(entry) // checked above
		return "provider=" + cloud.name + " ..."
	case named:
		return name + "=..."
	}
	return entry
}

// WithoutSecrets returns an entry that Check accepts, as the running configuration shows it.
func WithoutSecrets(entry string) string {
	if !IsCloud(entry) {
		return entry
	}
	cloud, err := parseCloud(entry)
	if err != nil {
		return Redact(entry)
	}
	return cloud.shown()
}

// Warnings describes the options of a valid entry that have no effect. It quotes none of them.
func Warnings(entry string) []string {
	cloud, err := parseCloud(entry)
	if err != nil {
		return nil
	}
	return cloud.warnings()
}
