// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drivers

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// upload is a resumable upload to Cloud Storage. Parts are sent in order to a session URL, and the last one creates the
// object. After a broken connection, the upload queries how many bytes the server has and resumes there.
type upload struct {
	bucket  *gsBucket
	session string
	sent    int64  // bytes that the server has acknowledged
	crc     uint32 // CRC-32C of all parts so far
}

func (u *upload) all(ctx context.Context, name string, body io.Reader) error {
	target := u.bucket.url("/upload/storage/v1", "", url.Values{"uploadType": {"resumable"}, "name": {name}})
	err := withRetries(ctx, func() error {
		resp, err := u.bucket.do(ctx, http.MethodPost, target, nil, nil)
		if err != nil {
			return err
		}
		u.session = resp.Header.Get("Location")
		return resp.Body.Close()
	})
	if err != nil {
		return err
	}
	buf := make([]byte, partSize)
	for {
		n, err := io.ReadFull(body, buf)
		last := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !last {
			return err
		}
		if err := u.part(ctx, buf[:n], last); err != nil || last {
			return err
		}
	}
}

// part sends a part until the server has all of it.
func (u *upload) part(ctx context.Context, b []byte, last bool) error {
	end, total := u.sent+int64(len(b)), "*"
	u.crc = crc32.Update(u.crc, crc32.MakeTable(crc32.Castagnoli), b)
	header := http.Header{}
	if last { // the server creates the object only if the checksum matches
		total = strconv.FormatInt(end, 10)
		header.Set("X-Goog-Hash", "crc32c="+base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, u.crc)))
	}
	unsure := false // the server's offset is unknown and must be queried
	return withRetries(ctx, func() error {
		for {
			rest := b[int64(len(b))-(end-u.sent):]
			which := "*/" + total
			if unsure {
				rest = nil
			} else if len(rest) > 0 {
				which = fmt.Sprintf("%d-%d/%s", u.sent, end-1, total)
			}
			asks := unsure
			unsure = true
			header.Set("Content-Range", "bytes "+which)
			resp, err := u.bucket.do(ctx, http.MethodPut, u.session, header, bytes.NewReader(rest))
			if err != nil {
				return err
			}
			_ = resp.Body.Close() // the body is not needed
			if resp.StatusCode != http.StatusPermanentRedirect {
				return nil // the object was created
			}
			unsure = false
			has, err := receivedBytes(resp.Header.Get("Range"))
			if err != nil || has < u.sent || has > end || has == u.sent && !asks && len(rest) > 0 {
				return fmt.Errorf("the bucket %s reports the byte range %q for an upload of which %d bytes were sent", u.bucket.bucket, resp.Header.Get("Range"), end)
			}
			if u.sent = has; has == end && !last {
				return nil
			}
		}
	})
}

// receivedBytes returns the number of bytes that the server has received, given a Range header of the form "bytes=0-N". An
// empty header means zero.
func receivedBytes(header string) (int64, error) {
	if header == "" {
		return 0, nil
	}
	last, err := strconv.ParseInt(strings.TrimPrefix(header, "bytes=0-"), 10, 64)
	return last + 1, err
}
