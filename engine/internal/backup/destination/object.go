// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package destination

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// cleanTime is how long it may take to remove what has failed.
const cleanTime = 10 * time.Second

// findTime is how long a machine may take to give out credentials. One that is in no cloud does not answer.
const findTime = 10 * time.Second

// errNone says that neither the configuration nor the machine has credentials for a kind of destination.
func errNone(kind string, err error) error {
	return fmt.Errorf("this machine has no credentials for %s://, and backup.credentials_file is not set: %w", kind, err)
}

// writeObject is Store.Write for a store that shows an object only once put has returned. put reads to the end, or the
// error of fill.
func writeObject(ctx context.Context, s Store, name string, fill func(io.Writer) error, check func(io.Reader) error, put func(context.Context, io.Reader) error) error {
	r, w := io.Pipe()
	filled := make(chan error, 1) // one result, whether somebody waits or not
	go func() {
		err := fill(w)
		if err != nil {
			_ = w.CloseWithError(errIncomplete) // put would complete the upload after an error that wraps io.EOF
		}
		_ = w.Close() // never fails, and keeps an earlier error
		filled <- err
	}()
	err := put(ctx, r)
	_ = r.CloseWithError(errGivenUp) // ends fill where put did not read to the end; never fails
	if why := <-filled; why != nil && !errors.Is(why, errGivenUp) {
		return why // the server's answer to a file that was cut off says less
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
	if download.r == nil || download.failed || ctx.Err() != nil { // only its content can show that it is corrupt
		return fmt.Errorf("%s %w: %w", name, ErrUnverified, err)
	}
	clean, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanTime)
	defer cancel()
	if left := s.Remove(clean, name); left != nil {
		return fmt.Errorf("%w; %s still exists and cannot be removed: %w", err, name, left)
	}
	return err
}

var (
	errGivenUp    = errors.New("the destination accepts no more data")
	errIncomplete = errors.New("the file is incomplete")
)

// ErrUnverified is returned by Store.Write for a file that exists although it was not checked.
var ErrUnverified = errors.New("was uploaded and is kept, but could not be read back")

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
