// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package provider_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/local"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/provider/protocol"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/pki"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// TestValues sets every attribute to the values that a variable may supply: null, unknown, fractions, out-of-range
// numbers, empty and huge strings and collections, and collections with null elements. Before any apply, each value
// must be either accepted or rejected with the attribute's name, and no diagnostic may report a provider bug.
//
// The attributes come from the schema, so new ones are covered automatically. The sample method supplies values for the
// required attributes.
func TestValues(t *testing.T) {
	tier.Costly(t)
	v := newValues(t)
	noKeys := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNotFound) }))
	defer noKeys.Close()
	t.Setenv("HOLDFAST_HTTP_ADDR", noKeys.URL)
	_, request, err := pki.NewClientRequest()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ name, base string }{
		{"provider", `{"ssh": {}, "gce": {}, "api": {}}`},
		{"holdfast_cluster", `{"name": "orders", "ssh": {"user": "ops"}, "nodes": {"a": {"address": "10.0.0.1"}, "b": {"address": "10.0.0.2"}, "c": {"address": "10.0.0.3"}}}`},
		{"holdfast_cluster", `{"name": "orders", "gce": {"project": "acme-prod", "network": "default", "machine_type": "n2-standard-4"},
			"nodes": {"a": {"zone": "us-east4-a"}, "b": {"zone": "us-west2-b"}, "c": {"zone": "us-central1-c"}}}`},
		{"holdfast_cluster", `{"name": "orders", "local": {}, "nodes": {"a": {}, "b": {}, "c": {}}}`},
		{"holdfast_kv", `{"local": {}, "key": "k", "value": "v"}`},
		{"holdfast_client_pool", `{"location": "local:/srv/orders", "cluster_id": "47dece21-6f5b-4d4b-9d7c-1b1d6f1c9d55", "name": "web", "nodes": {"a": {}}}`},
		{"holdfast_kv_prefix", `{"location": "local:/srv/orders", "prefix": "k/"}`},
		{"holdfast_acl_policy", `{"location": "local:/srv/orders", "name": "app", "rules": "key_prefix \"app/\" { policy = \"write\" }"}`},
		{"holdfast_acl_auth_method", `{"location": "local:/srv/orders", "name": "ci", "config_json": "{}"}`},
		{"holdfast_acl_binding_rule", `{"location": "local:/srv/orders", "auth_method": "ci", "bind_type": "role", "bind_name": "ops"}`},
		{"holdfast_acl_role", `{"location": "local:/srv/orders", "name": "app"}`},
		{"holdfast_acl_token", `{"location": "local:/srv/orders", "secret_id_wo": "47dece21-6f5b-4d4b-9d7c-1b1d6f1c9d55", "secret_id_wo_version": 1}`},
		{"holdfast_client_certificate", fmt.Sprintf(`{"location": "local:/srv/orders", "name": "app", "certificate_request": %q}`, request)},
		{"holdfast_snapshot", `{"location": "local:/srv/orders", "file": "/srv/orders.snap"}`},
		{"holdfast_image", `{"project": "acme-prod", "name": "orders", "zone": "us-east4-a", "network": "default"}`},
		{"data.holdfast_cluster_status", `{"local": {}}`},
		{"data.holdfast_kv", `{"key": "k", "default": "d"}`},
		{"data.holdfast_kv_prefix", `{"prefix": "k/"}`},
		{"data.holdfast_stores", `{"local": {}}`},
	} {
		var given map[string]any
		if err := json.Unmarshal([]byte(c.base), &given); err != nil {
			t.Fatal(err)
		}
		v.all(c.name, given)
	}
	for name := range v.schemas {
		if !v.tried[name] {
			t.Errorf("%s is not tried: give it a configuration above", name)
		}
	}
	t.Logf("%d values", v.count)
}

