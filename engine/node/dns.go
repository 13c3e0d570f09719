// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import "github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"

// DNSOptions are Consul's dns_config, recursors and alt_domain. The zero value has Consul's defaults.
type DNSOptions = dnsserver.Options
