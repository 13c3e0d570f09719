// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package request

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// Header values that all responses share. The slices must not be modified. They are assigned directly under canonical
// keys, which avoids the cost of Header.Set.
var (
	JSONType  = []string{"application/json"}
	TextType  = []string{"text/plain; charset=utf-8"}
	Nosniff   = []string{"nosniff"}
	Yes       = []string{"true"}
	no        = []string{"false"}
	zero      = []string{"0"}
	backendBQ = []string{"blocking-query"}

	ConsistencyNames = [...][]string{contract.Default: {"leader"}, contract.Consistent: {"consistent"}, contract.Stale: {"stale"}}
)

// statusError is an error with the HTTP status that a handler chose.
type statusError struct {
	status int
	text   string
	// refusal, unless it is nil, names the limit in the log and the status.
	refusal *budget.Refusal
}

func (e *statusError) Error() string { return e.text }

// Error returns an error that WriteError sends with the given status.
func Error(status int, text string) error { return &statusError{status: status, text: text} }

// Limited returns an error with status 429 for a fixed limit of a route. why and next must name neither a client nor a key.
func Limited(limit budget.Limit, why, next string) error {
	return &statusError{
		status: http.StatusTooManyRequests, text: why + ": " + next,
		refusal: &budget.Refusal{Limit: limit, Severity: budget.Policy, Why: why, Next: strings.ToUpper(next[:1]) + next[1:]},
	}
}

// BadRequest returns an error with status 400.
func BadRequest(format string, args ...any) error {
	return Error(http.StatusBadRequest, fmt.Sprintf(format, args...))
}

// Fail writes an error response as Consul does: in plain text, not JSON.
func Fail(w http.ResponseWriter, status int, text string) {
	h := w.Header()
	h["Content-Type"] = TextType
	h["X-Content-Type-Options"] = Nosniff
	if status == http.StatusTooManyRequests {
		h.Set("Retry-After", "1")
	}
	w.WriteHeader(status)
	_, _ = w.Write([]byte(text)) // fails only if the client disconnected
}

var busy = &budget.Refusal{
	Limit: "leader_queue", Why: "the queue of requests for the leader was full",
	Next: "Send fewer concurrent writes and consistent transactions, and check the leader's disks",
}

// WriteError writes the response for an error, with a status that depends on its class.
func (n *Node) WriteError(w http.ResponseWriter, err error) {
	var se *statusError
	var limited *budget.Refusal
	switch {
	case Denied(err):
		Fail(w, http.StatusForbidden, err.Error())
	case errors.As(err, &se):
		if se.refusal != nil {
			admission.Record(w, se.refusal)
		}
		Fail(w, se.status, se.text)
	case errors.As(err, &limited):
		limited.Respond(w)
	case errors.Is(err, admission.ErrQuota):
		Fail(w, http.StatusInsufficientStorage, err.Error())
	case errors.Is(err, contract.ErrNotReady):
		w.Header()[api.NotReadyHeader] = Yes
		if errors.Is(err, contract.ErrSetupPending) {
			w.Header()[api.SetupHeader] = Yes
		}
		if errors.Is(err, contract.ErrMigrationPending) {
			w.Header()[migrateproto.Header] = Yes
		}
		Fail(w, http.StatusServiceUnavailable, err.Error())
	case errors.Is(err, contract.ErrNoLeader):
		Fail(w, http.StatusInternalServerError, contract.ErrNoLeader.Error()) // clients compare the text
	case errors.Is(err, contract.ErrNoPartition), errors.Is(err, contract.ErrNoBackup):
		Fail(w, http.StatusNotFound, err.Error())
	case errors.Is(err, contract.ErrRefused):
		Fail(w, http.StatusConflict, err.Error())
	case errors.Is(err, kv.ErrInvalid), errors.Is(err, contract.ErrBadArchive):
		Fail(w, http.StatusBadRequest, err.Error())
	case errors.Is(err, contract.ErrStopping), errors.Is(err, context.Canceled):
		// Either the client has disconnected and never sees the 503, or the node is stopping and the client should try
		// another node.
		Fail(w, http.StatusServiceUnavailable, err.Error())
	case errors.Is(err, contract.ErrBusy):
		admission.Record(w, busy)
		Fail(w, http.StatusInternalServerError, err.Error())
	default:
		n.Log.Debug("a request failed", "error", err)
		Fail(w, http.StatusInternalServerError, err.Error())
	}
}

