// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// reply is a response of fakeConsul. The status is 200 unless it is set.
type reply struct {
	status   int
	body     string
	filtered bool
}

// fakeConsul is an empty Consul server with default deny. replies overrides its responses, by path. The key "anonymous
// list" matches anonymous lists of keys, and "anonymous" matches all other anonymous reads. The tests in test/consul
// use the real Consul.
func fakeConsul(t *testing.T, replies map[string]reply) api.Config {
	all := map[string]reply{
		"/v1/acl/token/self":   {body: `{"Policies": [{"ID": "` + migrateproto.ManagementID + `"}]}`},
		"/v1/agent/self":       {body: `{"Config": {"Datacenter": "dc1", "Server": true}, "DebugConfig": {"ACLDefaultPolicy": "deny", "ACLEnableKeyListPolicy": false}}`},
		"/v1/catalog/services": {body: "{}"},
	}
	maps.Copy(all, replies)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name := r.URL.Path
		if r.Header.Get("X-Consul-Token") == anonymousSecret {
			if name = "anonymous"; r.URL.Query().Has("keys") {
				name = "anonymous list"
			}
		}
		reply, ok := all[name]
		if !ok && (strings.HasPrefix(r.URL.Path, "/v1/kv/") || name == migrateproto.Path) {
			reply.status = http.StatusNotFound
		}
		if w.Header().Set("X-Consul-Index", "7"); reply.filtered {
			w.Header().Set("X-Consul-Results-Filtered-By-ACLs", "true")
		}
		w.WriteHeader(cmp.Or(reply.status, http.StatusOK))
		if reply.status == 0 {
			reply.body = cmp.Or(reply.body, "[]")
		}
		_, _ = io.WriteString(w, reply.body)
	}))
	t.Cleanup(s.Close)
	return api.Config{Addresses: []string{s.URL}, Header: http.Header{"X-Consul-Token": {"root"}}}
}

func TestPartialReadsPruneNothing(t *testing.T) {
	t.Parallel()
	to := start(t)
	to.put("own=1")
	prune := func(replies map[string]reply) error {
		source, from, done, err := Connect(t.Context(), fakeConsul(t, replies))
		if err != nil {
			return err
		}
		defer done()
		target, info := to.connect()
		_, err = Run(t.Context(), source, from, target, info, Options{Prune: true, AllowUnfenced: true})
		return err
	}
	withRole := func(rules string) map[string]reply {
		return map[string]reply{
			"/v1/acl/token/self": {body: `{"Policies": [{"ID": "` + migrateproto.ManagementID + `"}], "Roles": [{"ID": "r"}]}`},
			"/v1/acl/role/r":     {body: `{"Policies": [{"ID": "p"}]}`},
			"/v1/acl/policy/p":   {body: `{"Rules": "` + rules + `"}`},
		}
	}
	for name, replies := range map[string]map[string]reply{
		"all keys are filtered":      {"/v1/kv/": {status: http.StatusNotFound, filtered: true}},
		"nodes are filtered":         {"/v1/catalog/nodes": {filtered: true}},
		"no management token":        {"/v1/acl/token/self": {body: "{}"}},
		"a deny rule":                withRole(`key_prefix \"own\" { policy = \"deny\" }`),
		"a deny rule among unknown":  withRole(`unknown = \"deny\"`),
		"a listed policy is missing": {"/v1/acl/policies": {body: `[{"ID": "p"}]`}, "/v1/acl/policy/p": {status: http.StatusNotFound}},
		"only the servers have ACLs": {
			"/v1/acl/token/self": {status: http.StatusUnauthorized, body: "ACL support disabled"}, "/v1/agent/self": {body: "{}"}, "anonymous": {status: http.StatusForbidden},
		},
	} {
		if err := prune(replies); !errors.Is(err, ErrPartial) {
			t.Errorf("%s: %v", name, err)
		}
		to.expectKeys("own=1")
	}
	if err := prune(map[string]reply{"/v1/query": {status: http.StatusInternalServerError}}); err == nil {
		t.Error("a failed read was accepted")
	}
	to.expectKeys("own=1")
	to.ok(prune(withRole(`keyring = \"deny\"`)))
	to.expectKeys()
}

// The configuration of a client agent is not evidence of what its servers enforce.
func TestClientAgent(t *testing.T) {
	forbidden := reply{status: http.StatusForbidden}
	for name, tc := range map[string]struct {
		configured string
		replies    map[string]reply
		want       migrateproto.ACLMode
		keyList    bool
	}{
		"allow":                 {configured: "allow", replies: map[string]reply{}, want: migrateproto.ACLAllow},
		"only the servers deny": {configured: "allow", replies: map[string]reply{"anonymous": forbidden}, want: migrateproto.ACLDeny},
		"key list policy":       {configured: "deny", replies: map[string]reply{"anonymous": forbidden, "anonymous list": forbidden}, want: migrateproto.ACLDeny, keyList: true},
		"only the agent denies": {configured: "deny", replies: map[string]reply{}},
	} {
		tc.replies["/v1/agent/self"] = reply{body: `{"DebugConfig": {"ACLDefaultPolicy": "` + tc.configured + `", "ACLEnableKeyListPolicy": false}}`}
		_, info, done, err := Connect(t.Context(), fakeConsul(t, tc.replies))
		if info.ACL != tc.want || info.Enforces.KeyListPolicy != tc.keyList || errors.Is(err, ErrPartial) != (tc.want == "") {
			t.Errorf("%s: %+v, %v", name, info, err)
		}
		if err == nil {
			done()
		}
	}
}

// A server that does not know the anonymous token's secret refuses it whatever its default policy is.
func TestUnknownSecretIsNoEvidenceOfProtection(t *testing.T) {
	for body, want := range map[string]error{"Permission denied": nil, "ACL not found": api.ErrUnknownToken} {
		cfg := fakeConsul(t, map[string]reply{"anonymous": {status: http.StatusForbidden, body: body}})
		if err := CheckKeysProtected(t.Context(), cfg, ""); !errors.Is(err, want) {
			t.Errorf("%s: %v, want %v", body, err, want)
		}
	}
}
