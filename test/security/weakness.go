// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package security

import (
	"regexp"
	"slices"
)

// A weakness is a property of a cell that the status of Holdfast must report.
type weakness struct {
	what string
	in   func(Cell) bool
	// finding matches "KIND: TEXT".
	finding *regexp.Regexp
}

var weaknesses = []weakness{
	{
		what:    "a server port without TLS",
		in:      func(c Cell) bool { return !c.rpcHasTLS() },
		finding: regexp.MustCompile(`^plaintext: .*server port`),
	},
	{
		what:    "ACLs that the server port bypasses",
		in:      func(c Cell) bool { return !c.rpcHasTLS() && c.Has(NoGossipKey) && !c.Has(ACLOff) },
		finding: regexp.MustCompile(`^security_not_enforced: .*server port`),
	},
	{
		what:    "plain HTTP for other machines",
		in:      func(c Cell) bool { return c.Has(HTTP) && c.Has(AllAddresses) },
		finding: regexp.MustCompile(`^plaintext: .*HTTP at`),
	},
	{
		what:    "HTTPS that needs no credential",
		in:      func(c Cell) bool { return c.Has(HTTPS) && c.Has(AllAddresses) && !c.Has(ACLDeny) },
		finding: regexp.MustCompile(`^weak_security: .*:8501`),
	},
	{
		what:    "HTTP on loopback for any host name and without a token",
		in:      func(c Cell) bool { return c.Has(HTTP) && c.Has(Loopback) && !c.Has(ACLDeny) },
		finding: regexp.MustCompile(`^weak_security: .*any host name`),
	},
	{
		what:    "a key file that all users can read",
		in:      func(c Cell) bool { return c.Has(ReadableKeyFile) },
		finding: regexp.MustCompile(`^weak_security: .*node\.key`),
	},
	{
		what:    "certificates without a role",
		in:      func(c Cell) bool { return c.rpcHasTLS() && c.Has(HostNames) },
		finding: regexp.MustCompile(`^weak_security: .*may act as a server`),
	},
	{
		what:    "client nodes that need no certificate",
		in:      func(c Cell) bool { return c.Has(RPCTLS, RPCOutgoing, RPCHostname) },
		finding: regexp.MustCompile(`^weak_security: .*need no certificate`),
	},
	{
		what:    "enrollment that needs no credential",
		in:      func(c Cell) bool { return c.Has(AutoEncrypt) && c.Has(NoGossipKey) && !c.Has(ACLDeny) },
		finding: regexp.MustCompile(`^weak_security: .*can obtain the certificate`),
	},
}

// Unreported returns the weaknesses of a cell that none of the findings describes.
func (c Cell) Unreported(findings []string) (missing []string) {
	for _, w := range weaknesses {
		if w.in(c) && !slices.ContainsFunc(findings, w.finding.MatchString) {
			missing = append(missing, w.what)
		}
	}
	return missing
}
