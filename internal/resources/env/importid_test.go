// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

func TestParseImportID(t *testing.T) {
	for id, want := range map[string]ImportID{
		"local:/srv/orders#app/name":                             {Location: spec.Location{Directory: "/srv/orders"}, Name: "app/name"},
		"local:/srv/orders#a#b":                                  {Location: spec.Location{Directory: "/srv/orders"}, Name: "a#b"},
		"http://127.0.0.1:8500#k":                                {Endpoints: map[string]string{"n1": "http://127.0.0.1:8500"}, Name: "k"},
		"http://127.0.0.1:8500,https://node.example.com:8501#k/": {Endpoints: map[string]string{"n1": "http://127.0.0.1:8500", "n2": "https://node.example.com:8501"}, Name: "k/"},
		"ssh:a=ops@10.0.0.1,b=ops@10.0.0.2#SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU#a#b": {Name: "a#b", Location: spec.Location{Machines: map[string]spec.Machine{
			"a": {User: "ops", Address: "10.0.0.1", Port: 22},
			"b": {User: "ops", Address: "10.0.0.2", Port: 22, HostKeys: []string{"SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"}},
		}}},
	} {
		got, err := ParseImportID(id, "key")
		if diff := cmp.Diff(want, got); diff != "" || err != nil {
			t.Errorf("%s: %v\n%s", id, err, diff)
		}
	}
	for _, id := range []string{"", "k", "#k", "local:#k", "local:/srv/orders", "local:/srv/orders#", "127.0.0.1:8500#k", "http://127.0.0.1:8500,#k",
		"ssh:a=ops@10.0.0.1#SHA256:47DEQpj8HBSa+/TImW+5JCeuQeRkm5NMpJWZG3hSuFU"} {
		if p, err := ParseImportID(id, "key"); err == nil {
			t.Errorf("%q is %+v", id, p)
		}
	}
}

func FuzzParseImportID(f *testing.F) {
	f.Add("local:/srv/orders#k")
	f.Add("http://127.0.0.1:8500,http://127.0.0.2:8500#k")
	f.Add("local:#")
	f.Add("api#k")
	f.Add("ssh:a=ops@h#k")
	f.Fuzz(func(t *testing.T, id string) {
		p, err := ParseImportID(id, "key")
		if err != nil {
			return
		}
		if p.Name == "" || (p.Directory != "") == (len(p.Endpoints) > 0 || p.Machines != nil || p.API) || !strings.HasSuffix(id, "#"+p.Name) {
			t.Errorf("%q is %+v", id, p)
		}
	})
}
