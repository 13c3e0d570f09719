// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package protocol

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// TestShortenPaths checks that a path that Terraform cannot locate is shortened to its enclosing attribute, and that the text
// names the full path.
func TestShortenPaths(t *testing.T) {
	root := tftypes.NewAttributePath()
	for _, tc := range []struct {
		at           *tftypes.AttributePath
		says         string
		shown, named string
	}{
		{nil, "No cluster.", "", "No cluster."},
		{root.WithAttributeName("name"), "This is no name.", "name", "This is no name."},
		{root.WithAttributeName("nodes").WithElementKeyString("a"), "This is no name.", `nodes["a"]`, "This is no name."},
		{root.WithAttributeName("nodes").WithElementKeyString("a").WithAttributeName("port"), "port is 0.", `nodes["a"]`, "port is 0."},
		{root.WithAttributeName("ports").WithAttributeName("http"), "It is 0.", "ports", "It is 0.\n\nAttribute: ports.http."},
		{root.WithAttributeName("stores").WithElementKeyInt(1).WithAttributeName("attrs").WithElementKeyInt(0), "stores[1].attrs[0] is empty.", "stores[1]", "stores[1].attrs[0] is empty."},
	} {
		d := shortenPaths([]*tfprotov6.Diagnostic{{Attribute: tc.at, Detail: tc.says}})[0]
		shown := ""
		if d.Attribute != nil {
			shown = formatPath(d.Attribute)
		}
		if shown != tc.shown || d.Detail != tc.named {
			t.Errorf("%v: shown at %q, %q; want %q, %q", tc.at, shown, d.Detail, tc.shown, tc.named)
		}
	}
}
