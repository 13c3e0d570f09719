// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"errors"
	"net/netip"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// hostRE is a DNS name.
var hostRE = lazyregexp.New(`^[a-zA-Z0-9]([a-zA-Z0-9-]*[a-zA-Z0-9])?(\.[a-zA-Z0-9]([a-zA-Z0-9-]*[a-zA-Z0-9])?)*$`)

var errHost = errors.New("neither an address nor a DNS name")

// CheckHost returns an error if host cannot be used in a certificate. The error's text completes the sentence "host is
// …".
func CheckHost(host string) error {
	if ip, err := netip.ParseAddr(host); err == nil && ip.Zone() == "" {
		return nil
	}
	// A name of only digits and dots is a mistyped address, because no top-level domain is numeric.
	if len(host) > 253 || !hostRE.MatchString(host) || strings.Trim(host, "0123456789.") == "" {
		return errHost
	}
	return nil
}
