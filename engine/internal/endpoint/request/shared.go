// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package request

import (
	"bytes"
	"encoding/json"
	"net/http"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/compress"
)

// Format returns a JSON body as the request wants it, which is indented for ?pretty.
func Format(p *Params, body *memo.Body) (*memo.Body, error) {
	if !p.Pretty {
		return body, nil
	}
	var indented bytes.Buffer
	if err := json.Indent(&indented, body.Bytes(), "", "    "); err != nil {
		return nil, err
	}
	indented.WriteByte('\n')
	return memo.NewBody(bytes.Clone(indented.Bytes())), nil
}

// A Withholder is a ResponseWriter that does not send a response that its client already has.
type Withholder interface {
	// Withholds reports whether the response is discarded, given the memo.Digest of its whole body. The headers must be set.
	Withholds(digest uint64) bool
}

// WriteBody responds with a JSON body that other requests may share. It compresses the body even for a relayed request:
// the server compresses a shared body once, whereas the client node would do so for every response.
func WriteBody(w http.ResponseWriter, r *http.Request, cache *memo.Cache, body *memo.Body) (err error) {
	if watch, ok := w.(Withholder); ok && watch.Withholds(body.Digest()) {
		return nil
	}
	h, compressed := w.Header(), body.Len() > compress.MinBytes && compress.Accepted(r)
	if compressed {
		if body, err = cache.Gzip(r.Context(), body); err != nil {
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
	_ = cache.Send(bodyWriter{w, body.SendBytes()}, body) // fails only if the client disconnected or was refused
	return nil
}

// A bodyWriter charges the buffer of a shared body only when it is that body's turn: thousands may be waiting for theirs.
type bodyWriter struct {
	w      http.ResponseWriter
	buffer int
}

// Write implements io.Writer.
func (b bodyWriter) Write(p []byte) (int, error) {
	if err := admission.Require(b.w, b.buffer); err != nil {
		return 0, err
	}
	return b.w.Write(p)
}
