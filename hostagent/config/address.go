// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"strings"

	"github.com/hashicorp/go-sockaddr/template"
)

// findAddresses resolves Consul's address templates, such as {{ GetPrivateIP }} and {{ GetInterfaceIP "eth0" }}, to
// addresses of this machine.
func (f *File) findAddresses() error {
	type templated struct {
		key     string
		address *string
		several bool
	}
	all := []templated{
		{"bind_addr", &f.BindAddr, false}, {"advertise_addr", &f.AdvertiseAddr, false}, {"client_addr", &f.ClientAddr, true},
		{"addresses.http", &f.Addresses.HTTP, true}, {"addresses.https", &f.Addresses.HTTPS, true}, {"addresses.dns", &f.Addresses.DNS, true},
	}
	for i := range f.RetryJoin {
		all = append(all, templated{"retry_join", &f.RetryJoin[i], false})
	}
	for _, t := range all {
		if !strings.Contains(*t.address, "{{") {
			continue
		}
		found, err := template.Parse(*t.address)
		if err != nil {
			return refuse(t.key, *t.address, err.Error(), "Specify an address of this machine.")
		}
		if found = strings.TrimSpace(found); found == "" || !t.several && strings.Contains(found, " ") {
			return refuse(t.key, *t.address, "not exactly one address of this machine: "+found, "Specify the intended address.")
		}
		*t.address = found
	}
	return nil
}

// maxLocality limits the length of a locality, because each server sends it to the leader repeatedly.
const maxLocality = 256

// locality validates and returns the server's locality.
func (f *File) locality() (string, error) {
	if f.Locality == "" {
		return "", nil
	}
	for part := range strings.SplitSeq(f.Locality, ",") {
		if key, value, ok := strings.Cut(part, "="); !ok || key == "" || value == "" || len(f.Locality) > maxLocality {
			return "", refuse("locality", f.Locality, "not a comma-separated list of KEY=VALUE pairs", "Use a value such as region=us-east4,zone=us-east4-a, with the widest scope first.")
		}
	}
	return f.Locality, nil
}
