// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// methodConfig is the Config of an auth method. Consul stores it as it was sent, and converts each value to the field's type
// when it reads it. Holdfast requires the right types.
type methodConfig map[string]any

const (
	allowPlaintext = "AllowPlaintext"
	supportedAlgs  = "JWTSupportedAlgs"
	discoveryURL   = "OIDCDiscoveryURL"
	edDSA          = "EdDSA"
)

// configFields has, for each field that Consul knows, the function that converts a value to its type. It returns a value that
// it cannot convert as it is, so that the target reports it.
var configFields = map[string]func(any) any{
	"JWKSURL": asText, "JWKSCACert": asText, discoveryURL: asText, "OIDCDiscoveryCACert": asText, "BoundIssuer": asText,
	"JWTValidationPubKeys": asList, supportedAlgs: asList, "BoundAudiences": asList,
	"ExpirationLeeway": asNanoseconds, "NotBeforeLeeway": asNanoseconds, "ClockSkewLeeway": asNanoseconds,
	"ClaimMappings": asMappings, "ListClaimMappings": asMappings,
	"Host": asText, "CACert": asText, "ServiceAccountJWT": asText,
}

// allAlgorithms are those that Holdfast can verify.
func allAlgorithms() []any {
	return []any{"RS256", "RS384", "RS512", "ES256", "ES384", "ES512", "PS256", "PS384", "PS512", edDSA}
}

// configOf returns a method's Config with the usual spelling and type of each field, and without empty fields and
// AllowPlaintext. ok is false if it is not a JSON object.
func configOf(m *api.ACLAuthMethod) (c methodConfig, ok bool) {
	var stored map[string]any
	d := json.NewDecoder(bytes.NewReader(m.Config))
	d.UseNumber()
	if d.Decode(&stored) != nil {
		return nil, false
	}
	c = methodConfig{}
	for _, name := range slices.Sorted(maps.Keys(stored)) {
		value := stored[name]
		if isEmpty(value) || strings.EqualFold(name, allowPlaintext) {
			continue
		}
		for known, convert := range configFields {
			if strings.EqualFold(name, known) {
				name, value = known, convert(value)
			}
		}
		if !isEmpty(value) {
			c[name] = value
		}
	}
	return c, true
}

func isEmpty(v any) bool {
	switch v := v.(type) {
	case []any:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	}
	return v == nil || v == "" || v == any(false)
}

func asText(v any) any {
	if n, ok := v.(json.Number); ok {
		return n.String()
	}
	return v
}

// asList accepts a single value in place of a list.
func asList(v any) any {
	list, ok := v.([]any)
	if !ok {
		list = []any{v}
	}
	for i := range list {
		list[i] = asText(list[i])
	}
	return list
}

// asNanoseconds accepts a number in a string, as Consul does, and a duration, as Holdfast does.
func asNanoseconds(v any) any {
	text, _ := asText(v).(string)
	if n, err := strconv.ParseInt(text, 0, 64); err == nil {
		return n
	}
	if f, err := strconv.ParseFloat(text, 64); err == nil && -1e18 < f && f < 1e18 {
		return int64(f)
	}
	if d, err := time.ParseDuration(text); err == nil {
		return int64(d)
	}
	return v
}

// asMappings accepts a list of objects, which is what HCL makes of a block. It omits mappings to an empty name, which no
// binding rule can use.
func asMappings(v any) any {
	blocks, ok := v.([]any)
	if !ok {
		blocks = []any{v}
	}
	merged := map[string]any{}
	for _, block := range blocks {
		mappings, ok := block.(map[string]any)
		if !ok {
			return v
		}
		for claim, field := range mappings {
			if field != "" {
				merged[claim] = asText(field)
			}
		}
	}
	return merged
}

func (c methodConfig) text(name string) string {
	s, _ := c[name].(string)
	return s
}

func (c methodConfig) algorithms() []any {
	list, _ := c[supportedAlgs].([]any)
	return list
}

// checksAlgorithms reports whether Consul applies JWTSupportedAlgs. It otherwise accepts whatever a key can verify.
func (c methodConfig) checksAlgorithms() bool { return c.text(discoveryURL) != "" }

// plaintextField returns the field with a URL that Holdfast refuses without AllowPlaintext, or "".
func (c methodConfig) plaintextField() string {
	for _, name := range []string{"JWKSURL", discoveryURL, "Host"} {
		u, err := url.Parse(c.text(name))
		if err != nil || u.Scheme != "http" {
			continue
		}
		ip, _ := netip.ParseAddr(u.Hostname()) // a name is not a loopback address
		if !ip.IsLoopback() && u.Hostname() != "localhost" {
			return name
		}
	}
	return ""
}

func (c methodConfig) in(m *api.ACLAuthMethod) *api.ACLAuthMethod {
	m = new(*m)
	m.Config, _ = json.Marshal(c) // it was decoded from JSON
	return m
}

// methodForHoldfast returns a method of Consul in the form that accepts the same logins in Holdfast. The warnings describe
// the defaults of Holdfast that it overrides.
func methodForHoldfast(m *api.ACLAuthMethod) (_ *api.ACLAuthMethod, warnings []string) {
	c, ok := configOf(m)
	if !ok {
		return m, nil
	}
	if field := c.plaintextField(); field != "" {
		c[allowPlaintext] = true
		warnings = append(warnings, fmt.Sprintf("Auth method %q gets %s, because its %s does not use TLS. "+
			"As in Consul, anyone who can alter that traffic can log in as any identity: change it to https://.", m.Name, allowPlaintext, field))
	}
	if m.Type == api.AuthMethodJWT && c[supportedAlgs] == nil && !c.checksAlgorithms() {
		c[supportedAlgs] = allAlgorithms()
		warnings = append(warnings, fmt.Sprintf("Auth method %q gets all algorithms in %s, because Consul accepts all and Holdfast's default is RS256. "+
			"Remove those that its issuer does not use.", m.Name, supportedAlgs))
	}
	return c.in(m), warnings
}

// methodForConsul returns a method in the form that Consul accepts. It reverses methodForHoldfast.
func methodForConsul(m *api.ACLAuthMethod) *api.ACLAuthMethod {
	c, ok := configOf(m)
	if !ok {
		return m
	}
	if !c.checksAlgorithms() {
		algorithms := slices.DeleteFunc(slices.Clone(c.algorithms()), func(name any) bool { return name == edDSA })
		isDefault := slices.Equal(c.algorithms(), allAlgorithms())
		c[supportedAlgs] = algorithms
		if isDefault || len(algorithms) == 0 {
			delete(c, supportedAlgs)
		}
	}
	return c.in(m)
}

// refusedByConsul returns why no version of Consul accepts a method that Holdfast accepts, or "".
func refusedByConsul(m *api.ACLAuthMethod) string {
	c, ok := configOf(m)
	switch {
	case !ok:
		return ""
	case c.checksAlgorithms() && slices.Contains(c.algorithms(), edDSA):
		return "Consul does not accept EdDSA in " + supportedAlgs
	case m.Type == api.AuthMethodKubernetes && c.text("CACert") == "":
		return "Consul requires CACert in its Config"
	case m.Type == api.AuthMethodKubernetes && strings.Count(c.text("ServiceAccountJWT"), ".") != 2:
		return "Consul requires its ServiceAccountJWT to be a JWT"
	}
	return ""
}
