// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package enroll

import (
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// Consul's nodes take verify_server_hostname from the server that enrolls them, so their files often omit it. A node here
// takes it from that server's certificate.

// serverCheckFile is an empty file that exists if the node was enrolled by a server whose certificate has a server's name.
func serverCheckFile(d pki.Dir) string { return filepath.Join(string(d), "verify-server-hostname") }

func withServerCheck(s pki.Scope) pki.Scope {
	s.Rules = s.Rules.Within(profile.Peers{UnnamedClients: true, Anonymous: true})
	return s
}

// recallServerCheck applies what an earlier run has learned. It fails closed.
func (k *Keeper) recallServerCheck() {
	if !k.opts.TLS.Scope.Rules.LearnsServerCheck {
		return
	}
	if _, err := os.Stat(serverCheckFile(k.opts.Dir)); !errors.Is(err, fs.ErrNotExist) {
		k.opts.TLS.Scope = withServerCheck(k.opts.TLS.Scope)
	}
}

// learnServerCheck requires a server's name of all servers if this one has it. It has no effect once the node has a certificate.
func (k *Keeper) learnServerCheck(server *x509.Certificate, cas []*x509.Certificate) error {
	if k.Certs != nil || !k.opts.TLS.Scope.Rules.LearnsServerCheck {
		return nil
	}
	strict := withServerCheck(k.opts.TLS.Scope)
	if !isServer(strict, server, cas) {
		return nil
	}
	k.opts.TLS.Scope = strict
	return vfs.WriteFileAtomic(vfs.OS{}, serverCheckFile(k.opts.Dir), nil)
}
