// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package autojoin

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	_ "github.com/Azure/azure-sdk-for-go/sdk/azcore/arm/runtime" // adds the Resource Manager to the SDK's clouds
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/cloud"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/joinentry"
)

// An azureQuery selects network interfaces: those of a subscription that have a tag, or those of a scale set.
type azureQuery struct {
	tagName, tagValue string
	group, scaleSet   string
	subscription      string
	// tenant, application and secret identify a service principal, if all three are set.
	tenant, application, secret string
	identity                    string // a user-assigned managed identity, for which ARM_CLIENT_ID does not count
	endpoint                    string // of the Resource Manager
	authority                   string // issues the tokens of service principals

	credential azcore.TokenCredential // nil until it is needed; caches its tokens
}

// newAzureQuery takes an option that the entry lacks from the variable that Consul reads for it.
func newAzureQuery(s *joinentry.Azure) *azureQuery {
	q := &azureQuery{
		tagName:      s.TagName,
		tagValue:     s.TagValue,
		group:        s.ResourceGroup,
		scaleSet:     s.ScaleSet,
		subscription: cmp.Or(s.SubscriptionID, os.Getenv("ARM_SUBSCRIPTION_ID")),
		tenant:       cmp.Or(s.TenantID, os.Getenv("ARM_TENANT_ID")),
		application:  cmp.Or(s.ClientID, os.Getenv("ARM_CLIENT_ID")),
		secret:       cmp.Or(s.Secret, os.Getenv("ARM_CLIENT_SECRET")),
		identity:     cmp.Or(s.ClientID, os.Getenv("AZURE_CLIENT_ID")),
	}
	q.endpoint, q.authority = azureCloud(s.Endpoint, os.Getenv("AZURE_AUTHORITY_HOST"))
	return q
}

// azureCloud completes the URLs of the Resource Manager and of the authority. Either one selects a cloud that the SDK knows,
// and the default is the public one.
func azureCloud(endpoint, authority string) (_, _ string) {
	chosen := cloud.AzurePublic
	for _, c := range []cloud.Configuration{cloud.AzureChina, cloud.AzureGovernment} {
		if sameServer(endpoint, c.Services[cloud.ResourceManager].Endpoint) || sameServer(authority, c.ActiveDirectoryAuthorityHost) {
			chosen = c
		}
	}
	endpoint = cmp.Or(endpoint, chosen.Services[cloud.ResourceManager].Endpoint)
	return strings.TrimSuffix(endpoint, "/"), cmp.Or(authority, chosen.ActiveDirectoryAuthorityHost)
}

// azurePage holds the fields that are used from a list of network interfaces.
type azurePage struct {
	Value    []azureInterface
	NextLink string
}

type azureInterface struct {
	Tags       map[string]string
	Properties struct {
		IPConfigurations []struct {
			Properties struct{ PrivateIPAddress string }
		}
	}
}

func (q *azureQuery) hosts(ctx context.Context, client *http.Client) ([]string, error) {
	if q.subscription == "" {
		return nil, errors.New("the subscription is not known. Set subscription_id or ARM_SUBSCRIPTION_ID")
	}
	token, err := q.token(ctx, client)
	if err != nil {
		return nil, fmt.Errorf("cannot get a token for Azure: %w. Assign a managed identity, or set tenant_id, client_id and secret_access_key", err)
	}
	var hosts []string
	err = eachPage(func(link string) (string, error) {
		page, err := q.page(ctx, client, cmp.Or(link, q.firstPage()), token)
		for _, nic := range page.Value {
			hosts = append(hosts, q.choose(nic)...)
		}
		return page.NextLink, err
	})
	if e, ok := errors.AsType[*statusError](err); ok && e.code == http.StatusForbidden {
		err = fmt.Errorf("%w. The identity needs %s", err, q.permission())
	}
	return hosts, err
}

func (q *azureQuery) permission() string {
	if q.scaleSet != "" {
		return "Microsoft.Compute/virtualMachineScaleSets/*/read"
	}
	return "Microsoft.Network/networkInterfaces/read"
}

func (q *azureQuery) firstPage() string {
	subscription := q.endpoint + "/subscriptions/" + url.PathEscape(q.subscription)
	if q.scaleSet == "" {
		return subscription + "/providers/Microsoft.Network/networkInterfaces?api-version=2023-09-01"
	}
	group := subscription + "/resourceGroups/" + url.PathEscape(q.group)
	return group + "/providers/Microsoft.Compute/virtualMachineScaleSets/" + url.PathEscape(q.scaleSet) + "/networkInterfaces?api-version=2018-10-01"
}

func (q *azureQuery) page(ctx context.Context, client *http.Client, link, token string) (azurePage, error) {
	if !sameServer(link, q.endpoint) {
		return azurePage{}, errors.New("the next page of the list is on another server, which is not given the token")
	}
	text, err := get(ctx, client, link, http.Header{"Authorization": {"Bearer " + token}})
	if err != nil {
		return azurePage{}, err
	}
	var page azurePage
	err = json.Unmarshal(text, &page)
	return page, err
}

// sameServer ignores the port, because Azure's links spell out 443.
func sameServer(a, b string) bool {
	first, firstErr := url.Parse(a)
	second, secondErr := url.Parse(b)
	return firstErr == nil && secondErr == nil && first.Scheme == second.Scheme && strings.EqualFold(first.Hostname(), second.Hostname())
}

// choose returns the private addresses of an interface that the query selects. The API cannot filter by tag.
func (q *azureQuery) choose(nic azureInterface) []string {
	if q.tagName != "" && nic.Tags[q.tagName] != q.tagValue {
		return nil
	}
	var hosts []string
	for _, configuration := range nic.Properties.IPConfigurations {
		if address := configuration.Properties.PrivateIPAddress; address != "" {
			hosts = append(hosts, address)
		}
	}
	return hosts
}

func (q *azureQuery) token(ctx context.Context, client *http.Client) (string, error) {
	if q.credential == nil {
		credential, err := q.newCredential(azcore.ClientOptions{Transport: client, Cloud: cloud.Configuration{ActiveDirectoryAuthorityHost: q.authority}})
		if err != nil {
			return "", err
		}
		q.credential = credential
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	token, err := q.credential.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{q.endpoint + "/.default"}})
	return token.Token, err
}

// newCredential returns the first source of tokens that is configured. The SDK's default chain is not used, because it
// also runs the command lines of developers' tools.
func (q *azureQuery) newCredential(options azcore.ClientOptions) (azcore.TokenCredential, error) {
	if q.tenant != "" && q.application != "" && q.secret != "" {
		return azidentity.NewClientSecretCredential(q.tenant, q.application, q.secret, &azidentity.ClientSecretCredentialOptions{ClientOptions: options})
	}
	fromVariables, err := azidentity.NewEnvironmentCredential(&azidentity.EnvironmentCredentialOptions{ClientOptions: options})
	if err == nil {
		return fromVariables, nil
	}
	workload, err := azidentity.NewWorkloadIdentityCredential(&azidentity.WorkloadIdentityCredentialOptions{ClientOptions: options})
	if err == nil {
		return workload, nil
	}
	managed := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: options}
	if q.identity != "" {
		managed.ID = azidentity.ClientID(q.identity)
	}
	return azidentity.NewManagedIdentityCredential(managed)
}
