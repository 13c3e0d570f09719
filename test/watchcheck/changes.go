// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package watchcheck

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"
)

// A change is one kind of step.
type change struct {
	name  string
	apply func(*checker, context.Context) error
	quiet bool // it must not move the index of any watched key or prefix
}

// The bodies that both create and update an object.
const (
	policyBody = `{"Name": "@", "Rules": "event_prefix \"\" { policy = \"read\" } ` +
		`key_prefix \"@<|/a/|/b/>\" { policy = \"read\" } session_prefix \"@<|-a|-b>\" { policy = \"read\" } ` +
		`node_prefix \"@<|-a|-b>\" { policy = \"read\" } service_prefix \"@<|-a|-b>\" { policy = \"read\" } ` +
		`query_prefix \"@<|-other>\" { policy = \"read\" }"}`
	roleBody  = `{"Name": "@", "Description": "$unique", "ServiceIdentities": [<|{"ServiceName": "@-a"}>]}`
	tokenBody = `{"AccessorID": "$token", "SecretID": "$secret", "Description": "$unique", "Policies": [{"Name": "@"}], ` +
		`"Roles": [<|{"Name": "@"}>]}`
	// The spare objects are deleted, and return with a restore.
	sparePolicyBody = `{"Name": "@-spare", "Rules": "key_prefix \"@/b/\" { policy = \"read\" } node \"@-b\" { policy = \"read\" }"}`
	spareRoleBody   = `{"Name": "@-spare", "ServiceIdentities": [{"ServiceName": "@-b"}]}`
	firstTokenBody  = `{"AccessorID": "$token", "SecretID": "$secret", "Policies": [{"Name": "@"}, {"Name": "@-spare"}], ` +
		`"Roles": [{"Name": "@-spare"}]}`

	methodBody = `{"Name": "@", "Type": "jwt", "Description": "$unique", ` +
		`"Config": {"JWTValidationPubKeys": [$key], "JWTSupportedAlgs": ["ES256"], "BoundAudiences": ["@"]}}`
	ruleBody    = `{"AuthMethod": "@", "Description": "$unique", "BindType": "role", "BindName": "@"}`
	queryBody   = `{"Name": "@", "Service": {"Service": "$unique"}}`
	sessionBody = `{"Node": "@-a", "NodeChecks": [], "LockDelay": "0s", "Behavior": "<release|delete>"}`

	register   = "PUT /v1/catalog/register"
	deregister = "PUT /v1/catalog/deregister"
	anyNode    = `"Node": "@-<a|b>", "Address": "192.0.2.1", "SkipNodeUpdate": true`
	anyStatus  = `"Status": "<passing|passing|critical>"`
)

// The names of the changes to which the rules refer.
const (
	settingChange = "an ACL setting"
	restoreChange = "a restore"
)

var changes = []change{
	write("PUT /v1/kv/@/<a|b>/1", "$unique"),
	write("PUT /v1/kv/@/<a|b>/<1|2>?flags=<0|0|1>", "same"),
	write("DELETE /v1/kv/@/<a|b>/<1|2>", ""),
	write("DELETE /v1/kv/@/<|a/|b/>?recurse", ""),
	{name: "unrelated deletions", apply: (*checker).churn, quiet: true},
	attempt("PUT /v1/kv/@/<a|b>/1?<acquire|acquire|release>=$session", "same"),
	write("PUT /v1/session/create", sessionBody),
	write("PUT /v1/session/destroy/$session", ""),

	write(register, `{"Node": "@-a", "ID": "<$node|$node|>", "Address": "192.0.2.<1|2>", "NodeMeta": {"rack": "<a|b>"}}`),
	write(register, `{"Node": "@-b", "Address": "192.0.2.1", "NodeMeta": {"rack": "<a|b>"}}`),
	write(register, `{`+anyNode+`, "Service": {"Service": "@-<a|b>", "Tags": ["<a|b>", "$unique"]}}`),
	write(register, `{`+anyNode+`, "Service": {"Service": "@-a"}, "Check": {"CheckID": "a", "ServiceID": "@-a", `+anyStatus+`}}`),
	write(register, `{`+anyNode+`, "Check": {"CheckID": "node", "Output": "$unique", `+anyStatus+`}}`),
	write(deregister, `{"Node": "@-<a|b>", "CheckID": "<a|b|node>"}`),
	write(deregister, `{"Node": "@-<a|b>", "ServiceID": "@-<a|b>"}`),
	write(deregister, `{"Node": "@-b"}`),
	write("PUT /v1/query/$query", queryBody),
	write("PUT /v1/event/fire/@-<a|a|b>", "$unique"),

	write("PUT /v1/acl/policy/$policy", policyBody),
	write("PUT /v1/acl/role/$role", roleBody),
	write("PUT /v1/acl/token/$token", tokenBody),
	{name: "a new token", apply: write("PUT /v1/acl/token", "{}").apply, quiet: true},
	attempt("DELETE /v1/acl/policy/$sparepolicy", ""),
	attempt("DELETE /v1/acl/role/$sparerole", ""),
	attempt("DELETE /v1/acl/token/$sparetoken", ""),
	{name: settingChange, apply: write("PUT /v1/operator/settings", `{"settings": {"acl.enable_key_list_policy": "<true|false>"}}`).apply},
	write("PUT /v1/acl/auth-method/@", methodBody),
	write("PUT /v1/acl/binding-rule/$rule", ruleBody),
	{name: restoreChange, apply: (*checker).restore},
}

