// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// As in Consul, a request body with an unknown field is refused: the client would believe that the field took effect. The
// types of the requests therefore also list the fields that Consul's clients send without expecting an effect.

// decodeStrictly decodes one JSON value, all of whose fields must be known.
func decodeStrictly(body []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return errors.New("there is more than one JSON value")
	}
	return nil
}

// exactRules reports whether the cluster refuses the requests that only earlier releases accepted.
func (h *handler) exactRules() bool {
	return h.backend.Settings().Settings[kv.SettingExactRules] == "true"
}

// decodeCompatibly is decodeStrictly for the requests of applications, which must keep working after an upgrade. Without
// exact rules it ignores unknown fields, as earlier releases did.
func (h *handler) decodeCompatibly(body []byte, v any) error {
	err := decodeStrictly(body, v)
	if err != nil && !h.exactRules() && json.Unmarshal(body, v) == nil {
		return nil
	}
	return err
}

// A validator is a request that can refuse its own content.
type validator interface{ validate() error }

// decodeRequest is decodeStrictly with Consul's response to an error. It also calls a validator.
func decodeRequest(body []byte, v any) error {
	if err := decodeStrictly(body, v); err != nil {
		return badRequest("Request decode failed: %v", err)
	}
	if request, ok := v.(validator); ok {
		return request.validate()
	}
	return nil
}

func readJSON(w http.ResponseWriter, r *http.Request, v any) error {
	body, err := readBody(w, r, maxRegistration)
	if err != nil {
		return err
	}
	return decodeRequest(body, v)
}

// readOptional is readJSON for a body that may be empty.
func readOptional(w http.ResponseWriter, r *http.Request, v any) error {
	body, err := readBody(w, r, maxRegistration)
	if err != nil || len(body) == 0 {
		return err
	}
	return decodeRequest(body, v)
}

func isDefault(name string) bool { return cmp.Or(name, "default") == "default" }

// inScope has the fields with which Consul's clients place an entry.
type inScope struct{ Partition, Namespace, PeerName string }

func (s inScope) validate() error {
	if !isDefault(s.Namespace) || s.PeerName != "" {
		return unsupported("namespaces and peers (Namespace, PeerName)", "use Partition")
	}
	return nil
}

// clusterWide has the fields with which Consul's clients place an ACL object.
type clusterWide struct{ Partition, Namespace, AuthMethodNamespace string }

func (s clusterWide) validate() error {
	if !isDefault(s.Partition) || !isDefault(s.Namespace) || !isDefault(s.AuthMethodNamespace) {
		return badRequest("ACLs apply to the whole cluster: omit Partition and Namespace")
	}
	return nil
}

// writeRequest has the fields of Consul's internal requests that its HTTP API accepts. Only the token of the HTTP
// request is used.
type writeRequest struct {
	Token        string
	WriteRequest struct{ Token string }
}
