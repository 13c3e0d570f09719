// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package discovery validates requests against Google's discovery document for the Compute Engine REST API.
//
// The module google.golang.org/api contains the document as compute/v1/compute-api.json. It is read from the module
// cache rather than copied, so go.mod determines its version. The package checks everything that the document
// specifies: methods, paths, parameters, the names, types, enums and patterns of fields, and which fields are required
// or output-only. The caller must check all other rules, such as a single boot disk or a minimum size.
//
// The check is deliberately stricter than the service in two cases: a 64-bit number that is not encoded as a string,
// and an output-only field in a request. The service accepts the first and ignores the second, but both indicate a
// mistake in the client.
package discovery

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Document is a parsed discovery document. It is immutable and safe for concurrent use.
type Document struct {
	Revision string // publication date, such as 20260306
	base     string // prefix of every path: /compute/v1/
	global   map[string]*schema
	methods  map[string]*Method
	routes   map[string][]*Method // by HTTP method
	schemas  map[string]*schema
	patterns sync.Map // pattern → *regexp.Regexp, anchored
}

// Method is one method of the API.
type Method struct {
	ID         string // compute.disks.insert
	HTTPMethod string
	Path       string // projects/{project}/zones/{zone}/disks
	params     map[string]*schema
	request    string // schema of the body; "" for none
	response   string
	segments   []string
}

// Resource returns the method's collection, such as "disks".
func (m *Method) Resource() string { return strings.Split(m.ID, ".")[1] }

// Verb returns the last part of the method's ID, such as "insert".
func (m *Method) Verb() string { return m.ID[strings.LastIndexByte(m.ID, '.')+1:] }

// Mutates reports whether the method modifies a resource.
func (m *Method) Mutates() bool { return m.params["requestId"] != nil }

// schema describes a value or a parameter in JSON Schema draft 3, with Google's extensions.
type schema struct {
	Ref         string             `json:"$ref"`
	Type        string             `json:"type"`
	Format      string             `json:"format"`
	Pattern     string             `json:"pattern"`
	Enum        []string           `json:"enum"`
	Minimum     string             `json:"minimum"`
	Maximum     string             `json:"maximum"`
	Properties  map[string]*schema `json:"properties"`
	Items       *schema            `json:"items"`
	Additional  *schema            `json:"additionalProperties"`
	ReadOnly    bool               `json:"readOnly"`
	Description string             `json:"description"`
	Location    string             `json:"location"`
	Required    bool               `json:"required"`
	Repeated    bool               `json:"repeated"`
	Annotations struct {
		Required []string `json:"required"`
	} `json:"annotations"`
}

// serverOnly reports whether a field is output-only. Older parts of the document mark this in the description instead
// of with readOnly.
func (s *schema) serverOnly() bool {
	return s.ReadOnly || strings.HasPrefix(s.Description, "[Output Only]") || strings.HasPrefix(s.Description, "Output only.")
}

// Parse reads a discovery document.
func Parse(data []byte) (*Document, error) {
	var raw struct {
		Revision   string             `json:"revision"`
		BasePath   string             `json:"basePath"`
		Parameters map[string]*schema `json:"parameters"`
		Schemas    map[string]*schema `json:"schemas"`
		Resources  map[string]struct {
			Methods map[string]struct {
				ID         string             `json:"id"`
				HTTPMethod string             `json:"httpMethod"`
				Path       string             `json:"path"`
				FlatPath   string             `json:"flatPath"`
				Parameters map[string]*schema `json:"parameters"`
				Request    schema             `json:"request"`
				Response   schema             `json:"response"`
			} `json:"methods"`
		} `json:"resources"`
	}
	if err := json.Unmarshal(data, &raw); err != nil {
		return nil, fmt.Errorf("reading the discovery document: %w", err)
	}
	if raw.BasePath == "" || len(raw.Resources) == 0 || len(raw.Schemas) == 0 {
		return nil, fmt.Errorf("not a discovery document: no basePath, resources or schemas")
	}
	d := &Document{
		Revision: raw.Revision, base: raw.BasePath, global: raw.Parameters, schemas: raw.Schemas,
		methods: map[string]*Method{}, routes: map[string][]*Method{},
	}
	for _, r := range raw.Resources {
		for _, m := range r.Methods {
			method := &Method{
				ID: m.ID, HTTPMethod: m.HTTPMethod, Path: m.Path, params: m.Parameters,
				request: m.Request.Ref, response: m.Response.Ref, segments: strings.Split(m.Path, "/"),
			}
			d.methods[m.ID] = method
			if strings.Contains(m.Path, "{+") {
				continue // Match does not support multi-segment parameters
			}
			d.routes[m.HTTPMethod] = append(d.routes[m.HTTPMethod], method)
		}
	}
	// Literal segments take precedence over parameters, so that backendServices/listUsable is not read as the name of a
	// backend service.
	for _, routes := range d.routes {
		slices.SortFunc(routes, func(a, b *Method) int {
			if n := placeholders(a.segments) - placeholders(b.segments); n != 0 {
				return n
			}
			return strings.Compare(a.ID, b.ID)
		})
	}
	return d, nil
}

// Method returns the method with the given ID, or nil if it does not exist.
func (d *Document) Method(id string) *Method { return d.methods[id] }

// matches reports whether all of s matches pattern. The document anchors only some of its patterns, but all must match
// the whole string.
func (d *Document) matches(pattern, s string) (bool, error) {
	re, ok := d.patterns.Load(pattern)
	if !ok {
		compiled, err := regexp.Compile("^(?:" + pattern + ")$")
		if err != nil {
			return false, err
		}
		re, _ = d.patterns.LoadOrStore(pattern, compiled)
	}
	compiled, ok := re.(*regexp.Regexp)
	return ok && compiled.MatchString(s), nil
}

func placeholders(segments []string) int {
	n := 0
	for _, s := range segments {
		if isPlaceholder(s) {
			n++
		}
	}
	return n
}

func isPlaceholder(segment string) bool { return strings.HasPrefix(segment, "{") }