// all tests every attribute of a schema, starting from the given base configuration.
func (v *values) all(name string, given map[string]any) {
	s, ok := v.schemas[name]
	if !ok {
		v.t.Fatalf("%s is not in the schema", name)
	}
	v.tried[name] = true
	kind, _ := s.ValueType().(tftypes.Object)
	base := v.object(s.Block.Attributes, kind, given)
	if said := v.try(name, kind, base, true); refusals(said) != "" && !strings.HasPrefix(name, "data.") { // a data source fails because its cluster does not exist
		v.t.Errorf("%s: the base configuration is rejected: %s", name, show(said))
	}
	for _, a := range s.Block.Attributes {
		if a.Required || a.Optional {
			v.attribute(name, kind, a, tftypes.NewAttributePath().WithAttributeName(a.Name), of(base, a.Name), func(value tftypes.Value) tftypes.Value { return with(base, a.Name, value) })
		}
	}
}

// values validates and plans configurations against an in-process provider.
type values struct {
	t       *testing.T
	farm    *farm
	server  tfprotov6.ProviderServer
	schemas map[string]*tfprotov6.Schema
	dir     string
	tried   map[string]bool // schemas that were tested
	done    map[string]bool // attributes that were tested
	count   int
}

func newValues(t *testing.T) *values {
	t.Helper()
	binary := filepath.Join(t.TempDir(), "holdfast")
	if err := os.WriteFile(binary, nil, 0o755); err != nil { // it must be executable
		t.Fatal(err)
	}
	t.Setenv("HOLDFAST_BINARY", binary)
	f := newFarm(t)
	server := protocol.New(provider.NewOn("test",
		func(directory string) (platform.Platform, error) {
			return local.New(local.Config{Directory: directory, Root: new(bool)})
		},
		func(_ provider.Access, machines map[string]spec.Machine) (platform.Platform, error) {
			return &farmPlatform{farm: f, machines: machines}, nil
		})())
	all, err := server.GetProviderSchema(t.Context(), &tfprotov6.GetProviderSchemaRequest{})
	if err != nil || len(all.Diagnostics) > 0 {
		t.Fatal(err, all.Diagnostics)
	}
	v := &values{t: t, farm: f, server: server, schemas: map[string]*tfprotov6.Schema{"provider": all.Provider}, dir: t.TempDir(), tried: map[string]bool{}, done: map[string]bool{}}
	maps.Copy(v.schemas, all.ResourceSchemas)
	for name, s := range all.DataSourceSchemas {
		v.schemas["data."+name] = s
	}
	v.configure()
	return v
}

// configure configures the provider, which then knows nothing of earlier calls.
func (v *values) configure() {
	v.t.Helper()
	// Leave the "gce" attribute unknown, so that the provider sends no requests to Compute Engine.
	schema := v.schemas["provider"]
	kind := schema.ValueType().(tftypes.Object)
	config := v.object(schema.Block.Attributes, kind, nil)
	config = with(config, "gce", tftypes.NewValue(kind.AttributeTypes["gce"], tftypes.UnknownValue))
	resp, err := v.server.ConfigureProvider(v.t.Context(), &tfprotov6.ConfigureProviderRequest{Config: dynamic(v.t, kind, config)})
	if err != nil || len(resp.Diagnostics) > 0 {
		v.t.Fatal(err, show(resp.Diagnostics))
	}
}

// beginPlan keeps the plan of a key, an ACL object or a pool from being taken for that of its second owner.
func (v *values) beginPlan(name string) {
	if strings.HasPrefix(name, "holdfast_kv") || strings.HasPrefix(name, "holdfast_acl") || name == "holdfast_client_pool" {
		v.configure()
	}
}

// sample returns the value that a required attribute has while other attributes are tested.
func (v *values) sample(name string) any {
	if name == "health_port" {
		return 8502
	}
	return cmp.Or(map[string]string{"directory": filepath.Join(v.dir, "orders"), "address": "10.0.0.9", "user": "ops", "path": "/etc/motd", "project": "acme-prod", "uuid": "47dece21-6f5b-4d4b-9d7c-1b1d6f1c9d55"}[name], "sample")
}

