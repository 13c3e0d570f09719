// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package drivers

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"golang.org/x/oauth2"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/googleauth"
)

const (
	gsScope = "https://www.googleapis.com/auth/devstorage.read_write"
	// maxResponseBytes limits the size of API responses, but not of objects.
	maxResponseBytes = 4 << 20
)

// gsBucket is a destination.Store in Google Cloud Storage, where an object becomes visible only when it is complete.
//
// It calls the JSON API directly. Only four calls are needed, and Google's client library would double the size of the
// binary.
type gsBucket struct {
	endpoint, bucket, prefix string
	http                     *http.Client // adds the credentials
	plain                    *http.Client // the client that http wraps
}

func openGS(ctx context.Context, d options.Destination, credentialsFile string) (destination.Store, error) {
	plain := &http.Client{Transport: &http.Transport{Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: 10 * time.Second}}
	ctx = context.WithValue(ctx, oauth2.HTTPClient, plain)
	found, err := gsCredentials(ctx, credentialsFile)
	if err != nil {
		return nil, err
	}
	return &gsBucket{
		endpoint: strings.TrimSuffix(cmp.Or(d.Endpoint, "https://storage."+found.Domain), "/"), bucket: d.Bucket, prefix: d.Path,
		http: oauth2.NewClient(ctx, found.Tokens), plain: plain,
	}, nil
}

// gsCredentials loads credentials from file. If file is empty, it uses Google's Application Default Credentials.
func gsCredentials(ctx context.Context, file string) (googleauth.Credentials, error) {
	if file != "" {
		return googleauth.FromFile(ctx, file, gsScope)
	}
	found, err := googleauth.Default(ctx, gsScope)
	if err != nil {
		return found, errNoCredentials(options.GS, err)
	}
	return found, nil
}

// List implements destination.Store.
func (g *gsBucket) List(ctx context.Context) (files []destination.File, _ error) {
	q := url.Values{"prefix": {g.prefix}, "delimiter": {"/"}, "fields": {"items(name,size),nextPageToken"}}
	for {
		var page struct {
			Items []struct {
				Name string `json:"name"`
				Size int64  `json:"size,string"`
			} `json:"items"`
			Next string `json:"nextPageToken"`
		}
		err := withRetries(ctx, func() error {
			resp, err := g.do(ctx, http.MethodGet, g.url("/storage/v1", "", q), nil, nil)
			if err != nil {
				return err
			}
			defer func() { _ = resp.Body.Close() }() // it was only read
			text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
			if err != nil {
				err = transientError{err}
			} else if err = json.Unmarshal(text, &page); err == nil {
				return nil
			}
			return fmt.Errorf("listing the bucket %s: %w", g.bucket, err)
		})
		if err != nil {
			return nil, err
		}
		for _, o := range page.Items {
			files = append(files, destination.File{Name: strings.TrimPrefix(o.Name, g.prefix), Size: o.Size})
		}
		if page.Next == "" {
			return files, nil
		}
		q.Set("pageToken", page.Next)
	}
}

// Write implements destination.Store.
func (g *gsBucket) Write(ctx context.Context, name string, fill func(io.Writer) error, check func(io.Reader) error) error {
	return writeObject(ctx, g, name, fill, check, func(ctx context.Context, body io.Reader) error {
		u := upload{bucket: g}
		return u.all(ctx, g.prefix+name, body)
	})
}

// Read implements destination.Store.
func (g *gsBucket) Read(ctx context.Context, name string, take func(io.Reader) error) error {
	return readObject(ctx, func(offset int64) (body io.ReadCloser, _ error) {
		header := http.Header{}
		if offset > 0 {
			header.Set("Range", fmt.Sprintf("bytes=%d-", offset))
		}
		err := withRetries(ctx, func() error {
			resp, err := g.do(ctx, http.MethodGet, g.url("/storage/v1", name, url.Values{"alt": {"media"}}), header, nil)
			if err != nil {
				return err
			}
			if offset > 0 && resp.StatusCode != http.StatusPartialContent {
				return errors.Join(errNoRange, resp.Body.Close())
			}
			body = resp.Body
			return nil
		})
		return body, err
	}, take)
}

// Remove implements destination.Store.
func (g *gsBucket) Remove(ctx context.Context, name string) error {
	err := withRetries(ctx, func() error {
		resp, err := g.do(ctx, http.MethodDelete, g.url("/storage/v1", name, nil), nil, nil)
		if err != nil {
			return err
		}
		return resp.Body.Close()
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Close implements destination.Store.
func (g *gsBucket) Close() error {
	g.plain.CloseIdleConnections()
	return nil
}

// url returns the URL of the named object, or of the bucket's object collection if name is empty.
func (g *gsBucket) url(api, name string, q url.Values) string {
	u := g.endpoint + api + "/b/" + url.PathEscape(g.bucket) + "/o"
	if name != "" {
		u += "/" + url.PathEscape(g.prefix+name)
	}
	return u + "?" + q.Encode()
}

// do sends a request once, and converts an error status to an error. The error never contains the URL: that of an upload
// session is a credential, and errors appear in the status, which needs no token.
func (g *gsBucket) do(ctx context.Context, method, target string, header http.Header, body io.Reader) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, target, body)
	if err != nil {
		return nil, fmt.Errorf("the bucket %s returned an invalid upload URL", g.bucket) // every other URL is built by this package, and is valid
	}
	maps.Copy(req.Header, header)
	resp, err := g.http.Do(req)
	if err != nil {
		if e, ok := errors.AsType[*url.Error](err); ok {
			err = fmt.Errorf("%s request to the bucket %s at %s: %w", method, g.bucket, req.URL.Host, e.Err)
		}
		if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok && !transientStatus(e.Response.StatusCode) {
			return nil, err // the credentials are rejected
		}
		return nil, transientError{err}
	}
	if resp.StatusCode < http.StatusBadRequest {
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if id := req.URL.Query().Get("upload_id"); id != "" { // a proxy's error page may quote the URL
		text = bytes.ReplaceAll(text, []byte(id), []byte("REDACTED"))
	}
	err = newGSError(g.bucket, resp.StatusCode, text)
	if transientStatus(resp.StatusCode) {
		err = transientError{err}
	}
	return nil, err
}

// gsError is an error response from Cloud Storage.
type gsError struct {
	bucket  string
	status  int
	message string
}

func newGSError(bucket string, status int, text []byte) *gsError {
	var answer struct {
		Error struct {
			Message string `json:"message"`
		} `json:"error"`
	}
	_ = json.Unmarshal(text, &answer) // fall back to plain text
	return &gsError{bucket, status, cmp.Or(answer.Error.Message, strings.TrimSpace(string(text[:min(len(text), 300)])), http.StatusText(status))}
}

func (e *gsError) Error() string {
	return "the bucket " + e.bucket + " returned " + strconv.Itoa(e.status) + ": " + e.message
}

// Is maps status 404 to fs.ErrNotExist.
func (e *gsError) Is(target error) bool {
	return target == fs.ErrNotExist && e.status == http.StatusNotFound
}
