// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package autojoin resolves the configured entries for other servers to addresses. IP addresses are used unchanged,
// names are resolved through DNS, and labels or tags are looked up in Compute Engine.
//
// hashicorp/go-discover does the same for a dozen clouds, but links the libraries of all of them. This package needs
// only two requests.
package autojoin

import (
	"context"
	"net"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
)

// Check validates the syntax of an entry, without any network request.
func Check(entry string) error {
	if !strings.Contains(entry, "provider=") {
		return nil
	}
	_, err := parseQuery(entry)
	return err
}

// addressesOf resolves an address or a DNS name.
func addressesOf(ctx context.Context, entry, port string) ([]string, error) {
	if _, address, named := strings.Cut(entry, "="); named {
		entry = address
	}
	host, own, err := net.SplitHostPort(entry)
	if err != nil {
		host, own = strings.Trim(entry, "[]"), port
	}
	if net.ParseIP(host) != nil {
		return joined([]string{host}, own), nil
	}
	hosts, err := resident.LookupHost(ctx, host)
	return joined(hosts, own), err
}

func joined(hosts []string, port string) (all []string) {
	for _, h := range hosts {
		all = append(all, net.JoinHostPort(h, port))
	}
	return all
}
