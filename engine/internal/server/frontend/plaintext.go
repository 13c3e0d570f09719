// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"net"
	"net/netip"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// Unauthenticated reports whether other machines can use the server port without a certificate.
func (f *Frontend) Unauthenticated() bool {
	if f.opts.Security != nil || !f.opts.Listeners.Plaintext {
		return false
	}
	host, _, _ := net.SplitHostPort(f.opts.ServerAddress) // validated
	ip, err := netip.ParseAddr(host)
	return err == nil && !ip.IsLoopback() // the only name that is allowed is localhost
}

// ACLProblem reports ACLs that the server port lets anyone bypass, or returns nil.
func (f *Frontend) ACLProblem(enabled bool) *api.Problem {
	if !enabled || !f.Unauthenticated() {
		return nil
	}
	return &api.Problem{
		What: "ACLs are not enforced on the server port",
		Why:  f.opts.ServerAddress + " has no TLS, so anyone who can reach it can join the cluster, and read and write all data without a token",
		Next: "Give every node certificates with certs_dir, or ca_file, cert_file and key_file. Until then, restrict the port with a firewall",
	}
}
