// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"errors"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
)

// The errors of this file never quote an entry. In Consul, the options of a provider may be credentials, and a mistyped
// entry can have them anywhere.
var (
	errNotAddress = errors.New("neither host, host:port, name=host:port nor provider=gce with its options")
	errLoneOption = errors.New("an option of a cloud provider without provider=, or a server with such a name and no port")
)

var (
	serverName = regexp.MustCompile(`^[\w.-]*$`)
	hostName   = regexp.MustCompile(`^[\w-]{1,63}(\.[\w-]{1,63})*\.?$`)
	// optionName matches the options of the providers that Consul supports, and other usual names of credentials.
	optionName = regexp.MustCompile(`(?i)^((.*[_.-])?(token|secret|password|key)|addr(ess)?_type|access_key_id|(client|tenant|subscription|project)_id|` +
		`tag_(name|value)|(project|user|domain)_name|(auth_)?url|(label|field)_selector|credentials_file|zone_pattern|resource_group|vm_scale_set|` +
		`ecs_(cluster|family)|account|datacenter|endpoint|kubeconfig|label|namespace|organization|project|region|user(name)?)$`)
)

// IsCloud reports whether an entry is meant as a query of a cloud provider.
func IsCloud(entry string) bool { return strings.Contains(entry, "provider=") }

// Check validates the syntax of an entry, without any network request. An entry that it refuses may contain credentials,
// and must not be shown. The error has no part of it except the name of a provider.
func Check(entry string) (err error) {
	if IsCloud(entry) {
		_, err = parseQuery(entry)
	} else {
		_, _, err = parseAddress(entry)
	}
	return err
}

// parseAddress parses [name=]host[:port]. port is empty if the entry has none.
func parseAddress(entry string) (host, port string, _ error) {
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
	isIP := err == nil && serverName.MatchString(ip.Zone())
	switch {
	case !serverName.MatchString(name), !isIP && !hostName.MatchString(host):
		return "", "", errNotAddress
	case !isIP && port == "" && optionName.MatchString(name): // api_token=SECRET has the form of name=host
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
		return "provider=gce ..."
	case named:
		return name + "=..."
	}
	return entry
}
