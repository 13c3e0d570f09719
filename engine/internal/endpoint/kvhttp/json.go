// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strconv"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Reads are as frequent as writes, so the responses of /v1/kv are encoded by hand. A test checks that the output is
// identical to that of encoding/json for api.KVPair.

// Header values and bodies that all responses share. The slices must not be modified.
var (
	rawType, sandbox    = []string{"text/plain"}, []string{"sandbox"}
	jsonTrue, jsonFalse = []byte("true"), []byte("false")
)

// buffers pools response buffers of up to maxPooled bytes.
var buffers sync.Pool // of *[]byte

const maxPooled = 64 << 10

func buffer() *[]byte {
	if b, ok := buffers.Get().(*[]byte); ok {
		return b
	}
	return new([]byte)
}

// release returns b's memory to the pool through buf.
func release(buf *[]byte, b []byte) {
	if cap(b) <= maxPooled {
		*buf = b
		buffers.Put(buf)
	}
}

func writeRaw(w http.ResponseWriter, value []byte) {
	h := w.Header()
	h["Content-Length"] = []string{strconv.Itoa(len(value))}
	h["Content-Type"] = rawType
	// A value may contain a script, so browsers must only display it as text.
	h["X-Content-Type-Options"] = request.Nosniff
	h["Content-Security-Policy"] = sandbox
	_, _ = w.Write(value) // fails only if the client disconnected
}

// writeEntry responds with a JSON array of one entry.
func writeEntry(w http.ResponseWriter, e *kv.Entry, pretty bool) {
	admission.BeginSend(w, len(e.Value))
	defer admission.EndSend(w)
	write := func(b []byte) []byte {
		b = append(appendEntry(append(b[:0], '['), e), ']')
		request.WriteJSONBytes(w, b, pretty)
		return b
	}
	if len(e.Value) <= valueStep {
		buf := buffer()
		release(buf, write(*buf))
		return
	}
	buf := largeBuffer(base64.StdEncoding.EncodedLen(len(e.Value)))
	*buf = write(*buf)
	largeBuffers.Put(buf)
}

// largeBuffers pools the buffers for large values.
var largeBuffers sync.Pool // of *[]byte

// largeBuffer returns a buffer that is empty or has about the given size, because a response is charged for all of it.
func largeBuffer(size int) *[]byte {
	if b, ok := largeBuffers.Get().(*[]byte); ok && cap(*b) > size && cap(*b) <= size+size/4 {
		return b
	}
	return new([]byte)
}

func appendEntry(b []byte, e *kv.Entry) []byte {
	b = appendBeforeValue(b, e)
	if len(e.Value) == 0 {
		b = append(b, `null`...)
	} else {
		b = append(b, '"')
		b = base64.StdEncoding.AppendEncode(b, e.Value)
		b = append(b, '"')
	}
	return appendAfterValue(b, e)
}

func appendBeforeValue(b []byte, e *kv.Entry) []byte {
	b = append(b, `{"LockIndex":`...)
	b = strconv.AppendUint(b, e.LockIndex, 10)
	b = append(b, `,"Key":`...)
	b = appendJSONString(b, e.Key)
	b = append(b, `,"Flags":`...)
	b = strconv.AppendUint(b, e.Flags, 10)
	return append(b, `,"Value":`...)
}

func appendAfterValue(b []byte, e *kv.Entry) []byte {
	if e.Session != "" {
		b = appendJSONString(append(b, `,"Session":`...), e.Session)
	}
	b = append(b, `,"CreateIndex":`...)
	b = strconv.AppendUint(b, e.CreateIndex, 10)
	b = append(b, `,"ModifyIndex":`...)
	b = strconv.AppendUint(b, e.ModifyIndex, 10)
	return append(b, '}')
}

// appendDeletion appends the fields of an api.KVChange that a deletion sets.
func appendDeletion(b []byte, key string, prefix bool) []byte {
	b = append(appendJSONString(append(b, `{"Key":`...), key), `,"Deleted":true`...)
	if prefix {
		b = append(b, `,"Prefix":true`...)
	}
	return append(b, '}')
}

// unescaped has the bytes that stand for themselves in a JSON string.
var unescaped = func() (all [256]bool) {
	for c := ' '; c < 0x7f; c++ {
		all[c] = c != '"' && c != '\\' && c != '<' && c != '>' && c != '&'
	}
	return all
}()

// appendJSONString appends s as a JSON string. It falls back to encoding/json if s needs escaping.
func appendJSONString(b []byte, s string) []byte {
	for i := range len(s) {
		if !unescaped[s[i]] {
			quoted, err := json.Marshal(s)
			if err != nil { // a string always marshals
				panic(err)
			}
			return append(b, quoted...)
		}
	}
	b = append(b, '"')
	b = append(b, s...)
	return append(b, '"')
}
