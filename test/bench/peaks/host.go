// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/product"
)

var errNotFound = errors.New("404 Not Found")

// A host is one machine of the load. It sends requests to one node as Consul's Go client does: over
// HTTP/1.1 with gzip, and without retries, except that net/http repeats a read whose idle connection was closed.
type host struct {
	transport *http.Transport
	node      node
	token     string
}

// newHost returns a host with the load's token. Hosts with the same number share an address.
func (c *cluster) newHost(n node, number int) *host {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(number/250), byte(1+number%250))}}
	transport := &http.Transport{DialContext: dialer.DialContext, TLSClientConfig: c.tls}
	return &host{transport, n, c.appToken}
}

func (h *host) close() { h.transport.CloseIdleConnections() }

// send passes the body of a response with status 200 to read, and returns an error for any other. index is also valid with
// errNotFound.
func (h *host) send(ctx context.Context, method, path string, body []byte, read func(io.Reader) error) (index uint64, err error) {
	req, err := http.NewRequestWithContext(ctx, method, "https://"+net.JoinHostPort(h.node.IP, product.HTTPSPort)+path, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("X-Consul-Token", h.token)
	resp, err := h.transport.RoundTrip(req)
	if err != nil {
		return 0, fmt.Errorf("%s %s: %w", method, path, err)
	}
	defer resp.Body.Close()
	index, _ = strconv.ParseUint(resp.Header.Get("X-Consul-Index"), 10, 64) // writes have none
	switch resp.StatusCode {
	case http.StatusOK:
		err = read(resp.Body)
	case http.StatusNotFound:
		err = errNotFound
	default:
		text, _ := io.ReadAll(resp.Body) // the status is the error
		err = fmt.Errorf("%s: %.200s", resp.Status, bytes.TrimSpace(text))
	}
	if err != nil {
		return index, fmt.Errorf("%s %s: %w", method, path, err)
	}
	return index, nil
}

// call sends a body that is a byte slice unchanged, and any other as JSON. It decodes the response into out, unless that is nil.
func (h *host) call(ctx context.Context, method, path string, in, out any) (index uint64, err error) {
	body, raw := in.([]byte)
	if !raw && in != nil {
		if body, err = json.Marshal(in); err != nil {
			return 0, err
		}
	}
	return h.send(ctx, method, path, body, func(r io.Reader) error {
		text, err := io.ReadAll(r)
		if err != nil || out == nil {
			return err
		}
		return json.Unmarshal(text, out)
	})
}

// write sends a PUT whose response must be true.
func (h *host) write(ctx context.Context, path string, value []byte) error {
	var applied bool
	_, err := h.call(ctx, http.MethodPut, path, value, &applied)
	if err == nil && !applied {
		return fmt.Errorf("PUT %s returned false", path)
	}
	return err
}
