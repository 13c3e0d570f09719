// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package certs implements `holdfast cert`, which works on certificate files, and `holdfast tls`, which inspects
// and rotates the certificates of a running cluster through its host agents.
package certs

import "github.com/holdfastdb/terraform-provider-holdfast/internal/command"

// Commands returns the commands of this package.
func Commands() command.Set {
	return command.Set{
		"cert":                 {Synopsis: "Create and inspect certificate files", Help: certHelp},
		"cert create-ca":       certCreateCACommand,
		"cert create-client":   certCreateClientCommand,
		"cert create-node":     certCreateNodeCommand,
		"cert export-ca-key":   certExportCAKeyCommand,
		"cert export-pkcs12":   certExportPKCS12Command,
		"cert host-key":        certHostKeyCommand,
		"cert import-ca-key":   certImportCAKeyCommand,
		"cert list":            certListCommand,
		"cert request":         certRequestCommand,
		"cert retire-ca":       certRetireCACommand,
		"tls":                  {Synopsis: "Inspect and rotate the certificates of a cluster", Help: tlsHelp},
		"tls authority":        {Synopsis: "Inspect and rotate the authorities of auto_encrypt", Help: tlsAuthorityHelp},
		"tls authority list":   tlsAuthorityListCommand,
		"tls authority rotate": tlsAuthorityRotateCommand,
		"tls revoke":           tlsRevokeCommand,
		"tls rotate":           tlsRotateCommand,
		"tls status":           tlsStatusCommand,
	}
}
