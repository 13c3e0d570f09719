// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package probe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

func (p Prober) httpRequest(ctx context.Context, c *servicedef.Check) (status, output string) {
	method := cmp.Or(c.Method, http.MethodGet)
	r, err := http.NewRequestWithContext(ctx, method, c.HTTP, strings.NewReader(c.Body))
	if _, invalid := errors.AsType[*url.Error](err); invalid { // its text may contain parts of a password
		return api.HealthCritical, "the URL of the check is invalid"
	}
	if err != nil {
		return api.HealthCritical, err.Error()
	}
	shown := c.HTTP
	if r.URL.User != nil {
		public := *r.URL
		public.User = nil
		shown = public.String()
	}
	for name, values := range c.Header {
		r.Header[http.CanonicalHeaderKey(name)] = values
		if strings.EqualFold(name, "Host") && len(values) > 0 {
			r.Host = values[0]
		}
	}
	client := http.Client{Transport: p.transport(tlsConfig(c))}
	if c.DisableRedirects {
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	resp, err := client.Do(r)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		failed.URL = shown // net/http keeps the user name, which may be a token
	}
	if err != nil {
		return api.HealthCritical, err.Error()
	}
	defer func() { _ = resp.Body.Close() }()
	body, _ := io.ReadAll(io.LimitReader(resp.Body, servicedef.MaxOutput)) // the status code decides
	output = fmt.Sprintf("HTTP %s %s: %s Output: %s", method, shown, resp.Status, body)
	switch {
	case resp.StatusCode >= 200 && resp.StatusCode < 300:
		return api.HealthPassing, output
	case resp.StatusCode == http.StatusTooManyRequests:
		return api.HealthWarning, output
	}
	return api.HealthCritical, output
}
