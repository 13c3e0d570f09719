// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package servicedef

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// fromHCL has the shapes that HCL makes of blocks.
const fromHCL = `{"name": "web", "address": "::1", "token": "t", "meta": [{"a_b": "c"}], "weights": [{"passing": 3}], "enable_tag_override": true,
	"tagged_addresses": [{"lan": [{"address": "10.0.0.1", "port": 1}]}, {"wan": [{"address": "192.0.2.1"}]}], "locality": [{"zone": "z"}],
	"ports": [{"name": "http", "port": 80, "default": true}],
	"check": [{"http": "http://localhost/", "header": [{"x_y": ["z"]}], "interval": "1ms", "tls_skip_verify": true}, {"id": "own", "args": ["true"], "interval": 2000000000}]}`

func TestParseDefinitions(t *testing.T) {
	set, err := Definitions{Services: []json.RawMessage{json.RawMessage(fromHCL)}}.Parse("n", ScriptsLocal)
	if err != nil {
		t.Fatal(err)
	}
	want := []Service{{
		NodeService: api.NodeService{
			ID: "web", Service: "web", Tags: []string{}, Meta: map[string]string{"a_b": "c"}, Weights: api.Weights{Passing: 3, Warning: 1}, EnableTagOverride: true,
			TaggedAddresses: map[string]api.ServiceAddress{"lan": {Address: "10.0.0.1", Port: 1}, "wan": {Address: "192.0.2.1"},
				"lan_ipv6": {Address: "::1", Port: 80}, "wan_ipv6": {Address: "::1", Port: 80}},
			Address: "::1", Locality: &api.ServiceLocality{Zone: "z"},
			Port: 80, Ports: []api.ServicePort{{Name: "http", Port: 80, Default: true}},
		},
		Token: "t",
		Checks: []Check{
			{CheckID: "service:web:1", Name: "Service 'web' check", ServiceID: "web", HTTP: "http://localhost/", Header: map[string][]string{"x_y": {"z"}}, Interval: Duration(time.Second), TLSSkipVerify: true},
			{CheckID: "own", Name: "Service 'web' check", ServiceID: "web", Args: []string{"true"}, Interval: Duration(2 * time.Second)},
		},
	}}
	if diff := cmp.Diff(want, set.Services); diff != "" {
		t.Error(diff)
	}
}

func TestServices(t *testing.T) {
	for fields, want := range map[string]string{
		`"Check": null, "Checks": null, "Namespace": "default"`:                             "",
		`"Check": {}, "Checks": [null], "Proxy": {"Expose": {}}, "Weights": {"Passing": 0}`: "",
		`"Check": {"TTL": "1s", "Timeout": "1s", "Header": {}, "Method": ""}`:               "",
		`"Check": {"H2PING": "a:1", "H2PingUseTLS": false, "Interval": "1s"}`:               "",

		`"Chek": {}`:                                                      `unknown field "Chek"`,
		`"Check": {"TTl": "1s", "Intervall": 1}`:                          "Intervall",
		`"Check": {"TTL": "nope"}`:                                        "invalid duration",
		`"Check": {"Notes": "x"}`:                                         "set TTL",
		`"Check": {"UDP": "a:1"}`:                                         "Interval must be > 0",
		`"Check": {"TTL": "1s", "UDP": "a:1"}`:                            "both",
		`"Check": {"TTL": "1s", "Body": "x"}`:                             "require HTTP",
		`"Check": {"TTL": "1s", "ID": "serfhealth"}`:                      "reserved",
		`"Check": {"DockerContainerID": "x"}`:                             "Docker",
		`"Checks": [{"TTL": "1s", "ID": "a"}, {"TTL": "1s", "ID": "A"}]`:  "two checks",
		`"ID": "consul"`:                                                  "reserved",
		`"Address": "0.0.0.0"`:                                            "Invalid service address",
		`"Address": "[::]"`:                                               "Invalid service address",
		`"Weights": {"Passing": -1}`:                                      "Invalid Weights",
		`"Port": 65536`:                                                   "Port must be",
		`"Port": "80"`:                                                    "Request decode failed",
		`"Ports": [{"Name": "a", "Port": 1}]`:                             "exactly one",
		`"Port": 2, "Ports": [{"Name": "a", "Port": 1, "Default": true}]`: "either Port or Ports",
		`"Namespace": "other"`:                                            "omit Namespace",
	} {
		s, err := ParseService([]byte(`{"Name": "web", ` + fields + `}`))
		if err == nil {
			err = s.Validate("n")
		}
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
	for _, fields := range []string{`"Connect": {"SidecarService": {}}`, `"Proxy": {"LocalServicePort": 1}`} {
		if _, err := ParseService([]byte(`{"Name": "web", ` + fields + `}`)); !errors.Is(err, ErrMesh) {
			t.Errorf("%s: got %v, want %v", fields, err, ErrMesh)
		}
	}
}

func TestInvalidDefinitions(t *testing.T) {
	list := func(all ...string) (out []json.RawMessage) {
		for _, one := range all {
			out = append(out, json.RawMessage(one))
		}
		return out
	}
	for want, d := range map[string]Definitions{
		`service "web": script checks are disabled`:   {Services: list(fromHCL)},
		`service "A": two services`:                   {Services: list(`{"name": "a"}`, `{"name": "A"}`)},
		`check "c": the configuration has no service`: {Checks: list(`{"id": "c", "ttl": "1s", "service_id": "db"}`)},
		`check "c": two checks`:                       {Checks: list(`{"id": "c", "ttl": "1s"}`, `{"name": "c", "ttl": "1s"}`)},
		`node_meta: the key "consul-version"`:         {NodeMeta: map[string]string{"consul-version": "1"}},
	} {
		if err := d.Validate(ScriptsOff); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// FuzzParseService checks that an accepted check survives the encoding of a node's files.
func FuzzParseService(f *testing.F) {
	f.Add([]byte(fromHCL))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := ParseService(b)
		if err != nil || s.Validate("n") != nil {
			return
		}
		for _, c := range s.Checks {
			var stored Check
			text, err := json.Marshal(c)
			if err != nil || json.Unmarshal(text, &stored) != nil || stored.Validate() != nil || stored.Kind() != c.Kind() {
				t.Errorf("%+v became %+v: %v", c, stored, err)
			}
		}
	})
}
