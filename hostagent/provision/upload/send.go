// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package upload

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
)

// A stream is a manifest and any number of its files. Each file has the size that the manifest states.
//
//	manifest │ index in the manifest, 4 bytes, big-endian │ content │ index │ content │ …

const indexSize = 4

// A Receiver passes a stream of size bytes to [Inbox.Receive] on a machine, and returns its result.
type Receiver func(ctx context.Context, stream io.Reader, size int64) (missing []int, err error)

// ToAgent returns the receiver for a step on the machine of an agent.
func ToAgent(agent *agentapi.Client, s agentapi.Step) Receiver {
	return func(ctx context.Context, stream io.Reader, size int64) ([]int, error) {
		return agent.Upload(ctx, s.Name, s.Destination(), stream, size)
	}
}

// Send brings a machine the files that it lacks. It calls progress unless there are none. After an interruption, the next
// call continues with the first file that has not arrived whole.
func (s *Source) Send(ctx context.Context, to Receiver, progress func(string)) error {
	missing, err := s.exchange(ctx, to, nil)
	if err != nil || len(missing) == 0 {
		return err
	}
	for _, i := range missing {
		if i < 0 || i >= len(s.manifest) || s.manifest[i].Kind != File {
			return fmt.Errorf("the machine requests entry %d, which is not a file of the upload", i)
		}
	}
	return s.deliver(ctx, to, missing, progress)
}

// SendAll is like Send for a new machine, and calls to only once.
func (s *Source) SendAll(ctx context.Context, to Receiver, progress func(string)) error {
	var files []int
	listed := map[string]bool{}
	for i, e := range s.manifest {
		if e.Kind == File && !listed[e.Content] {
			listed[e.Content] = true
			files = append(files, i)
		}
	}
	return s.deliver(ctx, to, files, progress)
}

func (s *Source) deliver(ctx context.Context, to Receiver, files []int, progress func(string)) error {
	progress(fmt.Sprintf("upload %s, %s", plural.Count(len(files), "file"), mebibytes(s.manifest.bytesOf(files))))
	missing, err := s.exchange(ctx, to, files)
	if err == nil && len(missing) > 0 {
		return fmt.Errorf("the machine still lacks %s, which changed there during the upload", plural.Count(len(missing), "file"))
	}
	return err
}

// exchange sends one stream. Its goroutine has exited when it returns.
func (s *Source) exchange(ctx context.Context, to Receiver, files []int) ([]int, error) {
	r, w := io.Pipe()
	written := make(chan error, 1) // one result
	go func() {
		err := s.write(ctx, w, files)
		w.CloseWithError(err)
		written <- err
	}()
	missing, err := to(ctx, r, int64(len(s.encoded)+indexSize*len(files))+s.manifest.bytesOf(files))
	_ = r.Close() // never fails
	// The receiver would report a local failure as a broken connection, which callers retry.
	if local := <-written; local != nil && !errors.Is(local, io.ErrClosedPipe) {
		return nil, local
	}
	return missing, err
}

func (s *Source) write(ctx context.Context, w io.Writer, files []int) error {
	out := bufio.NewWriterSize(w, bufferSize)
	if _, err := out.Write(s.encoded); err != nil {
		return err
	}
	c := newCopier()
	for _, i := range files {
		if err := binary.Write(out, binary.BigEndian, uint32(i)); err != nil {
			return err
		}
		if err := s.writeFile(ctx, out, c, i); err != nil {
			return err
		}
	}
	return out.Flush()
}

// writeFile does not hash the content again, because the machine does.
func (s *Source) writeFile(ctx context.Context, w io.Writer, c copier, i int) error {
	f, err := openLocal(s.local[i])
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read only
	err = c.copy(ctx, w, f, s.manifest[i].Size)
	if errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: %s is shorter", ErrChanged, s.local[i])
	}
	return err
}
