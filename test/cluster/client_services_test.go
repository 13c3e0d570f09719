// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// A service that is registered with a client node appears in the catalog, and disappears when it is deregistered.
func TestClientServices(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		c := New(t, Options{Configure: gossiping})
		c.Leader("default")
		cl := c.client("web", "a")
		if status, text := c.request(cl, http.MethodPut, "/v1/agent/service/register", `{"Name": "shop", "Port": 80, "Check": {"TTL": "10m", "Status": "passing"}}`); status != http.StatusOK {
			t.Fatal(status, text)
		}
		Eventually(t, "the service in the catalog", func() error {
			status, text := c.request(cl, http.MethodGet, "/v1/health/service/shop?passing", "")
			if status != http.StatusOK || !strings.Contains(text, `"Node":"web"`) {
				return fmt.Errorf("%d %s", status, text)
			}
			return nil
		})
		if status, text := c.request(cl, http.MethodPut, "/v1/agent/service/deregister/shop", ""); status != http.StatusOK {
			t.Fatal(status, text)
		}
		Eventually(t, "the service to be removed from the catalog", func() error {
			if _, text := c.request(cl, http.MethodGet, "/v1/health/service/shop", ""); text != "[]" {
				return errors.New(text)
			}
			return nil
		})
	})
}
