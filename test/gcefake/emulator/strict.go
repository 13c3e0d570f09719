// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/iam"
)

// AdminPath follows the endpoint for callers other than Holdfast, such as a test that prepares or damages resources. Their
// requests are exempt from permissions, organization policies and rate limits.
const AdminPath = "/admin"

// Established returns c for a project that has been in use: its APIs are enabled and its quotas raised, unless c specifies them,
// the firewall rules of the network "default" are deleted, and key files are allowed.
func Established(c Config) Config {
	if c.Services == nil {
		c.Services = []string{ComputeAPI, ResourceManagerAPI, IAMAPI, CredentialsAPI}
	}
	quota := maps.Clone(raisedLimits)
	maps.Copy(quota, c.Quota)
	c.Quota, c.WithoutDefaultRules, c.KeyFiles = quota, true, true
	return c
}

// Strict returns c for an established project with the rules of an ordinary company. The README lists them with their sources.
func Strict(c Config) Config {
	c = Established(c)
	c.Policies = slices.Concat(c.Policies, []string{NoGuestAttributes, RequireOSLogin, RequireShieldedVM, NoExternalIP, RequireKeys})
	c.Permissions = []string{actAs, readPolicies, useTunnel, string(iam.UseTagValue)}
	for _, p := range iam.All() { // a test of package iam compares these with the guide
		c.Permissions = append(c.Permissions, string(p))
	}
	if c.RateLimit == 0 {
		c.RateLimit = DefaultRateLimit
	}
	return c
}
