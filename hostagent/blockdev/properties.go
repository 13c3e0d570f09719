// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package blockdev

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
)

// Properties are the attributes of a device from udev's database or blkid, keyed by udev's names (such as ID_FS_TYPE).
type Properties map[string]string

// first returns the first non-empty value among the named properties.
func (p Properties) first(names ...string) string {
	for _, name := range names {
		if v := p[name]; v != "" {
			return v
		}
	}
	return ""
}

// decoded returns a property with udev's \xNN escapes decoded.
func (p Properties) decoded(name string) string { return unhex(p[name]) }

// Signature returns the type, label and UUID of the file system or other signature on a device. All are empty if the
// device has no signature.
func (p Properties) Signature() (fstype, label, uuid string) {
	return p["ID_FS_TYPE"], p.decoded("ID_FS_LABEL_ENC"), p.decoded("ID_FS_UUID_ENC")
}

// record is one entry of udev's database.
type record struct {
	properties Properties
	links      []string // below /dev
}

// parseRecord parses an entry of udev's database. Each line is a kind, a colon and a value:
//
//	S:disk/by-id/virtio-data     a link below /dev
//	E:ID_FS_TYPE=ext4            a property
//	I:1234567  L:0  G:tag  V:1   other kinds, ignored
//
// Malformed lines are skipped, because the format is private to udev and the values come from untrusted disks.
func parseRecord(data []byte) record {
	r := record{properties: Properties{}}
	for line := range strings.Lines(string(data)) {
		kind, rest, ok := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		if !ok {
			continue
		}
		switch kind {
		case "S":
			if rest != "" {
				r.links = append(r.links, rest)
			}
		case "E":
			r.properties.add(rest)
		}
	}
	slices.Sort(r.links)
	return r
}

// parseBlkid parses the output of `blkid -o udev`: one NAME=value per line.
func parseBlkid(data []byte) Properties {
	p := Properties{}
	for line := range strings.Lines(string(data)) {
		p.add(strings.TrimSuffix(line, "\n"))
	}
	return p
}

func (p Properties) add(assignment string) {
	if name, value, ok := strings.Cut(assignment, "="); ok && name != "" {
		p[name] = value
	}
}

// unhex decodes udev's \xNN escapes. Other backslashes are kept.
func unhex(s string) string {
	if !strings.Contains(s, `\x`) {
		return s
	}
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		if strings.HasPrefix(s[i:], `\x`) && i+3 < len(s) {
			if v, err := strconv.ParseUint(s[i+2:i+4], 16, 8); err == nil {
				b.WriteByte(byte(v))
				i += 3
				continue
			}
		}
		b.WriteByte(s[i])
	}
	return b.String()
}

// Exit codes of `blkid -p` that report a result instead of a failure.
const (
	blkidNothing   = 2 // no signature
	blkidAmbiguous = 8 // several conflicting signatures
)

// ErrAmbiguous is returned for a device that has the signatures of several file systems.
var ErrAmbiguous = errors.New("signatures of several file systems")

// blkid probes a device by reading it.
func blkid(ctx context.Context, path string) (Properties, error) {
	cmd := exec.CommandContext(ctx, "blkid", "-o", "udev", "-p", path)
	cmd.WaitDelay = time.Second
	cmd.Env = []string{"LC_ALL=C", "PATH=/usr/sbin:/sbin:/usr/bin:/bin"}
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	resident.Prefetch(cmd)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		switch exit.ExitCode() {
		case blkidNothing:
			if err := readsEnds(path); err != nil { // blkid has the same exit code for a device that it cannot read
				return nil, fmt.Errorf("probing %s: %w", path, err)
			}
			return Properties{}, nil
		case blkidAmbiguous:
			return parseBlkid(out), fmt.Errorf("probing %s: %w", path, ErrAmbiguous)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("probing %s: %w: %s", path, err, bytes.TrimSpace(stderr.Bytes()))
	}
	return parseBlkid(out), nil
}

// signatureSpan is the number of bytes at each end of a device that contain the common signatures.
const signatureSpan = 1 << 20

// readsEnds returns an error unless both ends of the device, where signatures are stored, can be read.
func readsEnds(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // opened read-only
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}
	span := make([]byte, min(size, signatureSpan))
	for _, offset := range []int64{0, size - int64(len(span))} {
		if _, err := f.ReadAt(span, offset); err != nil {
			return err
		}
	}
	return nil
}
