// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
)

// fakeAzure answers every request of a client in memory, so that none leaves the process. A token is the name of the
// identity that obtained it.
type fakeAzure struct{ t *testing.T }

func (f fakeAzure) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", "application/json")
	const token = `{"access_token": %q, "expires_in": 3600, "token_type": "Bearer"}`
	switch {
	case strings.HasSuffix(r.URL.Path, "/discovery/instance"):
		fmt.Fprint(w, `{"tenant_discovery_endpoint": "https://login.microsoftonline.com/tenant/v2.0/.well-known/openid-configuration", "metadata": []}`)
	case strings.HasSuffix(r.URL.Path, "/openid-configuration"):
		const tenant = "https://login.microsoftonline.com/tenant"
		fmt.Fprintf(w, `{"authorization_endpoint": "%[1]s/authorize", "token_endpoint": "%[1]s/token", "issuer": "%[1]s/v2.0"}`, tenant)
	case r.URL.Path == "/tenant/token" && r.FormValue("client_secret") != "SECRET=":
		http.Error(w, `{"error": "invalid_client"}`, http.StatusUnauthorized)
	case r.URL.Path == "/tenant/token":
		fmt.Fprintf(w, token, r.FormValue("client_id"))
	case r.URL.Path == "/metadata/identity/oauth2/token":
		fmt.Fprintf(w, token, "managed"+r.FormValue("client_id"))
	case r.URL.Hostname() == "management.azure.com":
		serveInterfaces(w, r)
	default:
		f.t.Errorf("unexpected request for %s", r.URL)
		w.WriteHeader(http.StatusNotFound)
	}
	response := w.Result()
	response.Request = r
	return response, nil
}

func serveInterfaces(w http.ResponseWriter, r *http.Request) {
	const nic = `{"tags": {"role": %q}, "properties": {"ipConfigurations": [{"properties": {"privateIPAddress": %q}}, {"properties": {}}]}}`
	identity := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
	if identity != "managed" && identity != "reader" {
		http.Error(w, `{"error": {"code": "AuthorizationFailed", "message": "`+identity+` may not."}}`, http.StatusForbidden)
		return
	}
	switch r.URL.Path {
	case "/subscriptions/shop/providers/Microsoft.Network/networkInterfaces":
		fmt.Fprintf(w, `{"value": [`+nic+","+nic+`], "nextLink": "https://management.azure.com:443/second"}`, "store", "10.0.0.1", "web", "10.0.0.9")
	case "/second":
		fmt.Fprintf(w, `{"value": [`+nic+`]}`, "store", "10.0.0.2")
	case "/subscriptions/shop/resourceGroups/g/providers/Microsoft.Compute/virtualMachineScaleSets/s/networkInterfaces":
		fmt.Fprintf(w, `{"value": [`+nic+`]}`, "web", "10.0.1.1")
	case "/subscriptions/moved/providers/Microsoft.Network/networkInterfaces":
		fmt.Fprintf(w, `{"value": [`+nic+`], "nextLink": "https://management.azure.com.example/second"}`, "store", "10.0.0.1")
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

// hostRecorder notes the hosts of the requests, and responds to each with status 400.
type hostRecorder map[string]bool

func (h hostRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	h[r.URL.Host] = true
	return &http.Response{StatusCode: http.StatusBadRequest, Body: http.NoBody, Request: r}, nil
}

func TestAzureClouds(t *testing.T) {
	unsetVariables(t, "ARM_", "AZURE_")
	for _, tc := range []struct{ option, variable, endpoint, authority string }{
		{"", "", "https://management.azure.com", "login.microsoftonline.com"},
		{"", "https://login.microsoftonline.us", "https://management.usgovcloudapi.net", "login.microsoftonline.us"},
		{"https://management.chinacloudapi.cn/", "", "https://management.chinacloudapi.cn", "login.chinacloudapi.cn"},
		{"https://proxy.example", "https://login.microsoftonline.us/", "https://proxy.example", "login.microsoftonline.us"},
	} {
		t.Setenv("AZURE_AUTHORITY_HOST", tc.variable)
		q := newAzureQuery(&joinentry.Azure{TagName: "a", TagValue: "b", SubscriptionID: "s", TenantID: "t", ClientID: "c", Secret: "x", Endpoint: tc.option})
		asked := hostRecorder{}
		if _, err := q.hosts(t.Context(), &http.Client{Transport: asked}); err == nil || !asked[tc.authority] {
			t.Errorf("%+v: asked %v for a token, and got %v", tc, asked, err)
		}
		if endpoint, _ := azureCloud(tc.option, tc.variable); endpoint != tc.endpoint {
			t.Errorf("%+v: got %s", tc, endpoint)
		}
	}
}

func TestAzure(t *testing.T) {
	unsetVariables(t, "ARM_", "AZURE_", "IDENTITY_", "IMDS_", "MSI_")
	check := func(cases ...lookupCase) {
		for _, tc := range cases {
			finder := NewFinder([]string{"provider=azure " + tc.options}, 8300)
			finder.client = &http.Client{Transport: fakeAzure{t}}
			tc.check(t, finder)
		}
	}
	const tag, both = "tag_name=role tag_value=store ", "10.0.0.1:8300 10.0.0.2:8300"
	check(
		lookupCase{tag + "subscription_id=shop", both, ""},
		lookupCase{"resource_group=g vm_scale_set=s subscription_id=shop", "10.0.1.1:8300", ""},
		lookupCase{tag + `subscription_id=shop tenant_id=tenant client_id=reader secret_access_key="SECRET="`, both, ""},
		lookupCase{tag + "subscription_id=shop tenant_id=tenant client_id=reader secret_access_key=SECRET", "", "cannot get a token"},
		lookupCase{tag + "subscription_id=shop client_id=-guest", "", "(AuthorizationFailed): managed-guest may not. The identity needs Microsoft.Network/networkInterfaces/read"},
		lookupCase{tag + "subscription_id=moved", "10.0.0.1:8300", "on another server"},
		lookupCase{tag, "", "Set subscription_id"},
	)
	for name, value := range map[string]string{"ARM_SUBSCRIPTION_ID": "shop", "ARM_TENANT_ID": "tenant", "ARM_CLIENT_ID": "writer", "ARM_CLIENT_SECRET": "SECRET="} {
		t.Setenv(name, value)
	}
	check(
		lookupCase{tag, "", "writer may not"},
		lookupCase{tag + "client_id=reader", both, ""},
	)
	t.Setenv("ARM_TENANT_ID", "")
	check(lookupCase{tag, both, ""})
}
