// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drivers

import (
	"bytes"
	"crypto/md5" // S3's checksum
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

const uploadID = "session-secret"

// Faults that are not an HTTP status.
const (
	reset  = -1 // the connection breaks before the response
	broken = -2 // it breaks after two bytes of the response's body
)

// fakeBucket serves one object in memory, in the protocols of S3 and Cloud Storage. It requires checksums.
type fakeBucket struct {
	mu       sync.Mutex
	object   []byte
	partial  []byte
	faults   map[string][]int // by method, for the next requests
	requests map[string]int
}

func (b *fakeBucket) RoundTrip(r *http.Request) (*http.Response, error) {
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests[r.Method]++
	fault := 0
	if next := b.faults[r.Method]; len(next) > 0 {
		fault, b.faults[r.Method] = next[0], next[1:]
	}
	w := httptest.NewRecorder()
	switch {
	case fault == reset:
		return nil, syscall.ECONNRESET
	case fault > 0:
		http.Error(w, "cannot serve "+r.URL.String(), fault)
	default:
		b.serve(w, r, body)
	}
	resp := w.Result()
	if fault == broken && w.Body.Len() > 2 {
		resp.Body = io.NopCloser(io.MultiReader(io.LimitReader(resp.Body, 2), iotest.ErrReader(io.ErrUnexpectedEOF)))
	}
	return resp, nil
}

func (b *fakeBucket) serve(w http.ResponseWriter, r *http.Request, body []byte) {
	q := r.URL.Query()
	switch {
	case r.Method == http.MethodDelete:
		b.object = nil
		w.WriteHeader(http.StatusNoContent)
	case q.Has("list-type"):
		fmt.Fprint(w, "<ListBucketResult></ListBucketResult>")
	case q.Has("fields"):
		fmt.Fprint(w, `{"items": []}`)
	case r.Method == http.MethodGet:
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(b.object))
	case q.Has("uploadType"):
		w.Header().Set("Location", "https://bucket.invalid/upload?upload_id="+uploadID)
	case q.Has("upload_id"):
		b.partial = append(b.partial, body...)
		if !strings.HasSuffix(r.Header.Get("Content-Range"), fmt.Sprint("/", len(b.partial))) {
			if len(b.partial) > 0 {
				w.Header().Set("Range", fmt.Sprint("bytes=0-", len(b.partial)-1))
			}
			w.WriteHeader(http.StatusPermanentRedirect)
			return
		}
		sum := crc32.New(crc32.MakeTable(crc32.Castagnoli))
		_, _ = sum.Write(b.partial)
		if r.Header.Get("X-Goog-Hash") != "crc32c="+base64.StdEncoding.EncodeToString(sum.Sum(nil)) {
			http.Error(w, "wrong CRC32C", http.StatusBadRequest)
			return
		}
		b.object = b.partial
	case q.Has("uploads"):
		fmt.Fprint(w, "<InitiateMultipartUploadResult><UploadId>1</UploadId></InitiateMultipartUploadResult>")
	case r.Method == http.MethodPost:
		fmt.Fprint(w, "<CompleteMultipartUploadResult></CompleteMultipartUploadResult>")
	default:
		if sum := md5.Sum(body); r.Header.Get("Content-Md5") != base64.StdEncoding.EncodeToString(sum[:]) { // S3's checksum
			http.Error(w, "wrong Content-MD5", http.StatusBadRequest)
			return
		}
		b.object = append(b.object, body...) // the test's parts may arrive in any order
	}
}

// onBuckets runs a test on virtual time for both kinds of bucket.
func onBuckets(t *testing.T, name string, faults map[string][]int, test func(*testing.T, *fakeBucket, destination.Store)) {
	t.Helper()
	for kind, open := range map[string]func(*http.Client) destination.Store{
		"gs": func(c *http.Client) destination.Store {
			return &gsBucket{endpoint: "https://bucket.invalid", bucket: "b", http: c, plain: c}
		},
		"s3": func(c *http.Client) destination.Store {
			return newS3(aws.Config{HTTPClient: c, Credentials: aws.AnonymousCredentials{}}, options.Destination{Bucket: "b", Endpoint: "https://bucket.invalid"})
		},
	} {
		t.Run(kind+"/"+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &fakeBucket{faults: map[string][]int{}, requests: map[string]int{}}
				maps.Copy(b.faults, faults)
				test(t, b, open(&http.Client{Transport: b}))
			})
		})
	}
}

// writeBack writes a file and compares what is read back. If end is not nil, the writer returns it after the file's
// contents.
func writeBack(t *testing.T, s destination.Store, file []byte, end error) error {
	return s.Write(t.Context(), "a.snap", func(w io.Writer) error {
		_, err := w.Write(file)
		return errors.Join(err, end)
	}, func(r io.Reader) error {
		got, err := io.ReadAll(r)
		if err == nil && !bytes.Equal(got, file) {
			err = fmt.Errorf("read back %.20q", got)
		}
		return err
	})
}

func TestTransientFailuresAreRetried(t *testing.T) {
	for _, fault := range []int{408, 429, 500, 503, reset} {
		twice := []int{fault, fault}
		onBuckets(t, strconv.Itoa(fault), map[string][]int{"POST": twice, "PUT": twice, "GET": {fault, 0, fault}, "DELETE": twice}, func(t *testing.T, b *fakeBucket, s destination.Store) {
			_, err := s.List(t.Context())
			if err := errors.Join(err, writeBack(t, s, []byte("archive"), nil)); err != nil {
				t.Fatal(err)
			}
			if err := s.Remove(t.Context(), "a.snap"); err != nil || b.object != nil {
				t.Errorf("after a delete, the object is %q: %v", b.object, err)
			}
		})
	}
}

func TestWriteObject(t *testing.T) {
	always := func(fault int) []int { return slices.Repeat([]int{fault}, 3*attempts) }
	for name, tc := range map[string]struct {
		file       []byte
		end        error
		method     string
		faults     []int
		requests   int // the expected number of requests with that method; not checked if 0
		fail, kept bool
	}{
		"several parts":         {file: make([]byte, partSize+1), kept: true},
		"download resumes":      {file: []byte("a much longer archive"), method: "GET", faults: append([]int{broken, 503}, always(broken)...), kept: true},
		"reading is down":       {method: "GET", faults: always(503), requests: attempts, fail: true, kept: true},
		"down while resuming":   {method: "GET", faults: append([]int{broken}, always(reset)...), fail: true, kept: true},
		"reading is denied":     {method: "GET", faults: always(403), requests: 1, fail: true, kept: true},
		"upload is denied":      {method: "PUT", faults: always(403), requests: 1, fail: true},
		"upload is down":        {method: "PUT", faults: always(502), requests: attempts, fail: true},
		"upload breaks":         {method: "PUT", faults: always(reset), requests: attempts, fail: true},
		"archive is incomplete": {end: io.ErrUnexpectedEOF, fail: true},
	} {
		if tc.file == nil {
			tc.file = []byte("archive")
		}
		onBuckets(t, name, map[string][]int{tc.method: tc.faults}, func(t *testing.T, b *fakeBucket, s destination.Store) {
			err := writeBack(t, s, tc.file, tc.end)
			if (err != nil) != tc.fail || (b.object != nil) != tc.kept || tc.requests > 0 && b.requests[tc.method] != tc.requests {
				t.Errorf("the object has %d bytes after the requests %v: %v", len(b.object), b.requests, err)
			}
			if err != nil && strings.Contains(err.Error(), uploadID) {
				t.Errorf("the error contains the upload session: %v", err)
			}
		})
	}
}
