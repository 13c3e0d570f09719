// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package servicedef

import (
	"encoding/json"
	"errors"
	"math/bits"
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

		`"Chek": {}`:                                                           `unknown field "Chek"`,
		`"Check": {"TTl": "1s", "Intervall": 1}`:                               "Intervall",
		`"Check": {"TTL": "nope"}`:                                             "invalid duration",
		`"Check": {"Notes": "x"}`:                                              "set TTL",
		`"Check": {"Status": "passing", "Method": "GET"}`:                      "set TTL",
		`"Check": {"UDP": "a:1"}`:                                              "Interval must be > 0",
		`"Check": {"TTL": "1s", "UDP": "a:1"}`:                                 "cannot have a target",
		`"Check": {"TTL": "1s", "Interval": "1s"}`:                             "cannot both",
		`"Check": {"TCP": "a:1", "Interval": "1s", "AliasNode": "n"}`:          "both an alias",
		`"Check": {"Args": ["a"], "Interval": "1s", "OSService": "s"}`:         "OSService",
		`"Check": {"TTL": "1s", "Status": "fine"}`:                             "Bad check status",
		`"Check": {"TTL": "1s", "ID": "serfhealth"}`:                           "reserved",
		`"Check": {"DockerContainerID": "x", "Args": ["a"], "Interval": "1s"}`: "Docker",
		`"Checks": [{"TTL": "1s", "ID": "a"}, {"TTL": "1s", "ID": "A"}]`:       "two checks",
		`"ID": "consul"`:                                                       "reserved",
		`"Address": "0.0.0.0"`:                                                 "Invalid service address",
		`"Address": "[::]"`:                                                    "Invalid service address",
		`"Weights": {"Passing": -1}`:                                           "Invalid Weights",
		`"Port": "80"`:                                                         "Request decode failed",
		`"Ports": [{"Name": "a", "Port": 1}]`:                                  "exactly one",
		`"Port": 2, "Ports": [{"Name": "a", "Port": 1, "Default": true}]`:      "either Port or Ports",
		`"Namespace": "other"`:                                                 "omit Namespace",
	} {
		s, err := ParseService([]byte(`{"Name": "web", ` + fields + `}`))
		if err == nil {
			err = s.Validate("n")
		}
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
	for _, fields := range []string{`"Connect": {"SidecarService": {}}`, `"Kind": "mesh-gateway"`} {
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
		`check "C": two checks`:                       {Checks: list(`{"id": "c", "ttl": "1s"}`, `{"name": "C", "ttl": "1s"}`)},
		`node_meta: the key "consul-version"`:         {NodeMeta: map[string]string{"consul-version": "1"}},
	} {
		if err := d.Validate(ScriptsOff); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

// Each definition means the same as a plainer one, and has a warning.
func TestHarmlessFields(t *testing.T) {
	const tcp = `"TCP": "a:1", "Interval": "1s"`
	for _, tc := range []struct{ fields, same, warning string }{
		{`"Check": {"ServiceID": "other", "TTL": "1s"}`, `"Check": {"TTL": "1s"}`, "ServiceID"},
		{`"Check": {"Method": "GET", "Shell": "sh", "GRPCUseTLS": true, ` + tcp + `}`, `"Check": {` + tcp + `}`, `Method, GRPCUseTLS, Shell in a check of the type "tcp"`},
		{`"Check": {"TTL": "-1s", "DockerContainerID": "c", "Args": ["a"], ` + tcp + `}`, `"Check": {` + tcp + `}`, "TTL, Args, DockerContainerID"},
		{`"Check": {"Args": ["a"], "ScriptArgs": ["b"], "Interval": 1e9}`, `"Check": {"Args": ["b"], "Interval": "1s"}`, "Args and ScriptArgs"},
		{`"Checks": [{"ID": "a", "TTL": "1s"}, {"ID": "a", "TTL": "2s"}]`, `"Check": {"ID": "a", "TTL": "2s"}`, "the later one"},
		{`"Kind": "typical", "Proxy": {"LocalServicePort": 1}`, `"Port": 0`, "no service mesh"},
		{`"Check": {"AliasNode": "n", "Interval": "1s", "Timeout": "-1s"}`, `"Check": {"AliasNode": "n"}`, "ignoring Interval"},
		{`"Port": 80.0`, `"Port": 80`, ""},
		{`"Port": -1`, `"Port": -1`, "not a port"},
		{`"Check": {"ServiceID": "web", "H2PingUseTLS": false, "Args": [], "TTL": "0s"}`, `"Port": 0`, ""},
		{`"EnableTagOverride": false, "enable_tag_override": true`, `"EnableTagOverride": true`, ""},
	} {
		parse := func(fields string) (Service, string) {
			s, err := ParseService([]byte(`{"Name": "web", ` + fields + `}`))
			if err == nil {
				err = s.Validate("n")
			}
			if err != nil {
				t.Errorf("%s: %v", fields, err)
			}
			warnings := strings.Join(s.Warnings, "; ")
			s.Warnings = nil
			return s, warnings
		}
		got, warnings := parse(tc.fields)
		want, _ := parse(tc.same)
		if diff := cmp.Diff(want, got); diff != "" || !strings.Contains(warnings, tc.warning) || (warnings == "") != (tc.warning == "") {
			t.Errorf("%s: the warnings are %q\n%s", tc.fields, warnings, diff)
		}
	}
}

// In every combination of targets, the first one in Consul's order is the only one that remains. A command that would run
// needs script checks to be enabled.
func TestOneKindRemains(t *testing.T) {
	order := []struct {
		field string
		alone Check
	}{
		{`"http": "h"`, Check{HTTP: "h"}}, {`"tcp": "t"`, Check{TCP: "t"}}, {`"udp": "u"`, Check{UDP: "u"}},
		{`"grpc": "g"`, Check{GRPC: "g"}}, {`"args": ["a"]`, Check{Args: []string{"a"}}}, {`"h2ping": "p"`, Check{H2PING: "p"}},
	}
	for subset := uint(1); subset < 1<<len(order); subset++ {
		text := `{"name": "c", "interval": "1s"`
		for i, target := range order {
			if subset&(1<<i) != 0 {
				text += ", " + target.field
			}
		}
		want := order[bits.TrailingZeros(subset)].alone
		want.CheckID, want.Name, want.Interval = "c", "c", Duration(time.Second)
		d := Definitions{Checks: []json.RawMessage{json.RawMessage(text + "}")}}
		set, err := d.Parse("n", ScriptsLocal)
		if diff := cmp.Diff([]Check{want}, set.Checks); err != nil || diff != "" {
			t.Errorf("%s: %v\n%s", text, err, diff)
		}
		if err := d.Validate(ScriptsOff); (err != nil) != (want.Args != nil) {
			t.Errorf("%s without script checks: %v", text, err)
		}
	}
}

func TestFilesOnlyWarn(t *testing.T) {
	set, err := Definitions{
		Services: []json.RawMessage{
			[]byte(`{"name": "consul"}`), []byte(`{"name": "any", "address": "::"}`),
			[]byte(`{"name": "web", "connect": [{"sidecar_service": [{}]}]}`),
			[]byte(`{"name": "web", "check": {"ttl": "2s", "status": "unknown"}, "checks": [{"ttl": "1s"}]}`),
		},
		Checks: []json.RawMessage{[]byte(`{"name": "c", "service_id": "consul", "ttl": "1s"}`)},
	}.Parse("n", ScriptsOff)
	if err != nil || len(set.Services) != 2 || len(set.Checks) != 0 || len(set.Warnings) != 7 {
		t.Fatalf("%+v, %v", set, err)
	}
	if c := set.Services[1].Checks[0]; c.CheckID != "service:web:1" || c.TTL != Duration(2*time.Second) || c.Status != "" {
		t.Errorf("the block check is %+v", c)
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

func TestRequestMayRepeatAResponse(t *testing.T) {
	check, _ := json.Marshal(struct {
		api.HealthCheck
		TTL string
	}{api.HealthCheck{CheckID: "c", Name: "c", Type: "ttl", StatusChangedAt: time.Unix(1, 0)}, "1m"})
	if c, err := ParseCheck(check); err != nil || c.Kind() != TTL {
		t.Errorf("%s: %+v, %v", check, c, err)
	}
	if _, err := parseCheck(check, inFile); err == nil {
		t.Error("a file may have the fields of a response")
	}
	service, _ := json.Marshal(struct {
		api.NodeService
		Name, Datacenter, ContentHash string
	}{api.NodeService{ID: "w1", Service: "web", Port: 80, Weights: defaultWeights}, "web", "dc1", "1f"})
	if s, err := ParseService(service); err != nil || s.Port != 80 {
		t.Errorf("%s: %+v, %v", service, s, err)
	}
}