// object builds an object from the given values. Other required attributes get samples, and the rest are null.
func (v *values) object(attributes []*tfprotov6.SchemaAttribute, kind tftypes.Object, given map[string]any) tftypes.Value {
	all := map[string]tftypes.Value{}
	for _, a := range attributes {
		of := kind.AttributeTypes[a.Name]
		value, ok := given[a.Name]
		switch {
		case !ok && !a.Required:
			all[a.Name] = tftypes.NewValue(of, nil)
		case a.NestedType != nil && a.NestedType.Nesting == tfprotov6.SchemaObjectNestingModeSingle:
			inner, _ := value.(map[string]any)
			all[a.Name] = v.object(a.NestedType.Attributes, of.(tftypes.Object), inner)
		case a.NestedType != nil: // a map
			elements := map[string]tftypes.Value{}
			each, _ := value.(map[string]any)
			for key, inner := range each {
				elements[key] = v.object(a.NestedType.Attributes, of.(tftypes.Map).ElementType.(tftypes.Object), inner.(map[string]any))
			}
			all[a.Name] = tftypes.NewValue(of, elements)
		case !ok && of.Is(tftypes.List{}):
			all[a.Name] = tftypes.NewValue(of, []tftypes.Value{tftypes.NewValue(tftypes.String, v.sample(a.Name))})
		case !ok && of.Is(tftypes.Map{}):
			all[a.Name] = tftypes.NewValue(of, map[string]tftypes.Value{"k": tftypes.NewValue(tftypes.String, "v")})
		case !ok && of.Is(tftypes.Number):
			all[a.Name] = tftypes.NewValue(of, 8502)
		case !ok:
			all[a.Name] = tftypes.NewValue(of, v.sample(a.Name))
		default:
			all[a.Name] = tftypes.NewValue(of, value)
		}
	}
	return tftypes.NewValue(kind, all)
}

// with returns a copy of object with one attribute replaced.
func with(object tftypes.Value, name string, value tftypes.Value) tftypes.Value {
	all := maps.Clone(parts(object))
	all[name] = value
	return tftypes.NewValue(object.Type(), all)
}

// of returns an attribute of an object, or an element of a map.
func of(object tftypes.Value, name string) tftypes.Value { return parts(object)[name] }

func parts(object tftypes.Value) (all map[string]tftypes.Value) {
	if err := object.As(&all); err != nil {
		panic(err) // not an object or map
	}
	return all
}

// attribute tests all values of an attribute and of its nested attributes. The parameter now is the attribute's current
// value, and the function in returns the whole configuration with that value replaced.
func (v *values) attribute(name string, kind tftypes.Type, a *tfprotov6.SchemaAttribute, at *tftypes.AttributePath, now tftypes.Value, in func(tftypes.Value) tftypes.Value) {
	is := a.ValueType()
	if where := name + " " + place(at); !v.done[where] {
		omit := !tier.Has(tier.Long) && len(v.done)%5 != 0 // the short form tries every fifth attribute
		v.done[where] = omit || v.values(name, kind, a, at, is, in)
	}
	if a.NestedType == nil {
		return
	}
	object, nested, wrap := now, at, in
	switch is := is.(type) {
	case tftypes.Map:
		nested = at.WithElementKeyString("a")
		wrap = func(value tftypes.Value) tftypes.Value { return in(with(now, "a", value)) }
		if now.IsNull() {
			wrap = func(value tftypes.Value) tftypes.Value {
				return in(tftypes.NewValue(is, map[string]tftypes.Value{"a": value}))
			}
			object = tftypes.NewValue(is.ElementType, nil)
		} else {
			object = of(now, "a")
		}
	case tftypes.List:
		nested = at.WithElementKeyInt(0)
		wrap = func(value tftypes.Value) tftypes.Value { return in(tftypes.NewValue(is, []tftypes.Value{value})) }
		object = tftypes.NewValue(is.ElementType, nil)
	case tftypes.Set:
		object = tftypes.NewValue(is.ElementType, nil)
		nested = at.WithElementKeyValue(object)
		wrap = func(value tftypes.Value) tftypes.Value { return in(tftypes.NewValue(is, []tftypes.Value{value})) }
	}
	if object.IsNull() {
		object = v.object(a.NestedType.Attributes, object.Type().(tftypes.Object), nil)
	}
	for _, inner := range a.NestedType.Attributes {
		if inner.Required || inner.Optional {
			v.attribute(name, kind, inner, nested.WithAttributeName(inner.Name), of(object, inner.Name),
				func(value tftypes.Value) tftypes.Value { return wrap(with(object, inner.Name, value)) })
		}
	}
}

