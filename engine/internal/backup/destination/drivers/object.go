// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drivers

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
)

// cleanupTimeout is the timeout for removing a failed upload.
const cleanupTimeout = 10 * time.Second

// credentialsTimeout is the timeout for obtaining credentials. Outside a cloud, the metadata service never responds.
const credentialsTimeout = 10 * time.Second

// errNoCredentials returns the error for a destination that has neither configured nor default credentials.
func errNoCredentials(kind string, err error) error {
	return fmt.Errorf("this machine has no credentials for %s://, and backup.credentials_file is not set: %w", kind, err)
}

// writeObject implements destination.Store.Write for a store in which an object becomes visible only when put returns. put must
// read until EOF or an error.
func writeObject(ctx context.Context, s destination.Store, name string, fill func(io.Writer) error, check func(io.Reader) error, put func(context.Context, io.Reader) error) error {
	r, w := io.Pipe()
	filled := make(chan error, 1) // buffered, so that the send never blocks
	go func() {
		err := fill(w)
		if err != nil {
			_ = w.CloseWithError(errIncomplete) // put would complete the upload after an error that wraps io.EOF
		}
		_ = w.Close() // never fails, and keeps an earlier error
		filled <- err
	}()
	err := put(ctx, r)
	_ = r.CloseWithError(errUploadAborted) // unblocks fill if put returned early; never fails
	if why := <-filled; why != nil && !errors.Is(why, errUploadAborted) {
		return why // more informative than the server's response to a truncated upload
	}
	if err != nil {
		return err
	}
	var download watchedReader
	err = s.Read(ctx, name, func(r io.Reader) error {
		download.r = r
		return check(&download)
	})
	if err == nil {
		return nil
	}
	if download.r == nil || download.failed || ctx.Err() != nil { // the download failed, which does not show that the object is corrupt
		return fmt.Errorf("%s %w: %w", name, destination.ErrUnverified, err)
	}
	clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	if left := s.Remove(clean, name); left != nil {
		return fmt.Errorf("%w; %s still exists and cannot be removed: %w", err, name, left)
	}
	return err
}

var (
	errUploadAborted = errors.New("the destination accepts no more data")
	errIncomplete    = errors.New("the file is incomplete")
)

// watchedReader records whether reading has failed.
type watchedReader struct {
	r      io.Reader
	failed bool
}

func (w *watchedReader) Read(b []byte) (int, error) {
	n, err := w.r.Read(b)
	w.failed = w.failed || err != nil && err != io.EOF //nolint:errorlint // only io.EOF itself is the end
	return n, err
}
