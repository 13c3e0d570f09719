// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package credentials authenticates to Google's APIs for the provider and the command line. It links none of Google's API
// clients, which would enlarge the holdfast binary and slow its start.
//
// The credentials are selected as in Google's Terraform provider (GetCredentials in google/transport/config.go), so that both
// providers act as the same principal.
package credentials

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// defaultScopes are the OAuth scopes that Google's provider requests.
var defaultScopes = []string{model.DefaultScope, "https://www.googleapis.com/auth/userinfo.email"}

const (
	userAgent = "terraform-provider-holdfast"
	// quotaVariable overrides the quota project of a credentials file, as in Google's libraries.
	quotaVariable = "GOOGLE_CLOUD_QUOTA_PROJECT"
	// idleConnections exceeds the number of concurrent calls of package compute.
	idleConnections = 100
	idleTimeout     = 90 * time.Second
	connectTimeout  = 30 * time.Second
)

// Error is a failure to find or use credentials, which a retry does not fix.
type Error struct{ Err error }

func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }

// A Login is a transport that authorizes its requests. It is safe for concurrent use.
type Login struct {
	base     http.RoundTripper
	tokens   oauth2.TokenSource // nil without credentials
	endpoint string
	// quotaProject is charged for the requests, and reason is recorded in the audit log. Both may be empty.
	quotaProject, reason string
}

// Open finds the credentials, and requests no token yet. Its errors are of type *Error.
func Open(ctx context.Context, api model.API, project string) (*Login, error) {
	ctx = context.WithoutCancel(ctx) // tokens are renewed later
	if api.Transport != nil {
		return &Login{base: api.Transport, endpoint: api.Endpoint}, nil
	}
	if len(api.Scopes) == 0 {
		api.Scopes = defaultScopes
	}
	account, delegates := api.Impersonate, api.Delegates
	if api.External != nil {
		account, delegates = api.External.ServiceAccount, nil
	}
	scopes := api.Scopes
	if account != "" {
		scopes = defaultScopes
	}
	base := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: connectTimeout}).DialContext, TLSHandshakeTimeout: connectTimeout,
		ForceAttemptHTTP2: true, MaxIdleConnsPerHost: idleConnections, IdleConnTimeout: idleTimeout,
	}
	l := &Login{base: base, endpoint: api.Endpoint}
	if err := l.findOwn(ctx, api, scopes); err != nil {
		return nil, &Error{err}
	}
	if account != "" {
		l = &Login{base: base, endpoint: api.Endpoint, tokens: impersonate(ctx, l, account, delegates, api.Scopes)}
	}
	l.reason = api.RequestReason
	l.quotaProject = cmp.Or(os.Getenv(quotaVariable), l.quotaProject)
	if api.UserProjectOverride {
		l.quotaProject = cmp.Or(api.BillingProject, project)
	}
	return l, nil
}

// findOwn selects the caller's own credentials.
func (l *Login) findOwn(ctx context.Context, api model.API, scopes []string) (err error) {
	var file struct {
		Type         google.CredentialsType `json:"type"`
		QuotaProject string                 `json:"quota_project_id"`
	}
	var found *google.Credentials
	source := &tokenSource{transport: l.base}
	ctx = context.WithValue(ctx, oauth2.HTTPClient, source.client())
	switch {
	case api.External != nil:
		l.tokens = federate(ctx, l.base, api)
		return nil
	case api.AccessToken != "":
		l.tokens = oauth2.StaticTokenSource(&oauth2.Token{AccessToken: api.AccessToken})
		return nil
	case len(api.Credentials) > 0:
		if err := json.Unmarshal(api.Credentials, &file); err != nil {
			return fmt.Errorf("the credentials are not JSON: %w", err)
		}
		found, err = google.CredentialsFromJSONWithType(ctx, api.Credentials, file.Type, scopes...)
	case api.Endpoint != "":
		return nil
	default:
		found, err = google.FindDefaultCredentials(ctx, scopes...)
		if err == nil && found.JSON != nil {
			err = json.Unmarshal(found.JSON, &file)
		}
	}
	if err != nil {
		return err
	}
	source.fetch = found.TokenSource.Token
	l.tokens, l.quotaProject = source, cmp.Or(os.Getenv(quotaVariable), file.QuotaProject)
	return nil
}

// RoundTrip implements http.RoundTripper. If the credentials are refused, the error is of type *Error.
func (l *Login) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("User-Agent", userAgent)
	if l.quotaProject != "" {
		r.Header.Set("X-Goog-User-Project", l.quotaProject)
	}
	if l.reason != "" {
		r.Header.Set("X-Goog-Request-Reason", l.reason)
	}
	if l.tokens == nil {
		return l.base.RoundTrip(r)
	}
	return (&oauth2.Transport{Source: l.tokens, Base: l.base}).RoundTrip(r)
}

// CloseIdleConnections is called by http.Client.
func (l *Login) CloseIdleConnections() { (&http.Client{Transport: l.base}).CloseIdleConnections() }

// URL returns the address of a path of one of Google's APIs, such as "compute".
func (l *Login) URL(service, path string) string { return serviceURL(l.endpoint, service, path) }

func serviceURL(endpoint, service, path string) string {
	return cmp.Or(strings.TrimSuffix(endpoint, "/"), "https://"+service+".googleapis.com") + path
}

// GcloudEnv returns the environment variables with which gcloud acts as the same principal, and calls the same endpoint. They
// include an access token.
func (l *Login) GcloudEnv(context.Context) (env []string, err error) {
	if l.endpoint != "" {
		env = append(env, "CLOUDSDK_API_ENDPOINT_OVERRIDES_COMPUTE="+l.URL("compute", "/compute/v1/"))
	}
	if l.tokens == nil {
		return env, nil
	}
	token, err := l.tokens.Token()
	if err != nil {
		return nil, err
	}
	return append(env, "CLOUDSDK_AUTH_ACCESS_TOKEN="+token.AccessToken, "CLOUDSDK_AUTH_IMPERSONATE_SERVICE_ACCOUNT="), nil
}
