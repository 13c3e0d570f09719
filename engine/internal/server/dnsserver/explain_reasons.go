// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/dnshost"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// maxDetail is how many bytes of a check's output a reason has.
const maxDetail = 256

func reason(code api.ReasonCode, format string, args ...any) api.Reason {
	return api.Reason{Code: code, Text: fmt.Sprintf(format, args...)}
}

func quote(name string) string { return `"` + name + `"` }

func servfail(why, remedy string) *api.Reason {
	return &api.Reason{Code: api.ReasonDNSFails, Text: "the response is SERVFAIL, because " + why, Remedy: remedy}
}

// checkReason describes a check that excludes an instance. strict names the option that excludes warnings.
func checkReason(c *api.HealthCheck, strict string) api.Reason {
	why := api.Reason{Check: c.CheckID, Since: c.StatusChangedAt, Detail: c.Output}
	owner := "the service"
	if c.ServiceID == "" {
		owner = "the node"
	}
	switch _, maintenance := localstate.MaintenanceOf(c.CheckID); {
	case c.Status != api.HealthCritical:
		why.Code, why.Text = api.ReasonWarning, fmt.Sprintf("check %s of %s has a warning, and %s is set", quote(c.CheckID), owner, strict)
	case maintenance:
		why.Code, why.Text, why.Detail = api.ReasonMaintenance, owner+" is in maintenance mode", c.Notes
	case c.ServiceID == "":
		why.Code, why.Text = api.ReasonNodeCheck, fmt.Sprintf("check %s of the node is critical", quote(c.CheckID))
	default:
		why.Code, why.Text = api.ReasonCheck, fmt.Sprintf("check %s of the service is critical", quote(c.CheckID))
	}
	why.Detail = strings.ToValidUTF8(strings.TrimSpace(why.Detail[:min(len(why.Detail), maxDetail)]), "")
	return why
}

func addressReason(address string) api.Reason {
	return reason(api.ReasonAddress, "its address %s is neither an IP address nor a host name", quote(address))
}

// typeReason describes a usable host that has no record of the query's type.
func typeReason(h dnshost.Host, qtype uint16) api.Reason {
	switch {
	case qtype != dns.TypeA && qtype != dns.TypeAAAA && qtype != dns.TypeANY:
		return reason(api.ReasonRecordType, "it has no %s record", dns.TypeToString[qtype])
	case h.Name != "":
		return reason(api.ReasonRecordType, "its address is a host name while other instances have IP addresses, so only SRV queries return it")
	case qtype == dns.TypeA:
		return reason(api.ReasonRecordType, "it has no IPv4 address, so only AAAA and SRV queries return it")
	}
	return reason(api.ReasonRecordType, "it has no IPv6 address, so only A and SRV queries return it")
}

var (
	removedReason = reason(api.ReasonStale, "this node's copy is outdated: it is no longer in the catalog")
	changedReason = reason(api.ReasonStale, "this node's copy is outdated: the catalog has another address, health or tags for it")
)

// absenceReasons describe an entry that the caller can read and DNS lacks. node or service may be empty.
func (e *explanation) absenceReasons(node, service string) (all []api.Reason) {
	switch {
	case e.failure != nil:
		return nil
	case e.subject.datacenter != "":
		return []api.Reason{reason(api.ReasonPermission, "the DNS token may not read it in that datacenter, or a server there lags")}
	}
	if service != "" && !e.token.May(aclrules.Service, service, aclrules.Read) {
		all = append(all, e.permissionReason(aclrules.Service, service))
	}
	if node != "" && !e.token.May(aclrules.Node, node, aclrules.Read) {
		all = append(all, e.permissionReason(aclrules.Node, node))
	}
	if all == nil {
		return []api.Reason{reason(api.ReasonStale, "this node's copy is outdated: it does not have this entry yet")}
	}
	return all
}

func (e *explanation) permissionReason(r aclrules.Resource, name string) api.Reason {
	lacks := fmt.Sprintf("lacks %v:read on %s", r, quote(name))
	if e.token.Accessor == acl.AnonymousID {
		return api.Reason{
			Code: api.ReasonPermission, Text: "DNS uses the anonymous token, which " + lacks,
			Remedy: "Give DNS a token with that permission: dns_token of the cluster, or acl.tokens.dns of the node.",
		}
	}
	return api.Reason{Code: api.ReasonPermission, Text: "the DNS token " + lacks, Remedy: "Add that permission to a policy of the DNS token."}
}

// records formats a number of records.
func records(n int) string {
	if n == 1 {
		return "1 record"
	}
	return strconv.Itoa(n) + " records"
}