// values tests all values of one attribute. It returns false if the attribute belongs to another platform.
func (v *values) values(name string, kind tftypes.Type, a *tfprotov6.SchemaAttribute, at *tftypes.AttributePath, is tftypes.Type, in func(tftypes.Value) tftypes.Value) bool {
	all := testValues(is)
	without := v.check(name, kind, a, at, in, all[0], "")
	for _, b := range all[1:] {
		if said := v.check(name, kind, a, at, in, b, without); strings.Contains(said, "applies to another platform") || strings.Contains(said, "Exactly one of local, ssh or gce is required") {
			return false
		}
	}
	return true
}

// value is a test value that a variable may supply.
type value struct {
	what    string
	is      tftypes.Value
	plain   bool   // only validated; another value of its type covers planning
	refused bool   // every attribute must reject it
	says    string // text that the error must contain
}

const huge = 1 << 13 // exceeds the provider's limit for collections

// testValues returns the test values for an attribute type.
func testValues(kind tftypes.Type) []value {
	all := []value{{what: "null", is: tftypes.NewValue(kind, nil)}, {what: "unknown", is: tftypes.NewValue(kind, tftypes.UnknownValue)}}
	add := func(what string, refused bool, says string, is any) {
		all = append(all, value{what: what, is: tftypes.NewValue(kind, is), refused: refused, says: says})
	}
	plain := func(what, says string, is any) {
		all = append(all, value{what: what, is: tftypes.NewValue(kind, is), plain: true, says: says})
	}
	elements := func(kind tftypes.Type) (none, unknown tftypes.Value) {
		return tftypes.NewValue(kind, nil), tftypes.NewValue(kind, tftypes.UnknownValue)
	}
	switch kind := kind.(type) {
	case tftypes.Map:
		none, unknown := elements(kind.ElementType)
		add("an empty map", false, "", map[string]tftypes.Value{})
		add("a map with a null element", true, `"x"`, map[string]tftypes.Value{"x": none})
		add("a map with an unknown element", false, "", map[string]tftypes.Value{"x": unknown})
		add("a map with an empty key", false, "", map[string]tftypes.Value{"": unknown})
		many := map[string]tftypes.Value{}
		for i := range huge {
			many[fmt.Sprintf("x%d", i)] = unknown
		}
		add("a huge map", true, "8192", many)
	case tftypes.List:
		none, unknown := elements(kind.ElementType)
		add("an empty list", false, "", []tftypes.Value{})
		add("a list with a null element", true, "[0]", []tftypes.Value{none})
		add("a list with an unknown element", false, "", []tftypes.Value{unknown})
		add("a huge list", true, "8192", slices.Repeat([]tftypes.Value{unknown}, huge))
	case tftypes.Set:
		none, unknown := elements(kind.ElementType)
		add("an empty set", false, "", []tftypes.Value{})
		add("a set with a null element", true, "", []tftypes.Value{none})
		add("a set with an unknown element", false, "", []tftypes.Value{unknown})
		add("a huge set", true, "8192", slices.Repeat([]tftypes.Value{unknown}, huge))
	case tftypes.Object:
	default:
		switch {
		case kind.Is(tftypes.Number):
			add("a fraction", true, "1.5", 1.5)
			add("zero", false, "0", 0)
			plain("a negative number", "-7", -7)
			add("an out-of-range number", true, "1000000000000000000000", new(big.Float).SetInt(new(big.Int).Exp(big.NewInt(10), big.NewInt(21), nil)))
		case kind.Is(tftypes.String):
			add("an empty text", false, "", "")
			plain("blanks", "", " ")
			plain("a number as text", "1.5", "1.5")
			plain("several lines", "", "a\nb\x00\u202e")
			plain("a huge text", "", strings.Repeat("x", huge))
		case kind.Is(tftypes.Bool):
			add("true", false, "", true)
			plain("false", "", false)
		}
	}
	return all
}

