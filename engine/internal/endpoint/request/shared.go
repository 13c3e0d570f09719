// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package request

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/compress"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/accept"
)

// Format returns a JSON body as the request wants it, which is indented for ?pretty.
func Format(work *cpugate.Work, p *Params, body *memo.Body) (*memo.Body, error) {
	if !p.Pretty {
		return body, nil
	}
	if err := work.Spend(body.Len()); err != nil {
		return nil, err
	}
	var indented bytes.Buffer
	if err := json.Indent(&indented, body.Bytes(), "", "    "); err != nil {
		return nil, err
	}
	indented.WriteByte('\n')
	return memo.NewBody(bytes.Clone(indented.Bytes())), nil
}

// WriteShared is WriteBody for the body that has a cache key and a version. For ?pretty, it indents the body once.
func WriteShared(w http.ResponseWriter, r *http.Request, p *Params, cache *memo.Cache, key string, version uint64, body *memo.Body) error {
	if !p.Pretty {
		return WriteBody(w, r, body)
	}
	indented, err := memo.Get(r.Context(), cache, memo.Key("pretty", key), version, func(ctx context.Context, _ *memo.Body) (*memo.Body, int, error) {
		work := cpugate.Continue(ctx)
		defer work.Done()
		indented, err := Format(work, p, body)
		if err != nil {
			return nil, 0, err
		}
		return indented, indented.Size(), nil
	})
	if err != nil {
		return err
	}
	return WriteBody(w, r, indented)
}

// A Withholder is a ResponseWriter that does not send a response that its client already has.
type Withholder interface {
	// Withholds reports whether the response is discarded, given the memo.Digest of its whole body. The headers must be set.
	Withholds(digest uint64) bool
}

// WriteBody responds with a JSON body that other requests may share. It compresses the body even for a relayed request:
// the server compresses a shared body once, whereas the client node would do so for every response.
func WriteBody(w http.ResponseWriter, r *http.Request, body *memo.Body) (err error) {
	if watch, ok := w.(Withholder); ok && watch.Withholds(body.Digest()) {
		return nil
	}
	h, compressed := w.Header(), body.Len() > compress.MinBytes && accept.Gzip(r)
	if compressed {
		body, err = gzipped(w, r, body)
		if err != nil {
			return err
		}
	}
	if err := admission.Share(w, body, body.Len()); err != nil {
		return err
	}
	if compressed {
		h.Set("Content-Encoding", "gzip")
		h.Add("Vary", "Accept-Encoding")
	}
	if body.Len() > compress.MinBytes { // net/http sets it for smaller bodies. A relay retries only responses of known length.
		h["Content-Length"] = []string{strconv.Itoa(body.Len())}
	}
	h["Content-Type"] = JSONType
	admission.BeginSend(w, body.Len())
	defer admission.EndSend(w)
	// The buffer is charged only now, because thousands may have been waiting for their turns.
	if admission.Require(w, body.SendBytes()) == nil {
		_ = body.Send(w) // fails only if the client disconnected
	}
	return nil
}

// gzipped returns the compressed form of a body. The body itself is charged while it waits for that.
func gzipped(w http.ResponseWriter, r *http.Request, body *memo.Body) (*memo.Body, error) {
	if known := body.Gzipped(); known != nil {
		return known, nil
	}
	if err := admission.Share(w, body, body.Len()); err != nil {
		return nil, err
	}
	return body.Gzip(r.Context())
}
