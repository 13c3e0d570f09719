// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"cmp"
	"context"
	"encoding/json"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"
)

const (
	requestTimeout  = 10 * time.Second
	queryTimeout    = time.Minute // for the credentials and all pages together
	maxResponseSize = 16 << 20
	maxPages        = 100
)

var errTooManyPages = fmt.Errorf("the list of machines has more than %d pages", maxPages)

// eachPage calls fetch with the previous page's cursor, starting with none, until it returns no cursor.
func eachPage(fetch func(cursor string) (next string, _ error)) error {
	cursor := ""
	for range maxPages {
		next, err := fetch(cursor)
		if err != nil || next == "" {
			return err
		}
		cursor = next
	}
	return errTooManyPages
}

func get(ctx context.Context, client *http.Client, address string, header http.Header) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return nil, err
	}
	r.Header = header
	return send(client, r)
}

// send returns the body of a response with status 200.
func send(client *http.Client, r *http.Request) ([]byte, error) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	resp, err := client.Do(r.WithContext(ctx))
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }() // read-only
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseSize+1))
	switch {
	case resp.StatusCode != http.StatusOK:
		return nil, newStatusError(resp.StatusCode, r.URL.Host, body)
	case len(body) > maxResponseSize:
		return nil, fmt.Errorf("the response of %s is larger than %d MiB", r.URL.Host, maxResponseSize>>20)
	}
	return body, err
}

// A statusError is a response other than 200, with the cloud's reason and message if it has them.
type statusError struct {
	code                  int
	host, reason, message string
}

func (e *statusError) Error() string {
	text := fmt.Sprintf("%s returned %d %s", e.host, e.code, http.StatusText(e.code))
	if e.reason != "" {
		text += fmt.Sprintf(" (%.64s)", e.reason)
	}
	if e.message != "" {
		text += fmt.Sprintf(": %.500s", strings.TrimSuffix(e.message, "."))
	}
	return text
}

// errorBody has the fields in which the clouds explain an error.
type errorBody struct {
	// Compute Engine and Azure.
	Error struct {
		Code    json.RawMessage // Azure's reason, or Compute Engine's status
		Message string
		Errors  []struct{ Reason string }
	} `xml:"-"`
	// ECS in JSON, and EC2 in XML.
	Type    string `json:"__type" xml:"Errors>Error>Code"`
	Message string `xml:"Errors>Error>Message"`
}

func newStatusError(code int, host string, text []byte) *statusError {
	var body errorBody
	if json.Unmarshal(text, &body) != nil {
		_ = xml.Unmarshal(text, &body) // metadata servers and proxies send plain text
	}
	e := &statusError{code: code, host: host, reason: body.Type}
	_ = json.Unmarshal(body.Error.Code, &e.reason) // only if it is a string
	if len(body.Error.Errors) > 0 {
		e.reason = body.Error.Errors[0].Reason
	}
	// After the first line, AWS quotes a request whose signature it rejects, including its session token.
	e.message, _, _ = strings.Cut(cmp.Or(body.Error.Message, body.Message), "\n")
	return e
}
