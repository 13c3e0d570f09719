// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/ssh"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
)

func TestLoginCommand(t *testing.T) {
	place := Place{Project: "p", Access: ssh.Access{Jump: []sshhost.Endpoint{{User: "ops", Address: "bastion"}}}}
	for via, want := range map[string]string{
		"iap":      " --tunnel-through-iap",
		"external": "",
		"internal": " --internal-ip",
		"jump":     " --internal-ip -- -J ops@bastion:22",
	} {
		i := Instance{Name: "m", Zone: "z", Address: "10.0.0.2", Public: true, External: "203.0.113.1", Metadata: map[string]string{MetaVia: via}}
		if got := place.LoginCommand(i); got != "gcloud compute ssh m --project p --zone z"+want {
			t.Errorf("%s: %s", via, got)
		}
	}
}
