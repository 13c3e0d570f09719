// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"net"
	"path/filepath"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig/hostaddr"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

// Defaults select what an omitted key means.
type Defaults int

// The sets of defaults.
const (
	// HoldfastDefaults are those of `holdfast engine`.
	HoldfastDefaults Defaults = iota
	// ConsulDefaults are those of `consul agent`: a client node, DNS on, HTTPS off, and servers that find each other.
	ConsulDefaults
	// DevDefaults are those of -dev: Consul's, for a single server on loopback. If other addresses are configured, it serves
	// them without TLS.
	DevDefaults
)

// file returns the keys that the configuration files are merged into.
func (d Defaults) file() *File {
	if d == HoldfastDefaults {
		return &File{}
	}
	f := &File{
		Defaults: d, Server: new(false), Datacenter: "dc1", ClientAddr: "127.0.0.1", VerifyIncoming: new(false),
		Ports: Ports{DNS: 8600, HTTPS: -1, SerfLAN: 8301},
	}
	if d == DevDefaults {
		f.Server, f.Bootstrap, f.BindAddr, f.LogLevel, f.EnableDebug = new(true), true, "127.0.0.1", "debug", new(true)
		f.AllowPlaintext = new(true)
	}
	return f
}

func (f *File) likeConsul() bool { return f.Defaults != HoldfastDefaults }

// consulDefaults sets the defaults that depend on other keys.
func (f *File) consulDefaults(c *Config) (err error) {
	if !f.likeConsul() {
		return nil
	}
	f.Datacenter = strings.ToLower(f.Datacenter)
	c.Datacenter = f.Datacenter
	if f.Defaults == DevDefaults {
		f.relaxForDevelopment(c)
	}
	if f.DataDir != "" {
		if f.DataDir, err = filepath.Abs(f.DataDir); err != nil {
			return err
		}
	}
	return f.defaultAddresses(c, privateAddress)
}

// privateAddress returns the address that a node advertises if it listens on all addresses.
func privateAddress(bind string) (string, error) {
	host, err := hostaddr.Read()
	if err != nil {
		return "", err
	}
	return host.Advertised(bind)
}

// defaultAddresses completes bind_addr and advertise_addr.
func (f *File) defaultAddresses(c *Config, private func(bind string) (string, error)) (err error) {
	const all = "0.0.0.0"
	f.BindAddr, f.AdvertiseAddr = strings.Trim(f.BindAddr, "[]"), strings.Trim(f.AdvertiseAddr, "[]")
	switch {
	case f.BindAddr != "":
	case loopback(f.AdvertiseAddr):
		f.BindAddr = f.AdvertiseAddr
	case f.needsNetwork():
		f.BindAddr = all
	case f.mayBeJoined():
		if f.AdvertiseAddr, err = private(all); err != nil { // the node may never need another machine
			c.Warnings = append(c.Warnings, "the server port listens on 127.0.0.1 only, because bind_addr is not set and "+err.Error())
			break
		}
		f.BindAddr = all
	default:
		c.Warnings = append(c.Warnings, "bind_addr is not set and nodes on other machines are not configured: the server port listens on 127.0.0.1 only")
	}
	if !unspecified(f.BindAddr) || f.AdvertiseAddr != "" {
		return nil
	}
	if f.AdvertiseAddr, err = private(f.BindAddr); err != nil {
		return refuse("advertise_addr", "", "not set, and "+err.Error(),
			"Set bind_addr or advertise_addr to the address at which other nodes reach this one.")
	}
	return nil
}

// relaxForDevelopment accepts any host name unless http_hosts is set, and warns of each check that -dev has turned off.
func (f *File) relaxForDevelopment(c *Config) {
	if f.allowsPlaintext() {
		c.Warnings = append(c.Warnings, "development mode: listeners without TLS are allowed on any address; do not use it in production")
	}
	if len(f.HTTPHosts) == 0 {
		f.HTTPHosts = []string{"*"}
		c.Warnings = append(c.Warnings, "development mode: HTTP accepts any host name, so a web page could reach it by DNS rebinding; http_hosts restricts that")
	}
}

// mayBeJoined reports whether a node that names no other one listens on all addresses, as in Consul.
func (f *File) mayBeJoined() bool {
	return len(f.RetryJoin) == 0 && !f.StrictChecks && f.Profile().Admits(profile.PlainListener) && f.mayExpose()
}

// needsNetwork reports whether the configuration implies nodes on other machines.
func (f *File) needsNetwork() bool {
	if f.AdvertiseAddr != "" {
		return true
	}
	if len(f.RetryJoin) == 0 {
		return f.secured() || f.BootstrapExpect > 1 || f.allowsPlaintext() && !f.enablesACLs() || f.servesEveryone()
	}
	return slices.ContainsFunc(f.RetryJoin, func(entry string) bool {
		if host, _, err := net.SplitHostPort(entry); err == nil {
			entry = host
		}
		return !loopback(strings.Trim(entry, "[]"))
	})
}

// logLevel converts Consul's spellings.
func logLevel(text string) string {
	switch level := strings.ToLower(text); level {
	case "err":
		return "error"
	case "warning":
		return "warn"
	default:
		return level
	}
}

// clusterName is the name of a cluster that is named after its datacenter, which may contain underscores.
func clusterName(datacenter string) string {
	return strings.Trim(strings.ReplaceAll(datacenter, "_", "-"), "-")
}