// check tests one value and returns the error text. The parameter without is the error text with the attribute set to null;
// errors that also appear there are not attributed to the value.
func (v *values) check(name string, kind tftypes.Type, a *tfprotov6.SchemaAttribute, at *tftypes.AttributePath, in func(tftypes.Value) tftypes.Value, b value, without string) string {
	where := fmt.Sprintf("%s: %s = %s", name, place(at), b.what)
	defer func() {
		if r := recover(); r != nil {
			v.t.Errorf("%s: the provider panics: %v", where, r)
		}
	}()
	v.count++
	said := refusals(v.try(name, kind, in(b.is), !b.plain))
	own := ""
	for line := range strings.Lines(said) {
		if _, why, _ := strings.Cut(line, `": `); !strings.Contains(without, line) && (why == "" || !strings.Contains(without, why)) {
			own += line
		}
	}
	short := own[:min(len(own), 600)]
	switch {
	case strings.Contains(said, "error in the provider"), strings.Contains(said, "eport "), strings.Contains(said, "Value Conversion"):
		v.t.Errorf("%s: the provider is blamed: %s", where, short)
	case b.refused && said == "":
		v.t.Errorf("%s is accepted, want an error", where)
	case strings.TrimSpace(own) == "", without == "" && b.is.IsNull():
	case !strings.Contains(own, a.Name) && (b.says == "" || !strings.Contains(own, strconv.Quote(b.says))): // a step is identified by its name
		v.t.Errorf("%s: the attribute is not named: %s", where, short)
	case b.refused && !a.Sensitive && !strings.Contains(own, b.says):
		v.t.Errorf("%s: %s is not named: %s", where, b.says, short)
	}
	return said
}

// refusals returns the text of the error diagnostics.
func refusals(said []*tfprotov6.Diagnostic) string {
	var b strings.Builder
	for _, d := range said {
		if d.Severity == tfprotov6.DiagnosticSeverityError {
			fmt.Fprintf(&b, "%s: %s\n", d.Summary, strings.ReplaceAll(d.Detail, "\n", " "))
		}
	}
	return b.String()
}

// try validates a configuration as Terraform does, and plans it if plan is set.
func (v *values) try(name string, kind tftypes.Type, config tftypes.Value, plan bool) []*tfprotov6.Diagnostic {
	ctx := v.t.Context()
	as := dynamic(v.t, kind, config)
	if name == "provider" {
		resp, err := v.server.ValidateProviderConfig(ctx, &tfprotov6.ValidateProviderConfigRequest{Config: as})
		if err != nil {
			v.t.Fatal(err)
		}
		return resp.Diagnostics
	}
	if data, ok := strings.CutPrefix(name, "data."); ok {
		resp, err := v.server.ValidateDataResourceConfig(ctx, &tfprotov6.ValidateDataResourceConfigRequest{TypeName: data, Config: as})
		if err != nil {
			v.t.Fatal(err)
		}
		if len(resp.Diagnostics) > 0 || !config.IsFullyKnown() {
			return resp.Diagnostics
		}
		read, err := v.server.ReadDataSource(ctx, &tfprotov6.ReadDataSourceRequest{TypeName: data, Config: as})
		if err != nil {
			v.t.Fatal(err)
		}
		return read.Diagnostics
	}
	resp, err := v.server.ValidateResourceConfig(ctx, &tfprotov6.ValidateResourceConfigRequest{TypeName: name, Config: as,
		ClientCapabilities: &tfprotov6.ValidateResourceConfigClientCapabilities{WriteOnlyAttributesAllowed: true}})
	if err != nil {
		v.t.Fatal(err)
	}
	if !plan || refusals(resp.Diagnostics) != "" {
		return resp.Diagnostics
	}
	proposed := config
	for _, a := range v.schemas[name].Block.Attributes {
		if a.WriteOnly {
			proposed = with(proposed, a.Name, tftypes.NewValue(a.ValueType(), nil))
		}
	}
	v.beginPlan(name)
	planned, err := v.server.PlanResourceChange(ctx, &tfprotov6.PlanResourceChangeRequest{TypeName: name, Config: as,
		PriorState: dynamic(v.t, kind, tftypes.NewValue(kind, nil)), ProposedNewState: dynamic(v.t, kind, proposed)})
	if err != nil {
		v.t.Fatal(err)
	}
	return append(resp.Diagnostics, planned.Diagnostics...)
}

func dynamic(t *testing.T, kind tftypes.Type, value tftypes.Value) *tfprotov6.DynamicValue {
	t.Helper()
	d, err := tfprotov6.NewDynamicValue(kind, value)
	if err != nil {
		t.Fatal(err)
	}
	return &d
}
