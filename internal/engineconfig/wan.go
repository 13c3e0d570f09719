// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig/hostaddr"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
)

// defaultWANPort is the default of ports.serf_wan.
const defaultWANPort = 8302

// WAN configures the port at which the servers of several datacenters find each other.
type WAN struct {
	// Join has the valid entries of retry_join_wan and start_join_wan.
	Join []string
	// Host and Advertise are IP addresses. Port is also the default for Join.
	Host, Advertise string
	Port            int
}

var wanKeys = []string{"retry_join_wan", "start_join_wan", "advertise_addr_wan", "serf_wan", "ports.serf_wan"}

// wan sets c.WAN. The local datacenter must serve without the others, so a fault only keeps the port closed, and is reported.
func (f *File) wan(c *Config) {
	configured := len(f.RetryJoinWAN)+len(f.StartJoinWAN) > 0 || f.hasUnknown("retry_join_wan", "start_join_wan")
	switch {
	case f.isClient():
		c.ignore(serversOnly.whyIgnored(true), wanKeys...)
	case !f.Federate:
		c.ignore("only consul agent has a WAN port: use other_datacenters", wanKeys...)
	case !configured:
		c.ignore("the WAN port is closed, because retry_join_wan is empty", wanKeys...)
	default:
		f.openWAN(c)
	}
	if f.Ports.SerfWAN < 0 {
		c.ignore(alwaysSo, "ports.serf_wan")
	}
}

// hasUnknown reports whether one of the keys is set, but has no field or the wrong type.
func (f *File) hasUnknown(keys ...string) bool {
	return slices.ContainsFunc(f.UnknownKeys, func(key string) bool { return slices.Contains(keys, strings.ToLower(key)) })
}

// mayRestrictWAN reports whether an unknown key is serf_wan_allowed_cidrs, or a misspelling of it.
func mayRestrictWAN(key string) bool {
	return strings.HasPrefix(strings.ToLower(key), "serf_wan_") || meant(key) == "serf_wan_allowed_cidrs"
}

func (f *File) openWAN(c *Config) {
	w := &WAN{Join: f.wanSeeds(c), Port: cmp.Or(f.Ports.SerfWAN, defaultWANPort)}
	w.Host = resolveWAN(cmp.Or(f.SerfWAN, c.BindAddress))
	advertised, _, _ := net.SplitHostPort(c.ServerAddress()) // validated
	if f.SerfWAN != "" && !unspecified(w.Host) {
		advertised = w.Host
	}
	w.Advertise = resolveWAN(cmp.Or(f.AdvertiseAddrWAN, advertised))
	if why, next := f.wanFault(c, w); why != "" {
		c.ignore(why, wanKeys...)
		c.Unfederated = append(c.Unfederated, Unfederated{"retry_join_wan", why, next})
		return
	}
	if c.TLS == nil && !loopback(w.Host) {
		f.expose(c, Exposure{"the WAN port at " + w.Host, "anyone on its network can read forwarded tokens and values, and act as another datacenter"})
	}
	c.WAN = w
}

// wanFault returns why the port must stay closed and the remedy, or empty strings.
func (f *File) wanFault(c *Config, w *WAN) (why, next string) {
	switch {
	case f.hasUnknown(wanKeys...):
		return "a key for the WAN port has the wrong type", "Correct the key, which the log names"
	case slices.ContainsFunc(f.UnknownKeys, mayRestrictWAN):
		return "serf_wan_allowed_cidrs cannot be enforced", "Restrict the WAN port with a firewall, and remove that key"
	case len(w.Join) == 0:
		return "it has no valid entry", "Correct the entries"
	case w.Port < 0 || w.Port > 65535:
		return "ports.serf_wan is " + strconv.Itoa(w.Port), "Use a port from 1 to 65535, or remove retry_join_wan"
	case net.ParseIP(w.Host) == nil:
		return "the WAN port has no IP address to listen on", "Set serf_wan to one address of this machine"
	case net.ParseIP(w.Advertise) == nil || unspecified(w.Advertise):
		return "the WAN port has no IP address to advertise", "Set advertise_addr_wan to the address at which other datacenters reach this server"
	case loopback(c.BindAddress) && !loopback(w.Host): // the checks for a server that other machines can reach have not applied
		return "serf_wan is not a loopback address, but the server port is on loopback", "Set bind_addr"
	}
	return "", ""
}

// wanSeeds returns the valid entries, and reports the others without showing them.
func (f *File) wanSeeds(c *Config) (valid []string) {
	for i, entry := range slices.Concat(f.RetryJoinWAN, f.StartJoinWAN) {
		if strings.Contains(entry, "{{") {
			entry = resolveWAN(entry)
		}
		if err := joinentry.Check(entry); err != nil {
			name := fmt.Sprintf("entry %d of retry_join_wan", i+1)
			c.Warnings = append(c.Warnings, "ignoring "+name+": "+err.Error())
			c.Unfederated = append(c.Unfederated, Unfederated{name, err.Error(), "Correct or remove it"})
			continue
		}
		valid = append(valid, entry)
	}
	return valid
}

// resolveWAN returns an address without its template or brackets. It returns the empty string if the template fails.
func resolveWAN(address string) string {
	if !strings.Contains(address, "{{") {
		return strings.Trim(address, "[]")
	}
	host, err := hostaddr.Read()
	if err != nil {
		return ""
	}
	found, err := host.Expand(address)
	if err != nil {
		return ""
	}
	return strings.TrimSpace(found)
}
