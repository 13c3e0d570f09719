// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/compress"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/importer"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Header values that all responses share. The slices must not be modified. They are assigned directly under canonical
// keys, which avoids the cost of Header.Set.
var (
	jsonType  = []string{"application/json"}
	textType  = []string{"text/plain; charset=utf-8"}
	rawType   = []string{"text/plain"}
	nosniff   = []string{"nosniff"}
	sandbox   = []string{"sandbox"}
	yes       = []string{"true"}
	no        = []string{"false"}
	zero      = []string{"0"}
	backendBQ = []string{"blocking-query"}

	effective = [...][]string{Default: {"leader"}, Consistent: {"consistent"}, Stale: {"stale"}}

	jsonTrue  = []byte("true")
	jsonFalse = []byte("false")
)

// statusError is an error with the HTTP status that a handler chose.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return e.text }

func badRequest(format string, args ...any) error {
	return &statusError{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

// fail writes an error response as Consul does: in plain text, not JSON.
func fail(w http.ResponseWriter, status int, text string) {
	h := w.Header()
	h["Content-Type"] = textType
	h["X-Content-Type-Options"] = nosniff
	if status == http.StatusTooManyRequests {
		h.Set("Retry-After", "1")
	}
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text)) // fails only if the client disconnected
}

// refuse is like failErr, but also records permission denials in the audit log.
func (h *handler) refuse(w http.ResponseWriter, r *http.Request, err error) {
	if deniedStatus(err) != 0 {
		h.audit.denied(r, err)
	}
	h.failErr(w, err)
}

// failErr writes the response for an error, with a status that depends on its class.
func (h *handler) failErr(w http.ResponseWriter, err error) {
	var se *statusError
	var limited *admission.Refusal
	switch {
	case deniedStatus(err) != 0:
		fail(w, deniedStatus(err), err.Error())
	case errors.As(err, &se):
		fail(w, se.status, se.text)
	case errors.As(err, &limited):
		limited.Respond(w)
	case errors.Is(err, admission.ErrQuota):
		fail(w, http.StatusInsufficientStorage, err.Error())
	case errors.Is(err, ErrNotReady):
		w.Header()[NotReadyHeader] = yes
		if errors.Is(err, contract.ErrSetupPending) {
			w.Header()[api.SetupHeader] = yes
		}
		if errors.Is(err, importer.ErrPending) {
			w.Header()[migrateproto.Header] = yes
		}
		fail(w, http.StatusServiceUnavailable, err.Error())
	case errors.Is(err, ErrNoLeader):
		fail(w, http.StatusInternalServerError, ErrNoLeader.Error()) // clients compare the text
	case errors.Is(err, ErrNoPartition):
		fail(w, http.StatusNotFound, err.Error())
	case errors.Is(err, ErrRefused):
		fail(w, http.StatusConflict, err.Error())
	case errors.Is(err, kv.ErrInvalid), errors.Is(err, ErrBadArchive):
		fail(w, http.StatusBadRequest, err.Error())
	case errors.Is(err, ErrStopping), errors.Is(err, context.Canceled):
		// Either the client has disconnected and never sees the 503, or the node is stopping and the client should try
		// another node.
		fail(w, http.StatusServiceUnavailable, err.Error())
	default:
		h.log.Debug("a request failed", "error", err)
		fail(w, http.StatusInternalServerError, err.Error())
	}
}

// writeMeta sets the X-Consul headers of a read.
func writeMeta(h http.Header, index uint64, m Meta, c Consistency) {
	h["X-Consul-Index"] = []string{strconv.FormatUint(max(index, 1), 10)}
	if m.KnownLeader {
		h["X-Consul-Knownleader"] = yes
	} else {
		h["X-Consul-Knownleader"] = no
	}
	if ms := m.LastContact.Milliseconds(); ms <= 0 {
		h["X-Consul-Lastcontact"] = zero
	} else {
		h["X-Consul-Lastcontact"] = []string{strconv.FormatInt(ms, 10)}
	}
	h["X-Consul-Effective-Consistency"] = effective[c]
	h["X-Consul-Query-Backend"] = backendBQ
}

// resultError returns the error for a command that the state machine rejected, or nil.
func resultError(r kv.Result) error {
	switch r.Code {
	case kv.CodeOK:
		return nil
	case kv.CodeUnknownSetting, kv.CodeBadValue:
		return &statusError{http.StatusBadRequest, r.Message}
	}
	return &statusError{http.StatusInternalServerError, strings.TrimSpace(r.Message)}
}

// compresses reports whether the response to a request may be compressed. A client node does that for the requests that
// it relays.
func compresses(r *http.Request) bool {
	return r.Method == http.MethodGet && compress.Accepted(r) && originOf(r.Context()) == nil && strings.HasPrefix(r.URL.Path, "/v1/") && !Brief(r)
}
