// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package credentials

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

const (
	// tokenTimeout limits one request for a token.
	tokenTimeout = 30 * time.Second
	// tokenMargin is how long before its expiry an exchanged token is renewed.
	tokenMargin = 3 * time.Minute
	// maxResponse limits a response of Google's APIs.
	maxResponse = 256 << 20
)

// tokenSource distinguishes a refusal of the credentials from an outage. It observes the responses to the requests of fetch,
// because Google's library reduces most of them to text.
type tokenSource struct {
	transport http.RoundTripper
	// fetch must send its requests with client, and before it returns.
	fetch func() (*oauth2.Token, error)

	mu      sync.Mutex // held during fetch
	refused bool       // the last response was a permanent failure
}

func (s *tokenSource) client() *http.Client { return &http.Client{Transport: s, Timeout: tokenTimeout} }

// RoundTrip implements http.RoundTripper.
func (s *tokenSource) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := s.transport.RoundTrip(r)
	s.refused = err == nil && resp.StatusCode >= http.StatusBadRequest && !Temporary(resp.StatusCode)
	return resp, err
}

// Token implements oauth2.TokenSource.
func (s *tokenSource) Token() (*oauth2.Token, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused = false
	token, err := s.fetch()
	if err != nil && s.refused {
		return nil, &Error{err}
	}
	return token, err
}

// Temporary reports whether a request that failed with an HTTP status may succeed later.
func Temporary(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
}

// federate returns credentials that exchange an identity token of another provider for a Google token.
func federate(ctx context.Context, base http.RoundTripper, api model.API) oauth2.TokenSource {
	request := map[string]string{
		"grantType": "urn:ietf:params:oauth:grant-type:token-exchange", "requestedTokenType": "urn:ietf:params:oauth:token-type:access_token",
		"subjectTokenType": "urn:ietf:params:oauth:token-type:jwt", "subjectToken": api.External.IdentityToken,
		"audience": api.External.Audience, "scope": model.DefaultScope,
	}
	source := &tokenSource{transport: base}
	source.fetch = func() (*oauth2.Token, error) {
		var got oauth2.Token
		if err := Call(ctx, source.client(), serviceURL(api.Endpoint, "sts", "/v1/token"), request, &got); err != nil {
			return nil, fmt.Errorf("the identity token of external_credentials is not accepted: %w", err)
		}
		return &oauth2.Token{AccessToken: got.AccessToken, Expiry: time.Now().Add(time.Duration(got.ExpiresIn) * time.Second)}, nil
	}
	return oauth2.ReuseTokenSourceWithExpiry(nil, source, tokenMargin)
}

// impersonate returns the credentials of a service account, whose tokens are requested with those of own.
func impersonate(ctx context.Context, own *Login, account string, delegates, scopes []string) oauth2.TokenSource {
	request := struct {
		Scope     []string `json:"scope"`
		Delegates []string `json:"delegates,omitempty"`
	}{Scope: scopes}
	for _, delegate := range delegates {
		request.Delegates = append(request.Delegates, model.AccountsPath+delegate)
	}
	url := own.URL("iamcredentials", "/v1/"+model.AccountsPath+account+":generateAccessToken")
	source := &tokenSource{transport: own}
	source.fetch = func() (*oauth2.Token, error) {
		var got struct {
			AccessToken string    `json:"accessToken"`
			ExpireTime  time.Time `json:"expireTime"`
		}
		err := Call(ctx, source.client(), url, request, &got)
		if err != nil && source.refused {
			err = fmt.Errorf("service account %s cannot be impersonated, which needs roles/iam.serviceAccountTokenCreator and the API "+
				"iamcredentials.googleapis.com: %w", account, err)
		}
		if err != nil {
			return nil, err
		}
		return &oauth2.Token{AccessToken: got.AccessToken, Expiry: got.ExpireTime}, nil
	}
	return oauth2.ReuseTokenSourceWithExpiry(nil, source, tokenMargin)
}

// StatusError is an error response of one of Google's APIs.
type StatusError struct {
	Status  int
	Message string
}

func (e *StatusError) Error() string { return cmp.Or(e.Message, http.StatusText(e.Status)) }

// Call posts request as JSON, or sends a GET if it is nil, and decodes the response. An error response is a *StatusError.
func Call(ctx context.Context, client *http.Client, url string, request, response any) error {
	method, body := http.MethodGet, []byte(nil)
	if request != nil {
		var err error
		if body, err = json.Marshal(request); err != nil {
			return err
		}
		method = http.MethodPost
	}
	r, err := http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	r.Header.Set("Content-Type", "application/json")
	resp, err := client.Do(r)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil {
		return err
	}
	if resp.StatusCode == http.StatusOK {
		return json.Unmarshal(text, response)
	}
	var failure struct{ Error struct{ Message string } }
	_ = json.Unmarshal(text, &failure) // otherwise the text is the message
	return &StatusError{Status: resp.StatusCode, Message: cmp.Or(failure.Error.Message, strings.TrimSpace(string(text)))}
}
