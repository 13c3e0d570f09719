// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cataloghttp

import (
	"net/http"
	"net/netip"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
)

// A node that serves DNS from another node's catalog narrows its lists with ?dns-address and ?dns-domain, which the catalog
// has an index for.

// dnsLookup returns the parameters of such a request. ok is false for any other.
func dnsLookup(r *http.Request) (address netip.Addr, domain string, ok bool) {
	if !strings.Contains(r.URL.RawQuery, "dns-") {
		return address, "", false
	}
	query := r.URL.Query()
	address, _ = netip.ParseAddr(query.Get("dns-address")) // the zero Addr if it is absent
	domain = query.Get("dns-domain")
	return address, domain, address.IsValid() || domain != ""
}

// lookUpNodes returns the visible nodes with an address, or else one that is below a domain.
func lookUpNodes(c acl.ReadableCatalog, address netip.Addr, domain string) []api.Node {
	found := []api.Node{}
	if address.IsValid() {
		return append(found, c.NodesAt(address)...)
	}
	if node, ok := c.NodeBelow(domain); ok {
		return append(found, node)
	}
	return found
}

// lookUpServices returns the visible services that have an instance with an address of its own, without their tags.
func lookUpServices(c acl.ReadableCatalog, address netip.Addr) map[string][]string {
	found := map[string][]string{}
	for _, name := range c.ServicesAt(address) {
		found[name] = []string{}
	}
	return found
}
