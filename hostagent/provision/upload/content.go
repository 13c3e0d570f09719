// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package upload

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
)

const bufferSize = 256 << 10

// A copier copies the contents of many files through one buffer. It is not safe for concurrent use.
type copier []byte

func newCopier() copier { return make(copier, bufferSize) }

// copy copies exactly size bytes, or fails with io.ErrUnexpectedEOF if r has fewer.
func (c copier) copy(ctx context.Context, w io.Writer, r io.Reader, size int64) error {
	for size > 0 {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		n, err := io.ReadFull(r, c[:min(size, int64(len(c)))])
		if errors.Is(err, io.EOF) {
			return io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
		if _, err := w.Write(c[:n]); err != nil {
			return err
		}
		size -= int64(n)
	}
	return nil
}

// sum is like copy, and returns the SHA-256 of the bytes.
func (c copier) sum(ctx context.Context, w io.Writer, r io.Reader, size int64) (string, error) {
	h := sha256.New()
	if err := c.copy(ctx, io.MultiWriter(w, h), r, size); err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}
