// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import "regexp"

// DNSTokenSecret is the name of the DNS token in Secrets. The agent stores it, like the gossip key.
const DNSTokenSecret = "holdfast:dns_token"

var tokenRE = regexp.MustCompile(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

// CheckDNSToken returns an error unless token and version are both empty or both valid. The error does not contain the token.
func CheckDNSToken(token, version string) *Error {
	refuse := func(field, why, next string) *Error {
		return &Error{What: refusedSpec, Why: why, Next: next, Field: field}
	}
	switch {
	case token == "" && version == "":
	case token == "":
		return refuse("dns_token_version", "dns_token_version is set without dns_token", "Set both, or neither.")
	case version == "":
		return refuse("dns_token", "dns_token is set without dns_token_version", `Set dns_token_version = "1", and change it with the token.`)
	case !tokenRE.MatchString(token):
		return refuse("dns_token", "dns_token is not a UUID", "Use the secret of an ACL token, without white space.")
	}
	return nil
}
