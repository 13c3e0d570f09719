// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package hostaddr chooses addresses of this machine: the one to advertise, and those of Consul's address templates.
//
// go-sockaddr finds the default route by running ip, and silently prefers a bridge if that program is missing. On Linux, this
// package reads the route from the kernel instead.
package hostaddr

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/template"

	"github.com/hashicorp/go-sockaddr"
	socktemplate "github.com/hashicorp/go-sockaddr/template"
)

// A Host is the network configuration of a machine.
type Host struct {
	Addresses sockaddr.IfAddrs
	// Default is the interface of the default route, or empty.
	Default string
}

// Read returns that of this machine.
func Read() (Host, error) {
	all, err := sockaddr.GetAllInterfaces()
	if err != nil {
		return Host{}, fmt.Errorf("list the network interfaces: %w", err)
	}
	return Host{Addresses: all, Default: defaultInterface()}, nil
}

// Advertised returns the private address of a node that listens at bind, which is 0.0.0.0 or ::. It prefers the interface of
// the default route, and then the family of bind. It fails unless that leaves one address.
func (h Host) Advertised(bind string) (string, error) {
	found := prefer(h.private(), h.isDefault)
	found = prefer(found, func(a sockaddr.IfAddr) bool { return strings.Contains(ipOf(a), ":") == strings.Contains(bind, ":") })
	var ips []string
	for _, a := range found {
		ips = append(ips, ipOf(a))
	}
	if len(ips) != 1 {
		return "", fmt.Errorf("this machine does not have exactly one private IP address: %v", ips)
	}
	return ips[0], nil
}

// Expand executes an address template.
func (h Host) Expand(text string) (string, error) {
	t := template.New("sockaddr.Parse").Option("missingkey=error")
	t.Funcs(socktemplate.SourceFuncs).Funcs(socktemplate.FilterFuncs).Funcs(socktemplate.HelperFuncs)
	t.Funcs(template.FuncMap{
		"GetDefaultInterfaces": func() sockaddr.IfAddrs { return filter(h.Addresses, h.isDefault) },
		"GetPrivateInterfaces": h.private,
		"GetPublicInterfaces":  h.public,
		"GetPrivateIP":         func() string { return firstIP(h.private()) },
		"GetPublicIP":          func() string { return firstIP(h.public()) },
		"sort":                 h.sort,
	})
	if _, err := t.Parse(text); err != nil {
		return "", fmt.Errorf("unable to parse template %+q: %w", text, err)
	}
	var out strings.Builder
	if err := t.Execute(&out, h.Addresses); err != nil {
		return "", fmt.Errorf("unable to execute template %+q: %w", text, err)
	}
	return out.String(), nil
}

// specialPurpose is the RFC that lists the addresses that are not public.
const specialPurpose = 6890

func (h Host) private() sockaddr.IfAddrs {
	return filter(h.usable(), func(a sockaddr.IfAddr) bool { return sockaddr.IsRFC(specialPurpose, a.SockAddr) })
}

func (h Host) public() sockaddr.IfAddrs {
	return filter(h.usable(), func(a sockaddr.IfAddr) bool { return !sockaddr.IsRFC(specialPurpose, a.SockAddr) })
}

// usable returns the addresses that other machines could reach, the best first.
func (h Host) usable() sockaddr.IfAddrs {
	all, _ := sockaddr.FilterIfByType(h.Addresses, sockaddr.TypeIP)
	all, _, _ = sockaddr.IfByFlag("forwardable", all) // only an unknown flag fails
	all, _, _ = sockaddr.IfByFlag("up", all)
	sockaddr.OrderedIfAddrBy(h.defaultFirst, sockaddr.AscIfType, sockaddr.AscIfNetworkSize).Sort(all)
	return all
}

// sort is the library's function of that name, with the clause "default" replaced.
func (h Host) sort(clauses string, all sockaddr.IfAddrs) (sockaddr.IfAddrs, error) {
	orders := map[string]sockaddr.CmpIfAddrFunc{
		"address": sockaddr.AscIfAddress, "default": h.defaultFirst, "name": sockaddr.AscIfName, "port": sockaddr.AscIfPort,
		"private": sockaddr.AscIfPrivate, "size": sockaddr.AscIfNetworkSize, "type": sockaddr.AscIfType,
	}
	var by []sockaddr.CmpIfAddrFunc
	for clause := range strings.SplitSeq(strings.ToLower(clauses), ",") {
		name, descending := strings.CutPrefix(strings.TrimSpace(clause), "-")
		order := orders[strings.TrimPrefix(name, "+")]
		switch {
		case order == nil:
			return nil, fmt.Errorf("unknown sort order %q", clause)
		case descending:
			by = append(by, func(a, b *sockaddr.IfAddr) int { return -order(a, b) })
		default:
			by = append(by, order)
		}
	}
	all = slices.Clone(all)
	sockaddr.OrderedIfAddrBy(by...).Sort(all)
	return all, nil
}

func (h Host) isDefault(a sockaddr.IfAddr) bool { return a.Name == h.Default }

func (h Host) defaultFirst(a, b *sockaddr.IfAddr) int {
	rank := map[bool]int{true: 0, false: 1}
	return cmp.Compare(rank[h.isDefault(*a)], rank[h.isDefault(*b)])
}

func filter(all sockaddr.IfAddrs, keep func(sockaddr.IfAddr) bool) sockaddr.IfAddrs {
	return slices.DeleteFunc(slices.Clone(all), func(a sockaddr.IfAddr) bool { return !keep(a) })
}

// prefer is filter, unless that would leave nothing.
func prefer(all sockaddr.IfAddrs, keep func(sockaddr.IfAddr) bool) sockaddr.IfAddrs {
	if kept := filter(all, keep); len(kept) > 0 {
		return kept
	}
	return all
}

func ipOf(a sockaddr.IfAddr) string { return (*sockaddr.ToIPAddr(a.SockAddr)).NetIP().String() }

func firstIP(all sockaddr.IfAddrs) string {
	if len(all) == 0 {
		return ""
	}
	return ipOf(all[0])
}
