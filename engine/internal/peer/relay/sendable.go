// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
)

// The error of a transport does not tell whether the server or the request has caused it. The relay therefore finds the faults of a
// request itself, so that they are neither retried nor held against a server.

// maxHeaderBytes limits the headers of a request. The rest is for those that the relay adds.
const maxHeaderBytes = multiplex.MaxHeadBytes - 4<<10

var (
	errLargeHeaders = fmt.Errorf("the headers of a relayed request may have at most %d bytes, including %d for each header. "+
		"Send fewer headers", maxHeaderBytes, multiplex.FieldOverhead)
	errMalformed = errors.New("the request cannot be relayed")
)

// checkSendable returns errLargeHeaders or errMalformed for a request that a transport would not deliver to any server.
func checkSendable(r *http.Request) error {
	target := r.URL.RequestURI()
	switch {
	case len(r.Method)+len(target)+headerBytes(r.Header) > maxHeaderBytes:
		return errLargeHeaders
	case !strings.HasPrefix(target, "/"):
		return fmt.Errorf("%w: its path does not start with a slash", errMalformed)
	case !multiplex.ValidHeader(r.Header):
		return fmt.Errorf("%w: a header has a character that HTTP does not allow", errMalformed)
	}
	return nil
}

// headerBytes returns the size of headers, with the overhead of each.
func headerBytes(h http.Header) (size int) {
	for name, values := range h {
		for _, value := range values {
			size += len(name) + len(value) + multiplex.FieldOverhead
		}
	}
	return size
}

// An upload is the part of a body that arrives from the caller during an attempt.
type upload struct {
	from    io.Reader
	stalled atomic.Bool // a read is waiting for the caller, or has failed
}

// Read implements io.Reader.
func (u *upload) Read(b []byte) (int, error) {
	u.stalled.Store(true)
	n, err := u.from.Read(b)
	u.stalled.Store(err != nil && !errors.Is(err, io.EOF))
	return n, err
}
