// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package request

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// MaxRegistration bounds the body of a registration, and of any other request that ReadJSON reads.
const MaxRegistration = 512 << 10

// ReadBody reads a request body of at most limit bytes. If the request has a Content-Length, it allocates a buffer of
// exactly that size.
func ReadBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	return readBody(w, r, limit, "")
}

// ReadValue is ReadBody for the value of a key.
func ReadValue(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	return readBody(w, r, limit, " Split the value over several keys.")
}

// readBody appends advice to the error for a body that is too large.
func readBody(w http.ResponseWriter, r *http.Request, limit int64, advice string) ([]byte, error) {
	n := r.ContentLength
	if n > limit {
		return nil, tooLarge(n, limit, advice)
	}
	if n == 0 {
		return nil, nil
	}
	if n < 0 {
		b, err := io.ReadAll(io.LimitReader(r.Body, limit+1))
		if err != nil {
			return nil, bodyError(w, err)
		}
		if int64(len(b)) > limit {
			return nil, tooLarge(int64(len(b)), limit, advice)
		}
		return b, nil
	}
	b := make([]byte, n)
	if _, err := io.ReadFull(r.Body, b); err != nil {
		return nil, bodyError(w, err)
	}
	return b, nil
}

func bodyError(w http.ResponseWriter, err error) error {
	w.Header().Set("Connection", "close") // the rest of the body must not be read as a request
	status, text := admission.BodyError(err)
	return Error(status, text)
}

func tooLarge(n, limit int64, advice string) error {
	return Error(http.StatusRequestEntityTooLarge,
		fmt.Sprintf("Request body(%d bytes) too large, max size: %d bytes.%s", n, limit, advice))
}

// DecodeStrictly decodes one JSON value, all of whose fields must be known. As in Consul, an unknown field is refused
// because the client would believe that it took effect. The types of the requests therefore also list the fields that
// Consul's clients send without expecting an effect.
func DecodeStrictly(body []byte, v any) error {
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

// A validator is a request that can refuse its own content.
type validator interface{ CheckRequest() error }

// DecodeRequest is DecodeStrictly with Consul's response to an error. It also calls a validator.
func DecodeRequest(body []byte, v any) error {
	if err := DecodeStrictly(body, v); err != nil {
		return BadRequest("Request decode failed: %v", err)
	}
	if request, ok := v.(validator); ok {
		return request.CheckRequest()
	}
	return nil
}

// ReadJSON reads a request body and decodes it with DecodeRequest.
func ReadJSON(w http.ResponseWriter, r *http.Request, v any) error {
	body, err := ReadBody(w, r, MaxRegistration)
	if err != nil {
		return err
	}
	return cpugate.Decode(r.Context(), len(body), func() error { return DecodeRequest(body, v) })
}

// ReadOptional is ReadJSON for a body that may be empty.
func ReadOptional(w http.ResponseWriter, r *http.Request, v any) error {
	body, err := ReadBody(w, r, MaxRegistration)
	if err != nil || len(body) == 0 {
		return err
	}
	return cpugate.Decode(r.Context(), len(body), func() error { return DecodeRequest(body, v) })
}

// IsDefault reports whether the name of a partition or namespace selects the default one.
func IsDefault(name string) bool { return cmp.Or(name, "default") == "default" }

// Scope has the fields with which Consul's clients select the partition, namespace and peer of an entry.
type Scope struct{ Partition, Namespace, PeerName string }

// CheckRequest refuses namespaces and peers.
func (s Scope) CheckRequest() error {
	if !IsDefault(s.Namespace) || s.PeerName != "" {
		return Unsupported("namespaces and peers (Namespace, PeerName)", "use Partition")
	}
	return nil
}

// IgnoredTokens has the fields of Consul's internal requests that its HTTP API accepts. Only the token of the HTTP
// request is used.
type IgnoredTokens struct {
	Token        string
	WriteRequest struct{ Token string }
}
