// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// nameOrAddress matches the characters of host names, and of addresses with a port or zone.
var nameOrAddress = lazyregexp.New(`^[\w.:%/=\[\]-]*$`)

// checkValues is CheckPlausible for holdfast validate. It also refuses a malformed entry of retry_join, which an engine ignores
// as Consul does.
func (f *File) checkValues() error {
	if slices.ContainsFunc(f.RetryJoin, func(entry string) bool { return joinentry.Check(entry) != nil }) {
		return cmp.Or(f.CheckPlausible(), f.checkJoin())
	}
	return f.CheckPlausible()
}

// CheckPlausible returns an error for the first value that cannot work. Config must have resolved the address templates.
func (f *File) CheckPlausible() error {
	texts := [][2]string{
		{"bind_addr", f.BindAddr}, {"advertise_addr", f.AdvertiseAddr}, {"domain", f.Domain}, {"datacenter", f.Datacenter}, {"cluster.name", f.Cluster.Name},
	}
	const invalid, remove = "not a valid name or address", "Remove the spaces and special characters."
	for _, t := range texts {
		if !nameOrAddress.MatchString(t[1]) {
			return refuse(t[0], t[1], invalid, remove)
		}
	}
	for _, host := range f.HTTPHosts {
		if err := agentapi.CheckHTTPHost(host); err != nil {
			return refuse("http_hosts", host, err.Error(), "Specify the name that clients use, without scheme or port, such as kv.example.com.")
		}
	}
	const usePort = "Use a number from 1 to 65535."
	switch {
	case f.Ports.Server < 0 && (!f.likeConsul() || !f.isClient()), f.Ports.Server > 65535: // a client of Consul may disable that port
		return refuse("ports.server", strconv.Itoa(f.Ports.Server), "not a port", usePort)
	case f.Ports.HTTP > 65535:
		return refuse("ports.http", strconv.Itoa(f.Ports.HTTP), "not a port", usePort)
	case f.BootstrapExpect < 0:
		return refuse("bootstrap_expect", strconv.Itoa(f.BootstrapExpect), "negative", "Set it to the number of servers, or omit it.")
	case f.LogLevel != "" && !slices.Contains(agentapi.LogLevels, logLevel(f.LogLevel)):
		return refuse("log_level", f.LogLevel, "unknown value", "Use one of "+strings.Join(agentapi.LogLevels, ", ")+".")
	case f.Cluster.ID != "" && !uuids.Valid(f.Cluster.ID):
		return refuse("cluster.id", f.Cluster.ID, "not a UUID", "Use the ID of the servers' cluster, or omit it.")
	}
	return nil
}
