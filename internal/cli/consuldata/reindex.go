// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consuldata

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// Reindex copies a snapshot from r to w, and sets the index in its meta.json. A cluster that restores the copy continues
// above that index. The state is copied as a stream, and is not changed.
//
// The checksums are written last, and only if the whole original is intact. After an error, Consul therefore refuses
// whatever was written.
//
// confirm, if not nil, is called before the checksums are written. Its error leaves an archive that Consul refuses. A failure of the
// upload would not suffice, because a follower passes what it has received to the leader.
func Reindex(w io.Writer, r io.Reader, index uint64, confirm func() error) error {
	unzipped, err := gzip.NewReader(r)
	if err != nil {
		return damaged(err)
	}
	zipped, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
	in, out := tar.NewReader(unzipped), tar.NewWriter(zipped)

	oldMeta, err := readSmall(in, metaFile)
	if err != nil {
		return err
	}
	newMeta, err := withIndex(oldMeta, index)
	if err != nil {
		return err
	}
	if err := writeSmall(out, metaFile, newMeta); err != nil {
		return err
	}
	stateSum, err := copyState(out, in)
	if err != nil {
		return err
	}
	if err := verifyEnd(in, unzipped, sumLine(metaFile, oldMeta), stateSum); err != nil {
		return err
	}
	if confirm != nil {
		if err := confirm(); err != nil {
			return err
		}
	}
	if err := writeSmall(out, sumsFile, []byte(sumLine(metaFile, newMeta)+stateSum)); err != nil {
		return err
	}
	if err := out.Close(); err != nil {
		return err
	}
	return zipped.Close()
}

// nextFile advances to the next file, which must have the given name, and returns its size.
func nextFile(in *tar.Reader, name string) (int64, error) {
	h, err := in.Next()
	if err != nil {
		return 0, damaged(err)
	}
	if h.Name != name || h.Typeflag != tar.TypeReg {
		return 0, fmt.Errorf("%w: it contains %.40q in place of the file %s", ErrForeign, h.Name, name)
	}
	return h.Size, nil
}

func readSmall(in *tar.Reader, name string) ([]byte, error) {
	size, err := nextFile(in, name)
	if err != nil {
		return nil, err
	}
	if size > maxMeta {
		return nil, fmt.Errorf("%w: %s has %d bytes", ErrDamaged, name, size)
	}
	content, err := io.ReadAll(in)
	if err != nil {
		return nil, damaged(err)
	}
	return content, nil
}

func writeSmall(out *tar.Writer, name string, content []byte) error {
	if err := out.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(content))}); err != nil {
		return err
	}
	_, err := out.Write(content)
	return err
}

// withIndex returns meta.json with another index. It keeps all other members, including unknown ones.
func withIndex(meta []byte, index uint64) ([]byte, error) {
	var saved Snapshot
	if err := readMeta(bytes.NewReader(meta), &saved); err != nil {
		return nil, err
	}
	var members map[string]json.RawMessage
	if json.Unmarshal(meta, &members) != nil || members["Index"] == nil {
		return nil, fmt.Errorf("%w: %s has no index", ErrDamaged, metaFile)
	}
	members["Index"] = strconv.AppendUint(nil, max(index, saved.Index), 10)
	return json.Marshal(members)
}

// copyState copies state.bin, and returns its line of SHA256SUMS.
func copyState(out *tar.Writer, in *tar.Reader) (string, error) {
	size, err := nextFile(in, stateFile)
	if err != nil {
		return "", err
	}
	if err := out.WriteHeader(&tar.Header{Name: stateFile, Mode: 0o600, Size: size}); err != nil {
		return "", err
	}
	hash := sha256.New()
	if _, err := io.Copy(io.MultiWriter(out, hash), in); err != nil {
		return "", fmt.Errorf("copying %s: %w", stateFile, err)
	}
	return fmt.Sprintf("%x  %s\n", hash.Sum(nil), stateFile), nil
}

func sumLine(name string, content []byte) string {
	return fmt.Sprintf("%x  %s\n", sha256.Sum256(content), name)
}

// verifyEnd reads the rest of a snapshot, which must consist of a SHA256SUMS with the given lines.
func verifyEnd(in *tar.Reader, unzipped io.Reader, lines ...string) error {
	sums, err := readSmall(in, sumsFile)
	if err != nil {
		return err
	}
	listed := slices.Collect(strings.Lines(string(sums)))
	for _, line := range lines {
		if !slices.Contains(listed, line) {
			return fmt.Errorf("%w: a checksum does not match", ErrDamaged)
		}
	}
	switch h, err := in.Next(); {
	case err == nil:
		return fmt.Errorf("%w: it contains the unexpected file %.40q", ErrForeign, h.Name)
	case !errors.Is(err, io.EOF):
		return damaged(err)
	}
	if _, err := io.Copy(io.Discard, unzipped); err != nil { // gzip's own checksum is at the end
		return damaged(err)
	}
	return nil
}
