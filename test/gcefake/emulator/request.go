// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package emulator

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"net/url"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/discovery"
)

// request is an API request that has been matched against the discovery document.
type request struct {
	method    *discovery.Method
	params    map[string]string // path parameters
	path      string            // relative to the API root
	query     url.Values
	version   string // the dated version of the API that the client selected, if any
	body      []byte
	admin     bool            // it was sent to AdminPath
	fail      *OperationError // injected error for its operation
	operation *operation      // the operation that it started or replayed
}

// answer is a response message.
type answer = proto.Message

// scope returns the location part of the path: zones/z, regions/r or global.
func (r *request) scope() string {
	switch {
	case r.params["zone"] != "" && r.method.Resource() != "zones":
		return "zones/" + r.params["zone"]
	case r.params["region"] != "" && r.method.Resource() != "regions":
		return "regions/" + r.params["region"]
	case strings.Contains(r.path, "/global/"):
		return "global"
	}
	return ""
}

// name returns the name of the request's resource. For an insert it comes from the body, and otherwise from the last
// path parameter other than the project.
func (r *request) name() string {
	if r.method.Verb() == "insert" {
		var named struct {
			Name string `json:"name"`
		}
		_ = json.Unmarshal(r.body, &named) // the discovery check reports invalid JSON
		return named.Name
	}
	path := strings.Split(r.method.Path, "/")
	for _, segment := range slices.Backward(path) {
		if key, ok := strings.CutPrefix(segment, "{"); ok {
			if key = strings.TrimSuffix(key, "}"); key != "project" {
				return r.params[key]
			}
		}
	}
	return ""
}

// target returns the string that Fault.Target is matched against, such as zones/z/disks/d.
func (r *request) target(name string) string {
	if r.method == nil {
		return r.path
	}
	return strings.TrimPrefix(ref{"", r.scope(), r.method.Resource(), name}.path(), "projects//")
}

// ref returns the reference to the request's resource.
func (s *Server) ref(r *request) ref {
	return ref{s.projectOf(r.method.Resource()), r.scope(), r.method.Resource(), r.name()}
}

// fingerprint identifies a request by everything except its request ID.
func (r *request) fingerprint() string {
	query := url.Values{}
	for k, v := range r.query {
		if k != "requestId" {
			query[k] = v
		}
	}
	return r.method.ID + " " + r.path + "?" + query.Encode() + " " + hash(r.body)
}

// decode reads the body into a message; unknown fields are errors.
func (r *request) decode(m proto.Message) error {
	if err := protojson.Unmarshal(r.body, m); err != nil {
		return badRequest("parseError", "Parse Error: %v", err)
	}
	return nil
}

// decoded returns m with the request's body. The method's handler reports an invalid body.
func decoded[M proto.Message](r *request, m M) M {
	_ = r.decode(m)
	return m
}

func hash(data []byte) string {
	sum := sha256.Sum256(data)
	return base64.StdEncoding.EncodeToString(sum[:8])
}
