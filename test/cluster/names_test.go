// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"testing"

	"github.com/hashicorp/consul/sdk/freeport"
	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
)

// The servers are in the catalog, and so in DNS.
func TestNames(t *testing.T) {
	t.Parallel() // in real time: DNS needs a real socket
	address := fmt.Sprintf("127.0.0.1:%d", freeport.GetOne(t))
	c := New(t, Options{Configure: func(cfg *node.Config) {
		if cfg.Node == "b" {
			cfg.DNSAddress = address
		}
	}})
	c.Leader("default")
	Eventually(t, "node b to answer for the servers", func() error {
		m, _, err := new(dns.Client).Exchange(new(dns.Msg).SetQuestion("consul.service.consul.", dns.TypeSRV), address)
		if err != nil {
			return err
		}
		if len(m.Answer) != 3 {
			return fmt.Errorf("%v", m)
		}
		return nil
	})
}
