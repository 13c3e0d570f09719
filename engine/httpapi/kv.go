// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// kv serves /v1/kv/<key>.
func (h *handler) kv(w http.ResponseWriter, r *http.Request, key string) {
	var err error
	p := params{partition: "default"}
	if r.URL.RawQuery != "" {
		p, err = h.params(r.URL.RawQuery)
	}
	switch {
	case err != nil:
	case r.Method == http.MethodPut:
		err = h.put(w, r, key, &p)
	case r.Method == http.MethodDelete:
		err = h.delete(w, r, key, &p)
	case p.keys:
		err = h.list(w, r, kv.Query{Kind: kv.QueryKeys, Key: key, Separator: p.separator}, &p)
	case p.recurse:
		err = h.list(w, r, kv.Query{Kind: kv.QueryList, Key: key}, &p)
	default:
		err = h.get(w, r, key, &p)
	}
	if err != nil {
		h.refuse(w, r, err)
	}
}

func (h *handler) get(w http.ResponseWriter, r *http.Request, key string, p *params) error {
	if key == "" {
		return errMissingKey
	}
	a, err := h.read(w, r, kv.Query{Kind: kv.QueryGet, Key: key}, p)
	if err != nil {
		return err
	}
	if len(a.Entries) == 0 {
		w.WriteHeader(http.StatusNotFound)
		return nil
	}
	if p.raw {
		writeRaw(w, a.Entries[0].Value)
		return nil
	}
	writeEntry(w, &a.Entries[0], p.pretty)
	return nil
}

// read executes q, as a blocking query if requested, and sets the response headers.
func (h *handler) read(w http.ResponseWriter, r *http.Request, q kv.Query, p *params) (kv.Answer, error) {
	wait, err := h.newBlockingQuery(w, p, q)
	if err != nil {
		return kv.Answer{}, err
	}
	for c := p.consistency(); ; {
		a, m, err := h.data.Read(r.Context(), p.partition, q, c)
		if err == nil && c == Stale && p.maxStale > 0 && m.LastContact > p.maxStale {
			c = Default // too stale for this client: read from the leader
			continue
		}
		if err != nil {
			return kv.Answer{}, err
		}
		if wait.ready(a.Index) {
			writeMeta(w.Header(), a.Index, m, c)
			return a, nil
		}
		if err := wait.wait(r.Context()); err != nil {
			return kv.Answer{}, err
		}
	}
}

var errMissingKey = &statusError{http.StatusBadRequest, "Missing key name"}

func (h *handler) put(w http.ResponseWriter, r *http.Request, key string, p *params) error {
	if key == "" {
		return errMissingKey
	}
	cmd := kv.Command{Op: kv.OpPut, Key: key}
	if p.hasAcquire && p.hasRelease || p.hasCAS && (p.hasAcquire || p.hasRelease) {
		return badRequest("Conflicting flags: %v\n", encodeQuery(r.URL))
	}
	var err error
	if p.hasFlags {
		if cmd.Flags, err = number("flags", p.flags); err != nil {
			return err
		}
	}
	if p.hasCAS {
		cmd.Op = kv.OpCAS
		if cmd.Index, err = number("cas", p.cas); err != nil {
			return err
		}
	}
	if p.hasAcquire || p.hasRelease {
		if cmd.Op, cmd.Session = kv.OpLock, p.session; p.hasRelease {
			cmd.Op = kv.OpUnlock
		}
		if p.session == "" {
			return &statusError{http.StatusInternalServerError, "missing session"}
		}
	}
	if len(key) > kv.MaxKeyBytes { // reject the key before reading the body
		return cmd.Validate()
	}
	if cmd.Value, err = readBody(w, r, kv.MaxValueBytes); err != nil {
		return err
	}
	return h.apply(w, r, p, cmd)
}

func (h *handler) delete(w http.ResponseWriter, r *http.Request, key string, p *params) error {
	if p.recurse && p.hasCAS {
		return badRequest("Conflicting flags: %v\n", encodeQuery(r.URL))
	}
	cmd := kv.Command{Op: kv.OpDelete, Key: key}
	switch {
	case p.recurse:
		cmd.Op = kv.OpDeleteTree
	case key == "":
		return errMissingKey
	case p.hasCAS:
		var err error
		cmd.Op = kv.OpDeleteCAS
		if cmd.Index, err = number("cas", p.cas); err != nil {
			return err
		}
	}
	return h.apply(w, r, p, cmd)
}

func (h *handler) apply(w http.ResponseWriter, r *http.Request, p *params, cmd kv.Command) error {
	if err := cmd.Validate(); err != nil {
		return err
	}
	res, err := h.data.Apply(r.Context(), p.partition, cmd)
	if err == nil {
		err = resultError(res)
	}
	if err != nil {
		return err
	}
	w.Header()["Content-Type"] = jsonType
	out := jsonTrue
	if !res.OK {
		out = jsonFalse
	}
	if p.pretty {
		out = append(out[:len(out):len(out)], '\n')
	}
	_, _ = w.Write(out) // fails only if the client disconnected
	return nil
}

func number(name, value string) (uint64, error) {
	n, err := strconv.ParseUint(value, 10, 64)
	if err != nil {
		return 0, badRequest("?%s=%s is not a 64-bit integer: %v", name, value, errors.Unwrap(err))
	}
	return n, nil
}

// encodeQuery formats the query string as Consul does in error messages.
func encodeQuery(u *url.URL) string { return u.Query().Encode() }

// readBody reads a request body of at most limit bytes. If the request has a Content-Length, it allocates a buffer of
// exactly that size.
func readBody(w http.ResponseWriter, r *http.Request, limit int64) ([]byte, error) {
	n := r.ContentLength
	if n > limit {
		return nil, tooLarge(n, limit)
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
			return nil, tooLarge(int64(len(b)), limit)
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
	return &statusError{status, text}
}

func tooLarge(n, limit int64) error {
	return &statusError{http.StatusRequestEntityTooLarge,
		fmt.Sprintf("Request body(%d bytes) too large, max size: %d bytes. Split the value over several keys.", n, limit)}
}
