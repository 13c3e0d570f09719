// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"time"
)

var (
	// errWrong means that a request succeeded, but that its response does not match the data.
	errWrong = errors.New("wrong response")
	// errNotFound means that the response has status 404.
	errNotFound = errors.New("404 Not Found")
	// errConflict means that the response has status 409: an operation of a transaction failed.
	errConflict = errors.New("409 Conflict")
)

func wrongf(format string, args ...any) error {
	return fmt.Errorf("%w: %s", errWrong, fmt.Sprintf(format, args...))
}

// A caller sends HTTP requests to one node, with one token.
type caller struct {
	client *http.Client
	node   *node
	token  string
	gzip   bool
}

func (b *testbed) app(n *node) caller  { return caller{b.http, n, b.appToken, b.gzip} }
func (b *testbed) root(n *node) caller { return caller{b.http, n, b.rootToken, false} }

// A response has status 200.
type response struct {
	body     []byte // as received; valid only until the function that received the response returns
	gzipped  bool
	index    uint64
	received time.Time
}

var buffers = sync.Pool{New: func() any { return new(bytes.Buffer) }}

// send passes a response with status 200 to read, and returns an error for any other.
func (c caller) send(ctx context.Context, method, path string, body []byte, read func(response) error) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("%s %s at %s: %w", method, path, c.node.name, err)
		}
	}()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+net.JoinHostPort(c.node.ip, httpPort)+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("X-Consul-Token", c.token)
	if c.gzip {
		req.Header.Set("Accept-Encoding", "gzip")
	}
	resp, err := c.client.Do(req)
	if err != nil {
		return errors.Unwrap(err) // without the URL
	}
	defer resp.Body.Close()
	buffer, _ := buffers.Get().(*bytes.Buffer)
	defer buffers.Put(buffer)
	buffer.Reset()
	if _, err := buffer.ReadFrom(resp.Body); err != nil {
		return err
	}
	r := response{body: buffer.Bytes(), gzipped: resp.Header.Get("Content-Encoding") == "gzip", received: time.Now()}
	r.index, _ = strconv.ParseUint(resp.Header.Get("X-Consul-Index"), 10, 64) // writes have none
	switch resp.StatusCode {
	case http.StatusOK:
		return read(r)
	case http.StatusNotFound:
		return errNotFound
	}
	text, _ := r.text() // the status is the error
	failure := errConflict
	if resp.StatusCode != http.StatusConflict {
		failure = errors.New(resp.Status)
	}
	return fmt.Errorf("%w: %.200s", failure, bytes.TrimSpace(text))
}

// get decodes the response into out, unless that is nil.
func (c caller) get(ctx context.Context, path string, out any) error {
	return c.send(ctx, http.MethodGet, path, nil, func(r response) error { return r.decode(out) })
}

// put sends a PUT request. A body that is a byte slice is sent unchanged, and any other body except nil is encoded as JSON.
func (c caller) put(ctx context.Context, path string, in, out any) (err error) {
	body, raw := in.([]byte)
	if !raw && in != nil {
		if body, err = json.Marshal(in); err != nil {
			return err
		}
	}
	return c.send(ctx, http.MethodPut, path, body, func(r response) error { return r.decode(out) })
}

// write sends a request whose response must be true.
func (c caller) write(ctx context.Context, path string, in any) error {
	var applied bool
	err := c.put(ctx, path, in, &applied)
	if err == nil && !applied {
		err = wrongf("PUT %s at %s returned false", path, c.node.name)
	}
	return err
}

func (r response) text() ([]byte, error) {
	if !r.gzipped {
		return r.body, nil
	}
	reader, err := gzip.NewReader(bytes.NewReader(r.body))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(reader)
}

func (r response) decode(out any) error {
	if out == nil {
		return nil
	}
	text, err := r.text()
	if err == nil {
		err = json.Unmarshal(text, out)
	}
	if err != nil {
		return wrongf("%v", err)
	}
	return nil
}

// A parser verifies a response, and reduces it to a number that identifies the state that it shows.
type parser func(response) (int, error)

// newParser returns a parser that decodes each distinct body once. The load shares its CPUs with the nodes, and decoding
// a large response for each of its watchers would cost more than the nodes spend on sending it.
func newParser[T any](reduce func(T) (int, error)) parser {
	var results sync.Map // from the hash of a body to a function that returns its result
	seed := maphash.MakeSeed()
	return func(r response) (int, error) {
		stored, _ := results.LoadOrStore(maphash.Bytes(seed, r.body), sync.OnceValues(func() (int, error) {
			var decoded T
			if err := r.decode(&decoded); err != nil {
				return 0, err
			}
			return reduce(decoded)
		}))
		result, _ := stored.(func() (int, error))
		return result()
	}
}

// expect sends a read whose response must reduce to want.
func (c caller) expect(ctx context.Context, path string, parse parser, want int) error {
	return c.send(ctx, http.MethodGet, path, nil, func(r response) error {
		got, err := parse(r)
		if err == nil && got != want {
			err = wrongf("got %d, want %d", got, want)
		}
		return err
	})
}
