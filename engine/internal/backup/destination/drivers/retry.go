// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drivers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// attempts is the maximum number of times that a request is sent.
const attempts = 5

// transientError marks an error as retryable.
type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

func isTransient(err error) bool {
	_, ok := errors.AsType[transientError](err)
	return ok
}

// transientStatus reports whether S3 and Cloud Storage ask clients to retry after an HTTP status.
func transientStatus(status int) bool {
	return status == http.StatusRequestTimeout || status == http.StatusTooManyRequests || status >= 500 && status != http.StatusNotImplemented
}

// withRetries calls f until it succeeds, fails permanently, or has used all attempts.
func withRetries(ctx context.Context, f func() error) error {
	for n := 1; ; n++ {
		if err := f(); !isTransient(err) || n == attempts || !backOff(ctx, n) {
			return err
		}
	}
}

// backOff waits after the nth failure: 1, 2, 4 … seconds, and up to one more at random. It returns false if ctx is canceled.
func backOff(ctx context.Context, n int) bool {
	return retry.Sleep(ctx, time.Second<<(n-1)+rand.N(time.Second))
}

// readObject is Store.Read for a bucket. open starts a download at an offset, with its own retries. A download that breaks
// resumes where it stopped. An object that is replaced in between fails the archive's checksum.
func readObject(ctx context.Context, open func(offset int64) (io.ReadCloser, error), take func(io.Reader) error) error {
	body, err := open(0)
	if err != nil {
		return err
	}
	d := &download{open: open, backOff: func(n int) bool { return backOff(ctx, n) }, body: body}
	defer func() { _ = d.body.Close() }() // it was only read
	return take(d)
}

type download struct {
	open    func(offset int64) (io.ReadCloser, error)
	backOff func(n int) bool
	body    io.ReadCloser
	offset  int64
	stalls  int   // failures since the last progress
	err     error // sticky
}

func (d *download) Read(b []byte) (int, error) {
	for d.err == nil {
		n, err := d.body.Read(b)
		if n > 0 {
			d.offset, d.stalls = d.offset+int64(n), 0
		}
		if err == nil || err == io.EOF { //nolint:errorlint // only io.EOF itself is the end
			return n, err
		}
		if d.err = d.resume(err); n > 0 {
			return n, nil
		}
	}
	return 0, d.err
}

// resume reopens the download. Its error does not wrap the cause, which may be io.EOF and look like the end of the file.
func (d *download) resume(cause error) error {
	if d.stalls++; d.stalls < attempts && d.backOff(d.stalls) {
		body, err := d.open(d.offset)
		if err == nil {
			_ = d.body.Close() // it is broken
			d.body = body
			return nil
		}
		cause = err
	}
	return transientError{fmt.Errorf("the download stopped after %d bytes: %s", d.offset, cause.Error())}
}

// errNoRange means that a server ignored a Range header.
var errNoRange = errors.New("the server cannot resume it")