// write returns the change that sends a request, which is a method and a path.
func write(request, body string) change {
	return change{name: request + " " + body, apply: func(c *checker, ctx context.Context) error {
		_, err := c.send(ctx, c.expand(request), c.expand(body))
		return err
	}}
}

// attempt is like write, for a request whose subject an earlier change may have deleted.
func attempt(request, body string) change {
	return change{name: request, apply: func(c *checker, ctx context.Context) error {
		_, _ = c.send(ctx, c.expand(request), c.expand(body)) // the rules hold either way
		return nil
	}}
}

var (
	choice      = regexp.MustCompile(`<[^>]*>`)
	placeholder = regexp.MustCompile(`@|\$[a-z]+`)
)

// expand replaces <a|b> with one of its alternatives, @ with the name of the run, $unique with a new word, and any other $name
// with what setUp has recorded.
func (c *checker) expand(text string) string {
	c.names["$unique"] = fmt.Sprint("u", c.rand.Uint32())
	text = choice.ReplaceAllStringFunc(text, func(all string) string { return c.pick(strings.Split(all[1:len(all)-1], "|")...) })
	return placeholder.ReplaceAllStringFunc(text, func(name string) string { return c.names[name] })
}

// send returns the body of a successful response.
func (c *checker) send(ctx context.Context, request, body string) (string, error) {
	method, path, _ := strings.Cut(request, " ")
	r := c.Nodes[0].send(ctx, c.Token, method, path, body)
	if r.status != http.StatusOK {
		return "", fmt.Errorf("%s: %v", request, r)
	}
	return r.body, nil
}

// initial creates the watched objects. id is the placeholder for the ID in the response.
var initial = []struct{ id, request, body string }{
	{"", "PUT /v1/kv/@/a/1", "same"},
	{"", "PUT /v1/kv/@/b/1", "same"},
	{"", "PUT /v1/kv/@-quiet/1", "same"},
	{"", register, instance("a", "a", "$node")},
	{"", register, instance("b", "a", "")},
	{"", register, instance("b", "b", "")},
	{"$session", "PUT /v1/session/create", sessionBody},
	{"", "PUT /v1/kv/@/b/1?acquire=$session", "same"},
	{"$query", "POST /v1/query", queryBody},
	{"$policy", "PUT /v1/acl/policy", policyBody},
	{"$role", "PUT /v1/acl/role", roleBody},
	{"$sparepolicy", "PUT /v1/acl/policy", sparePolicyBody},
	{"$sparerole", "PUT /v1/acl/role", spareRoleBody},
	{"", "PUT /v1/acl/token", `{"AccessorID": "$sparetoken"}`},
	{"", "PUT /v1/acl/token", firstTokenBody},
	{"", "PUT /v1/acl/auth-method", methodBody},
	{"$rule", "PUT /v1/acl/binding-rule", ruleBody},
}

func instance(node, service, nodeID string) string {
	return fmt.Sprintf(`{"Node": "@-%[1]s", "ID": %[3]q, "Address": "192.0.2.1", "NodeMeta": {"rack": %[1]q},
		"Service": {"Service": "@-%[2]s", "Tags": ["a"]},
		"Check": {"CheckID": %[2]q, "ServiceID": "@-%[2]s", "Status": "passing"}}`, node, service, nodeID)
}

func (c *checker) setUp(ctx context.Context) error {
	key, err := publicKey()
	if err != nil {
		return err
	}
	c.names = map[string]string{"@": fmt.Sprint("watch", c.Seed), "$key": strconv.Quote(key)}
	for _, name := range []string{"$absent", "$node", "$token", "$secret", "$sparetoken"} {
		c.names[name] = fmt.Sprintf("%08x-0000-4000-8000-%012x", c.rand.Uint32(), c.rand.Uint32())
	}
	for _, object := range initial {
		body, err := c.send(ctx, c.expand(object.request), c.expand(object.body))
		if err != nil {
			return err
		}
		if object.id == "" {
			continue
		}
		var created struct{ ID string }
		if err := json.Unmarshal([]byte(body), &created); err != nil {
			return fmt.Errorf("%s: %w", object.request, err)
		}
		c.names[object.id] = created.ID
	}
	if c.Restores {
		c.snapshot, err = c.send(ctx, "GET /v1/snapshot", "")
	}
	return err
}

// publicKey returns a key for the auth method. Its private key is discarded, so no client can log in.
func publicKey() (string, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return "", err
	}
	der, err := x509.MarshalPKIXPublicKey(key.Public())
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})), err
}

func (c *checker) restore(ctx context.Context) error {
	if !c.Restores {
		return nil
	}
	_, err := c.send(ctx, "PUT /v1/snapshot", c.snapshot)
	return err
}

// churn creates and deletes keys that no watcher covers.
func (c *checker) churn(ctx context.Context) error {
	const perTransaction = 64
	for range c.Deletions/perTransaction + 1 {
		ops := make([]string, perTransaction)
		for i := range ops {
			key := fmt.Sprintf("%s-jobs/%016x", c.names["@"], c.rand.Uint64())
			ops[i] = fmt.Sprintf(`{"KV":{"Verb":"set","Key":%[1]q}},{"KV":{"Verb":"delete","Key":%[1]q}}`, key)
		}
		if _, err := c.send(ctx, "PUT /v1/txn", "["+strings.Join(ops, ",")+"]"); err != nil {
			return err
		}
	}
	c.Deletions = 0
	return nil
}
