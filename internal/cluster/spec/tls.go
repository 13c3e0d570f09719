// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package spec

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// HasOwnCA reports whether the nodes issue their certificates themselves.
func (d Cluster) HasOwnCA() bool { return d.TLS != nil && d.TLS.ExternalCA == "" }

// ExternalCA returns the value of agentapi.TLS.ExternalCA for CAs in PEM.
func ExternalCA(cas string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(cas))) }

// CheckCertificates checks that tls_certificates, whose keys are given, fits the cluster. The agents check the content.
func CheckCertificates(d Cluster, given []string) (all []problem.Error) {
	add := func(field, why, next string) {
		all = append(all, problem.Error{Field: field, What: "Invalid settings for an external CA", Why: why, Next: next})
	}
	if d.TLS == nil || d.HasOwnCA() {
		if len(given) > 0 {
			add("tls_certificates", "tls_certificates is set without tls.ca_certificates", "Set both, or neither.")
		}
		return all
	}
	if missing := slices.DeleteFunc(d.Names(), func(name string) bool { return slices.Contains(given, name) }); len(missing) > 0 {
		add("tls_certificates", "tls_certificates has no entry for "+strings.Join(missing, ", "), "With tls.ca_certificates, every node needs a certificate and private_key.")
	}
	if len(d.TLS.Hosts) > 0 || d.CARotation != "" {
		add("tls", "tls.hosts and tls.ca_rotation apply only to the cluster's own CA", "Remove them, and put the host names into the certificates.")
	}
	return all
}
