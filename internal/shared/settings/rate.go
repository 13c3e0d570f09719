// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package settings

import (
	"errors"
	"net/netip"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// The name prefixes of the settings that slow one client.
const (
	// TokenRate is followed by the accessor ID of a token.
	TokenRate = "rate.token."
	// AddressRate is followed by an IP address.
	AddressRate = "rate.address."
	// NodeRate is followed by the name of a client node.
	NodeRate = "rate.node."
)

const maxRate = 1_000_000

// Replicas validate changes against these, so they must not change.
var (
	accessorID = lazyregexp.New(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)
	nodeName   = lazyregexp.New(`^[!-~]{1,255}$`)
)

// ParseRate validates the value of a rate, and returns it in requests per second.
func ParseRate(value string) (int, error) {
	rate, err := strconv.ParseUint(value, 10, 32)
	if err != nil || rate < 1 || rate > maxRate {
		return 0, errors.New("the value must be a number of requests per second from 1 to 1000000")
	}
	return int(rate), nil
}

func checkTokenRate(accessor, value string) error {
	if !accessorID.MatchString(accessor) {
		return errors.New("the name must end with the accessor ID of a token, in lower case")
	}
	_, err := ParseRate(value)
	return err
}

// checkAddressRate accepts one spelling of each address, so that two settings cannot apply to the same one.
func checkAddressRate(address, value string) error {
	parsed, err := netip.ParseAddr(address)
	if err != nil || parsed.Unmap().WithZone("").String() != address {
		return errors.New(`the name must end with one IP address in its shortest form, as in "` + AddressRate + `10.0.0.7"`)
	}
	_, err = ParseRate(value)
	return err
}

func checkNodeRate(node, value string) error {
	if !nodeName.MatchString(node) {
		return errors.New("the name must end with the name of a client node")
	}
	_, err := ParseRate(value)
	return err
}