// Denied reports whether an error is an ACL denial or an unknown token.
func Denied(err error) bool { return errors.Is(err, acl.ErrDenied) || errors.Is(err, acl.ErrUnknown) }

// NotFound reports whether an error from Error has status 404.
func NotFound(err error) bool {
	status, ok := errors.AsType[*statusError](err)
	return ok && status.status == http.StatusNotFound
}

// WriteMeta sets the X-Consul headers of a read.
func WriteMeta(h http.Header, index uint64, m contract.Meta, c contract.Consistency) {
	h["X-Consul-Index"] = []string{strconv.FormatUint(max(index, 1), 10)}
	if m.KnownLeader {
		h["X-Consul-Knownleader"] = Yes
	} else {
		h["X-Consul-Knownleader"] = no
	}
	if ms := m.LastContact.Milliseconds(); ms <= 0 {
		h["X-Consul-Lastcontact"] = zero
	} else {
		h["X-Consul-Lastcontact"] = []string{strconv.FormatInt(ms, 10)}
	}
	h["X-Consul-Effective-Consistency"] = ConsistencyNames[c]
	h["X-Consul-Query-Backend"] = backendBQ
}

// ResultError returns err, or else the error for a command that the state machine rejected.
func ResultError(r kv.Result, err error) error {
	switch {
	case err != nil, r.Code == kv.CodeOK:
		return err
	case r.Code == kv.CodeUnknownSetting, r.Code == kv.CodeBadValue:
		return Error(http.StatusBadRequest, r.Message)
	}
	return Error(http.StatusInternalServerError, strings.TrimSpace(r.Message))
}

// Unsupported returns an error with status 501 for a feature of Consul that Holdfast lacks.
func Unsupported(what, instead string) error {
	return Error(http.StatusNotImplemented, what+" are not supported by Holdfast: "+instead)
}

// Failed returns a client error with status 500. Consul uses that status for these errors, and clients compare the
// text.
func Failed(text string) error { return Error(http.StatusInternalServerError, text) }

// ErrChanged means that an object was modified between a read and the write that depends on it.
var ErrChanged = Error(http.StatusConflict, "it was modified concurrently: read it again and retry the change")

// WriteJSON responds with v, encoded by encoding/json. Hot paths encode by hand instead.
func WriteJSON(w http.ResponseWriter, v any, pretty bool) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	WriteJSONBytes(w, b, pretty)
	return nil
}

// WriteJSONBytes responds with b, which must be valid JSON.
func WriteJSONBytes(w http.ResponseWriter, b []byte, pretty bool) {
	out := b
	if pretty {
		var indented bytes.Buffer
		if err := json.Indent(&indented, b, "", "    "); err == nil { // b was just encoded, so it is valid
			indented.WriteByte('\n')
			out = indented.Bytes()
		}
	}
	if watch, ok := w.(Withholder); ok && watch.Withholds(memo.Digest(out)) {
		return
	}
	h := w.Header()
	h["Content-Type"] = JSONType
	if len(out) > 2048 { // net/http sets Content-Length for smaller bodies
		h["Content-Length"] = []string{strconv.Itoa(len(out))}
	}
	_, _ = w.Write(out) // fails only if the client disconnected
}

// A Handler serves one route. If it returns an error, it must not have written a response.
type Handler func(http.ResponseWriter, *http.Request, *Params) error

// Methods is a comma-separated list of HTTP methods, as in the Allow header.
type Methods string

// Allow reports whether the request's method is in the list. If not, it responds: with 405, or to OPTIONS with 200.
func (m Methods) Allow(w http.ResponseWriter, r *http.Request) bool {
	for method := range strings.SplitSeq(string(m), ",") {
		if method == r.Method {
			return true
		}
	}
	w.Header().Set("Allow", "OPTIONS,"+string(m))
	if r.Method != http.MethodOptions {
		Fail(w, http.StatusMethodNotAllowed, fmt.Sprintf("method %s not allowed", r.Method))
	}
	return false
}
