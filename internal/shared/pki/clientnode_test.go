// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"errors"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

// Wherever an Install is interrupted, the client node has a usable certificate: the previous or the new one.
func TestInstallInterrupted(t *testing.T) {
	server := newKeyring(t)
	check(t, server.MakeCA(owner("a"), "1", now))
	for file, rotation := range map[string]string{"pki.json.new": "old", "node.crt.new": "new"} {
		web := newKeyring(t)
		check(t, web.Trust(owner("web"), Exported{CAs: EncodeCerts(held(t, server).CAs...)}, now))
		sign := func(name string) []byte {
			return must[[]byte](t)(server.SignRequest(must[[]byte](t)(web.Request()), name, nil, now))
		}
		check(t, web.Install(sign("web"), "old", now))
		if stale := sign("web"); web.Install(sign("other"), "", now) == nil || web.Install(stale, "", now) == nil {
			t.Error("a certificate for another node or key was installed")
		}
		faults := vfstest.NewFaults(vfs.OS{})
		faults.Add(vfstest.Fault{Match: vfstest.Match{Name: file}, Err: errors.New("killed")})
		if NewKeyring(faults, web.dir).Install(sign("web"), "new", now) == nil {
			t.Fatalf("%s: not interrupted", file)
		}
		if h := held(t, web); h.Leaf == nil || !IsClientNode(h.Leaf) || !h.Leaf.NotAfter.Equal(h.CAs[0].NotAfter) || h.Rotation != rotation || h.CAKey || h.Exposed {
			t.Errorf("%s: %+v", file, h)
		}
	}
}
