// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package entrypoint

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/profile"
)

func TestTranslate(t *testing.T) {
	type variables = map[string]string
	const directories = "-config-dir=/consul/config -data-dir=/consul/data"
	for _, tc := range []struct {
		args string
		env  variables
		want string
	}{
		{"", nil, "consul"},
		{"agent -server", nil, "consul agent " + directories + " -server"},
		{"agent -dev -client 0.0.0.0", nil, "consul agent -config-dir=/consul/config -dev -client 0.0.0.0"},
		{"agent --dev=true", variables{"CONSUL_DATA_DIR": "/d"}, "consul agent -config-dir=/consul/config --dev=true"},
		{"agent -dev -dev=false", nil, "consul agent " + directories + " -dev -dev=false"},
		{"agent", variables{"CONSUL_DATA_DIR": "/d", "CONSUL_CONFIG_DIR": "/c"}, "consul agent -config-dir=/c -data-dir=/d"},
		{"agent -node=a", variables{"CONSUL_LOCAL_CONFIG": "{}"}, "consul agent -hcl={} " + directories + " -node=a"},
		{"agent", variables{"CONSUL_BIND_INTERFACE": "lo", "CONSUL_CLIENT_INTERFACE": "lo"}, "consul agent " + directories + " -bind=127.0.0.1 -client=127.0.0.1"},
		{"agent", variables{"CONSUL_BIND": "-bind=::1", "CONSUL_BIND_INTERFACE": "absent"}, "consul agent " + directories + " -bind=::1"},
		{"agent", variables{"CONSUL_CLIENT_INTERFACE": "absent"}, `error: CONSUL_CLIENT_INTERFACE = "absent"`},
		{"consul agent -dev", variables{"CONSUL_LOCAL_CONFIG": "{}", "CONSUL_BIND_INTERFACE": "lo"}, "consul agent -hcl={} -dev"},
		{"kv get agent", variables{"CONSUL_LOCAL_CONFIG": "{}"}, "consul kv get agent"},
		{"-version", nil, "consul -version"},
		{"help", nil, "consul help"},
		{"consul kv get k", nil, "consul kv get k"},
		{"holdfast agent", variables{"CONSUL_LOCAL_CONFIG": "{}"}, "holdfast agent"},
		{"holdfast engine -dev", variables{"CONSUL_LOCAL_CONFIG": "{}"}, "holdfast engine -hcl={} -dev"},
		{"consul engine", variables{"CONSUL_LOCAL_CONFIG": "{}"}, "consul engine -hcl={}"},
		{"/opt/tool -x", nil, "/opt/tool -x"},
	} {
		env := variables{Marker: "1"}
		maps.Copy(env, tc.env)
		getenv := func(name string) string { return env[name] }
		line, err := Translate(strings.Fields(tc.args), getenv, command.Set{"kv": {}})
		if why, fails := strings.CutPrefix(tc.want, "error: "); fails {
			if err == nil || !strings.Contains(err.Error(), why) {
				t.Errorf("%q with %v: the error is %v, want %s", tc.args, tc.env, err, why)
			}
			continue
		}
		selected, args, _ := profile.Select(line.Program, line.Args) // no line has -profile
		got := strings.Join(append([]string{line.Program}, WithLocalConfig(selected, args, getenv)...), " ")
		if err != nil || got != tc.want {
			t.Errorf("%q with %v:\n got %s, %v\nwant %s", tc.args, tc.env, got, err, tc.want)
		}
	}
}

func TestLocalConfigAppliesOnlyBelowTheEntryPoint(t *testing.T) {
	t.Setenv("CONSUL_LOCAL_CONFIG", "{}")
	t.Setenv(Marker, "")
	agent := []string{"agent"}
	if got := WithLocalConfig(profile.Consul, agent, os.Getenv); len(got) != 1 {
		t.Errorf("without the entry point: got %q", got)
	}
	if err := Mark(); err != nil {
		t.Fatal(err)
	}
	script := Line{Program: filepath.Join(t.TempDir(), "absent")}
	if err := script.Exec(); !strings.Contains(err.Error(), "neither a command nor a program") {
		t.Errorf("the error is %v", err)
	}
	if got := strings.Join(WithLocalConfig(profile.Consul, agent, os.Getenv), " "); got != "agent -hcl={}" {
		t.Errorf("below a script: got %q", got)
	}
}
